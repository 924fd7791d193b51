"""A record that a worker of a share group holds."""

from __future__ import annotations

from typing import Any, Generic, Self

from minikafka_client.fetched import ConsumerRecord
from minikafka_client.serialization.records import K, V


class ShareRecord(ConsumerRecord[K, V], Generic[K, V]):
    """A `ConsumerRecord` that knows how often the group's workers have been given it, from 1."""

    delivery_count: int = 1

    def _replace(self, **changes: Any) -> Self:
        changed = super()._replace(**changes)
        changed.delivery_count = self.delivery_count
        return changed

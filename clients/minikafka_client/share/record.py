"""The record type of the share consumer."""

from __future__ import annotations

from typing import Any, Generic, Self

from minikafka_client.fetched import ConsumerRecord
from minikafka_client.serialization.records import K, V


class ShareRecord(ConsumerRecord[K, V], Generic[K, V]):
    """A `ConsumerRecord` that a share consumer has acquired.

    Attributes:
        delivery_count: How many times the group has delivered the record, starting at 1. This
            attribute is not an element of the tuple.
    """

    delivery_count: int = 1

    def _replace(self, **changes: Any) -> Self:
        changed = super()._replace(**changes)
        changed.delivery_count = self.delivery_count
        return changed

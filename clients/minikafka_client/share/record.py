"""The record and partition types of the share consumer."""

from typing import Any, NamedTuple, Self
from uuid import UUID

from minikafka_client.errors import ClientError
from minikafka_client.fetched import ConsumerRecord, TopicPartition


class SharePartition(NamedTuple):
    """A partition with both its topic id, for requests, and its topic name, for messages."""

    topic_id: UUID
    topic_partition: TopicPartition


class ShareRecord[K = bytes, V = bytes](ConsumerRecord[K, V]):
    """A `ConsumerRecord` that a share consumer has acquired.

    Attributes:
        delivery_count: How many times the group has delivered the record, starting at 1. This
            attribute is not an element of the tuple.
    """

    delivery_count: int = 1
    _delivery: tuple[str, int] | None = None
    """The member and the number of the fetch that acquired the record. This is a plain value, so
    that a pickled copy of the record can be acknowledged too.
    """

    def _replace(self, **changes: Any) -> Self:
        changed = super()._replace(**changes)
        changed.__dict__.update(self.__dict__)
        return changed

    def _fingerprint(self) -> int:
        """Return a hash of the record's position and contents."""
        return hash(self)


class UnreadableRecord(ShareRecord[bytes, bytes]):
    """A placeholder for an acquired record whose batch cannot be decoded. It has no key and no
    value.
    """

    error: ClientError

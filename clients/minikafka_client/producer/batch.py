"""The records of one partition that are sent together as one record batch.

Each record is stored as a timestamp and a payload. The payload is the key, value and headers, which
`send` has already encoded.

Compressing in a thread would keep a single huge record from blocking the event loop, but every
batch would need another state in which it can expire, move or be aborted.
"""

from collections.abc import Callable, Iterable, Iterator
from itertools import pairwise
from typing import NamedTuple

from minikafka.records.batch import NO_PRODUCER_EPOCH, NO_PRODUCER_ID, NO_SEQUENCE
from minikafka.records.builder import build_batch_of_payloads, key_and_value
from minikafka_client.errors import ClientError
from minikafka_client.producer.delivery import Delivery, ProduceResult
from minikafka_client.producer.record import RECORD_OVERHEAD_BYTES, RecordMetadata


class ProducerIdAndEpoch(NamedTuple):
    """A producer id and its epoch. Both are -1 for a producer without idempotence."""

    producer_id: int = NO_PRODUCER_ID
    epoch: int = NO_PRODUCER_EPOCH


class ProducerBatch(ProduceResult):
    """A producer's batch of records for one partition.

    The batch accepts records until `size_bytes` would exceed `limit_bytes`, which is 0 once the
    batch is closed. `order` is the sort key among the batches of a partition, and the parts of a
    split batch extend their parent's key. `created` is an event loop time.
    """

    __slots__ = (
        "append_time_ms",
        "base_offset",
        "created",
        "encoded",
        "limit_bytes",
        "order",
        "payloads",
        "pinned",
        "send_now",
        "sequence",
        "timestamps",
    )

    def __init__(self, topic: str, partition: int, created: float, deadline: float) -> None:
        ProduceResult.__init__(self, topic, partition, deadline)
        self.created = created
        self.order: tuple[int, ...] = ()
        self.limit_bytes = 0
        self.timestamps: list[int] = []
        self.payloads: list[bytes] = []
        self.pinned = False
        """Whether the application chose the partition explicitly for any record in this batch."""
        self.send_now: Callable[[ProducerBatch], None] | None = None
        self.sequence = NO_SEQUENCE
        self.encoded = b""
        self.base_offset = -1
        self.append_time_ms = -1

    @property
    def record_count(self) -> int:
        """The number of records in the batch. It stays valid after the batch has succeeded or
        failed.
        """
        return len(self.timestamps)

    @property
    def largest_record_bytes(self) -> int:
        return RECORD_OVERHEAD_BYTES + max(map(len, self.payloads), default=0)

    @property
    def has_keys(self) -> bool:
        """Whether any record in the batch has a key. Always False after the batch succeeded or
        failed.
        """
        return any(key_and_value(payload)[0] is not None for payload in self.payloads)

    def append(self, timestamp_ms: int, payload: bytes) -> Delivery:
        delivery = Delivery()
        delivery.batch = self
        delivery.index = len(self.payloads)
        self.timestamps.append(timestamp_ms)
        self.payloads.append(payload)
        self.size_bytes += RECORD_OVERHEAD_BYTES + len(payload)
        return delivery

    def encode(self, attributes: int, producer: ProducerIdAndEpoch) -> bytes:
        """Encode the whole record batch with its current sequence number."""
        numbers = (*producer, self.sequence)
        return build_batch_of_payloads(self.timestamps, self.payloads, attributes, numbers)

    def split(self, cuts: Iterable[int]) -> Iterator[tuple[int, ProducerBatch]]:
        """Split the batch at the record indexes in `cuts`, which must be in ascending order.

        For each part, yield the index of its first record and a new batch that accepts no more
        records.
        """
        for start, stop in pairwise((0, *cuts, self.record_count)):
            part = ProducerBatch(self.topic, self.partition, self.created, self.deadline)
            part.order = (*self.order, start)
            part.pinned = self.pinned
            for index in range(start, stop):
                part.append(self.timestamps[index], self.payloads[index])
            yield start, part

    def metadata(self, index: int) -> RecordMetadata:
        """Return the partition, offset and timestamp of the record at `index` in this batch.

        If the topic uses LogAppendTime, the timestamp is the one that the broker assigned.
        """
        offset = self.base_offset + index if self.base_offset >= 0 else -1
        timestamp_ms = self.timestamps[index] if self.append_time_ms < 0 else self.append_time_ms
        return RecordMetadata(self.topic, self.partition, offset, timestamp_ms)

    def expedite(self) -> None:
        """Send the batch without waiting for the end of the event loop iteration, if possible."""
        if self.limit_bytes and self.send_now is not None:
            self.send_now(self)

    def finish(self, failure: ClientError | None) -> None:
        """Mark the batch as complete and free the memory of its records.

        A `Delivery` handle that the application keeps would otherwise keep the records in memory.
        """
        self.limit_bytes = 0
        self.payloads, self.encoded = [], b""
        ProduceResult.finish(self, failure)

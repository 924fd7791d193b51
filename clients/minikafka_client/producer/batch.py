"""The records of one partition that travel as one record batch.

A record is kept as its timestamp and its payload: key, value and headers, encoded by `send`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from itertools import pairwise
from typing import NamedTuple

from minikafka.records.batch import NO_PRODUCER_EPOCH, NO_PRODUCER_ID, NO_SEQUENCE
from minikafka.records.builder import build_batch_of_payloads, key_and_value
from minikafka_client.errors import ClientError
from minikafka_client.producer.delivery import Delivery, ProduceResult
from minikafka_client.producer.record import RECORD_OVERHEAD_BYTES, RecordMetadata


class ProducerIdAndEpoch(NamedTuple):
    """Both are -1 without idempotence."""

    producer_id: int = NO_PRODUCER_ID
    epoch: int = NO_PRODUCER_EPOCH


class ProducerBatch(ProduceResult):
    """Takes records while `size_bytes` stays within `limit_bytes`, which is 0 once it is closed.

    `order` sorts the batches of a partition; the parts of a split batch extend their parent's.
    `created` is a loop time.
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
        """Whether the application chose the partition of any record."""
        self.send_now: Callable[[ProducerBatch], None] | None = None
        self.sequence = NO_SEQUENCE
        self.encoded = b""
        self.base_offset = -1
        self.append_time_ms = -1

    @property
    def record_count(self) -> int:
        """The number of records, also after completion."""
        return len(self.timestamps)

    @property
    def has_keys(self) -> bool:
        """Whether any record has a key, until the batch is complete."""
        return any(key_and_value(payload)[0] is not None for payload in self.payloads)

    def append(self, timestamp_ms: int, payload: bytes) -> Delivery:
        """Add a record."""
        delivery = Delivery()
        delivery.batch = self
        delivery.index = len(self.payloads)
        self.timestamps.append(timestamp_ms)
        self.payloads.append(payload)
        self.size_bytes += RECORD_OVERHEAD_BYTES + len(payload)
        return delivery

    def encode(self, attributes: int, producer: ProducerIdAndEpoch) -> bytes:
        """The whole record batch, with the sequence number that it has now."""
        numbers = (*producer, self.sequence)
        return build_batch_of_payloads(self.timestamps, self.payloads, attributes, numbers)

    def split(self, cuts: Iterable[int]) -> Iterator[tuple[int, ProducerBatch]]:
        """(first index, closed batch) for each of the ranges between these ascending indexes."""
        for start, stop in pairwise((0, *cuts, self.record_count)):
            part = ProducerBatch(self.topic, self.partition, self.created, self.deadline)
            part.order = (*self.order, start)
            part.pinned = self.pinned
            for index in range(start, stop):
                part.append(self.timestamps[index], self.payloads[index])
            yield start, part

    def metadata(self, index: int) -> RecordMetadata:
        """Where a record was written; with LogAppendTime the timestamp is the broker's."""
        offset = self.base_offset + index if self.base_offset >= 0 else -1
        timestamp_ms = self.timestamps[index] if self.append_time_ms < 0 else self.append_time_ms
        return RecordMetadata(self.topic, self.partition, offset, timestamp_ms)

    def expedite(self) -> None:
        """Ask the sender not to wait for the end of this iteration of the loop."""
        if self.limit_bytes and self.send_now is not None:
            self.send_now(self)

    def finish(self, failure: ClientError | None) -> None:
        """Also release the records, since handles may keep the batch alive."""
        self.limit_bytes = 0
        self.payloads, self.encoded = [], b""
        ProduceResult.finish(self, failure)

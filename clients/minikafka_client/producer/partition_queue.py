"""The batches of one partition, in order, and their sequence numbers (KIP-98).

    unsent ──request──> in_flight ──response──> complete
                         ^     │ retriable error
                         └─ retries

A batch keeps its sequence number from its first request on. After an error, batches are sent one at
a time until the retries are through.

A numbered batch that fails leaves a gap, and the numbers must restart at 0 in a new epoch
(KIP-360). The batches behind it may have been written, so they are first retried as they were:
in a new epoch the broker would not recognize a duplicate. They are renumbered only once the broker
has rejected their numbers.
"""

from __future__ import annotations

import sys
from bisect import insort
from collections import deque
from operator import attrgetter
from uuid import UUID

from minikafka.channel.backoff import Backoff
from minikafka.records.batch import NO_SEQUENCE, next_sequence
from minikafka_client.producer.batch import ProducerBatch, ProducerIdAndEpoch


class PartitionQueue:
    """Decides which batch is next; the `Sender` decides when.

    A batch may complete at any time, for example by expiring. The queue drops it when it next comes
    across it.
    """

    def __init__(self, topic: str, topic_id: UUID, partition: int) -> None:
        self.topic = topic
        self.topic_id = topic_id
        self.partition = partition
        self.max_batch_bytes = sys.maxsize
        """Lowered when the broker refuses a batch as too large."""
        self.unsent: deque[ProducerBatch] = deque()
        self.in_flight: list[ProducerBatch] = []
        self.retries: list[ProducerBatch] = []
        self.leader = -1
        """The broker that has the batches in flight."""
        self.last_base_offset = -1
        self.backoff: Backoff | None = None
        self.not_before = 0.0
        """The loop time at which the backoff ends."""
        self.producer = ProducerIdAndEpoch()
        self.has_gap = False
        self.sequence_rejected = False
        """Whether the broker has refused the number of the oldest incomplete batch."""
        self._pipelining = False
        self._next_sequence = 0
        self._batch_count = 0

    def add(self, batch: ProducerBatch, limit_bytes: int) -> None:
        """Queue an empty batch, which takes the partition's records from now on."""
        self.close_last()
        self._batch_count += 1
        batch.order = (self._batch_count,)
        batch.limit_bytes = min(limit_bytes, self.max_batch_bytes)
        self.unsent.append(batch)

    def close_last(self) -> None:
        """Add no more records to the newest batch."""
        if self.unsent:
            self.unsent[-1].limit_bytes = 0

    def peek(self) -> ProducerBatch | None:
        """The batch to send next."""
        if self.retries:
            incomplete = [batch for batch in self.retries if not batch.done]
            self.has_gap |= len(incomplete) < len(self.retries)
            self.retries = incomplete
            if incomplete:
                return incomplete[0]
        unsent = self.unsent
        while unsent and unsent[0].done:
            unsent.popleft()
        return unsent[0] if unsent else None

    def may_pipeline(self, leader: int) -> bool:
        """Whether another batch may follow those in flight.

        Not before one has succeeded: a broker without state for a producer accepts any sequence
        number, so the second batch could overtake a refused first one (KAFKA-14312).
        """
        return self._pipelining and leader == self.leader and not (self.retries or self.has_gap)

    def take(self, leader: int) -> ProducerBatch:
        """Close and number the batch that `peek` has returned; it is in flight from now on."""
        batch = self.retries.pop(0) if self.retries else self.unsent.popleft()
        batch.limit_bytes = 0
        if batch.sequence == NO_SEQUENCE and self.producer.producer_id >= 0:
            batch.sequence = self._next_sequence
            self._next_sequence = next_sequence(batch.sequence, batch.record_count)
        self.leader = leader
        self.in_flight.append(batch)
        return batch

    def acknowledged(self, batch: ProducerBatch) -> None:
        """The broker has written a batch in flight."""
        self.in_flight.remove(batch)
        self.backoff = None
        self._pipelining = True

    def requeue(self, batch: ProducerBatch) -> None:
        """A request has failed. Unless the batch is completed, it will be sent again."""
        self.in_flight.remove(batch)
        self._pipelining = False
        insort(self.retries, batch, key=attrgetter("order"))

    def split(self, batch: ProducerBatch, cuts: list[int]) -> dict[int, ProducerBatch]:
        """Replace a requeued batch by parts, keyed by first index; records keep their numbers."""
        parts = dict(batch.split(cuts))
        if batch.sequence != NO_SEQUENCE:
            for start, part in parts.items():
                part.sequence = next_sequence(batch.sequence, start)
        position = self.retries.index(batch)
        self.retries[position : position + 1] = parts.values()
        return parts

    @property
    def needs_new_epoch(self) -> bool:
        """Whether the next batch can only be written if the sequence numbers restart."""
        return self.sequence_rejected or (self.has_gap and not self.retries)

    def restart(self, producer: ProducerIdAndEpoch) -> None:
        """Continue from sequence number 0."""
        assert not self.in_flight, "a batch in flight may be written under its old number"
        self.producer = producer
        self.has_gap = self.sequence_rejected = False
        self._next_sequence = 0
        for batch in self.retries:
            batch.sequence, batch.encoded = NO_SEQUENCE, b""

"""Remembers the offsets of the records that a `RecordWriter` has not delivered yet."""

from collections import deque
from collections.abc import Container, Sequence
from dataclasses import dataclass

from minikafka_client import FetchedBatch, TopicPartition


@dataclass(slots=True)
class _Part:
    """The records of one batch, which have the numbers from `first` until `end` in the output."""

    first: int
    end: int
    partition: tuple[str, int]
    source: Sequence[int] | FetchedBatch

    def offsets(self) -> Sequence[int]:
        if isinstance(self.source, FetchedBatch):
            self.source = [each.offset for each in self.source]
        return self.source


class OutputOffsets:
    """Maps the numbers of the records in the output to their offsets.

    A pipe can hold the keys of gigabytes of records, so their batches must not stay in memory. A
    batch with gaps has to be decoded again for its offsets. That waits until the next write has
    ended, by which time a fast reader has made it unnecessary.
    """

    def __init__(self) -> None:
        self._parts: deque[_Part] = deque()
        self._with_gaps: deque[_Part] = deque()

    def add(self, first: int, end: int, batch: FetchedBatch) -> None:
        offsets = range(batch.first_offset, batch.next_offset)
        self._parts.append(part := _Part(first, end, (batch.topic, batch.partition), offsets))
        if len(offsets) != end - first:
            part.source = batch
            self._with_gaps.append(part)

    def release(self, delivered_count: int, earlier_count: int) -> None:
        """Drop the delivered records, and the batches of the `earlier_count` first records."""
        while self._parts and self._parts[0].end <= delivered_count:
            self._parts.popleft()
        while self._with_gaps and self._with_gaps[0].end <= max(delivered_count, earlier_count):
            if (part := self._with_gaps.popleft()).end > delivered_count:
                part.offsets()

    def after(self, count: int) -> dict[TopicPartition, int]:
        """Return each partition's lowest offset among the records that follow the first `count`."""
        found: dict[TopicPartition, int] = {}
        for part in self._parts:
            if part.end > count:  # Offsets start again after a truncation.
                each = TopicPartition(*part.partition)
                offset = part.offsets()[max(0, count - part.first)]
                found[each] = min(offset, found.get(each, offset))
        return found

    def forget(self, partitions: Container[tuple[str, int]]) -> None:
        self._parts = deque(each for each in self._parts if each.partition not in partitions)

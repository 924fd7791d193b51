"""Remembers the offsets of the records that a `RecordWriter` has not delivered yet."""

from bisect import bisect_right
from collections import deque
from collections.abc import Container, Sequence
from operator import itemgetter

from minikafka_client import FetchedBatch, TopicPartition


class OutputOffsets:
    """Maps the numbers of the records in the output to their offsets.

    The writer appends each batch to `batches`, after the numbers of its first record and of the
    next batch's. A pipe can hold the keys of gigabytes of records, so `release` replaces batches
    with their offsets. That waits for one more write, which makes it unnecessary for most readers.
    """

    def __init__(self) -> None:
        self.batches: list[tuple[int, int, FetchedBatch]] = []
        self._parts: deque[tuple[int, int, TopicPartition, Sequence[int]]] = deque()

    def release(self, delivered_count: int, earlier_count: int) -> None:
        """Drop the delivered records, and the batches of the `earlier_count` first records."""
        while self._parts and self._parts[0][1] <= delivered_count:
            self._parts.popleft()
        del self.batches[: bisect_right(self.batches, delivered_count, key=itemgetter(1))]
        count = bisect_right(self.batches, earlier_count, key=itemgetter(1))
        for first, end, batch in self.batches[:count]:
            offsets: Sequence[int] = range(batch.first_offset, batch.next_offset)
            if len(offsets) != end - first:
                offsets = [each.offset for each in batch]
            self._parts.append((first, end, TopicPartition(batch.topic, batch.partition), offsets))
        del self.batches[:count]

    def after(self, count: int) -> dict[TopicPartition, int]:
        """Return each partition's lowest offset among the released records after the first `count`.

        The lowest need not be the first, because offsets start again after a truncation.
        """
        found: dict[TopicPartition, int] = {}
        for first, end, partition, offsets in self._parts:
            if end > count:
                offset = offsets[max(0, count - first)]
                found[partition] = min(offset, found.get(partition, offset))
        return found

    def forget(self, partitions: Container[tuple[str, int]]) -> None:
        self._parts = deque(each for each in self._parts if each[2] not in partitions)

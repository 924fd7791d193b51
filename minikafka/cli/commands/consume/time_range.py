"""Selects the records of a read with `-o e@TIME`, whose timestamps can be out of order.

No request tells whether a late record follows, because brokers index only the largest timestamps.
Reading to the log's end would make an old range as expensive as the whole topic, so the command
looks a limited distance ahead, and names what it has left.
"""

from collections.abc import Mapping
from typing import Final

from minikafka.cli.terminal.output import print_message
from minikafka.operations.topics import partition_name
from minikafka.text.wording import some_of
from minikafka_client import ConsumerRecord, FetchedBatch, TopicPartition
from minikafka_client.consumer.exports import earliest_time_ms

_STRETCH_BYTES: Final = 64 << 20
"""The partitions share this much look-ahead."""
_LEAST_STRETCH_BYTES: Final = 1 << 20


class TimeRange:
    """Decides which records belong to the range, and when to stop looking for more."""

    def __init__(
        self, from_ms: int | None, until_ms: int, partition_count: int, *, scans_all: bool
    ) -> None:
        self._from_ms, self._until_ms, self._scans_all = from_ms or 0, until_ms, scans_all
        self._limit_bytes = max(_STRETCH_BYTES // (partition_count or 1), _LEAST_STRETCH_BYTES)
        self._stretches: dict[tuple[str, int], int] = {}
        """The size of the later batches since the last match, in each partition that had one."""

    def select(self, batch: FetchedBatch) -> list[ConsumerRecord] | None:
        """Return the batch's records in the range, or None if all are known to be in it.

        A record without a timestamp may belong to any range, so it is included.
        """
        first, end, where = self._from_ms, self._until_ms, (batch.topic, batch.partition)
        found: list[ConsumerRecord] | None = None
        is_later = False
        ends_in_time = 0 < batch.max_timestamp_ms < end  # Some producers omit the maximum.
        earliest_ms = earliest_time_ms(batch) if first or not ends_in_time else 0
        if earliest_ms >= end:
            found, is_later = [], True
        elif earliest_ms < first or not ends_in_time:
            records = list(batch)
            found = [r for r in records if first <= r.timestamp_ms < end or r.timestamp_ms < 0]
            is_later = len(found) < len(records) and any(r.timestamp_ms >= end for r in records)
        if is_later and not found:
            self._stretches[where] = self._stretches.get(where, 0) + batch.size_bytes
        elif is_later or (found != [] and where in self._stretches):
            self._stretches[where] = 0
        return found

    def may_leave(self, partition: tuple[str, int]) -> bool:
        """Return whether the read has passed a later record, and need not reach the log's end."""
        return partition in self._stretches and not self._scans_all

    def has_looked_enough(self, partition: tuple[str, int]) -> bool:
        return self.may_leave(partition) and self._stretches[partition] >= self._limit_bytes


def warn_of_unexamined(rests: Mapping[TopicPartition, range], *, starts_at_offset: bool) -> None:
    """Name the offsets that a read has left, which may hold late records of its range."""
    names = [f"{partition_name(p)} (offsets {r[0]} to {r[-1]})" for p, r in rests.items() if r]
    if names:
        way = "continue at those offsets with a later e@TIME, or " if starts_at_offset else ""
        print_message(
            f"minikafka consume: warning: the read stopped before the end of {some_of(names)}, "
            f"where late records of the range may follow; to include them, {way}repeat it with "
            f"--scan-all{' and without a numeric start' if starts_at_offset else ''}"
        )

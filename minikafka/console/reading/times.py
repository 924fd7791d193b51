"""Finds the offset from which the console reads backwards, if the user has chosen a time."""

from collections.abc import Mapping
from typing import Final

from minikafka.console.reading.entries import records_of
from minikafka.console.reading.fetching import BatchFetcher, Read
from minikafka.operations import Survey
from minikafka.operations.topics import partition_name
from minikafka.runtime.tasks import yield_to_loop
from minikafka_client import ClientError, StoredBatch, TopicPartition

_PROBE_BYTES: Final = 4096


async def ends_before(
    survey: Survey, fetcher: BatchFetcher, rests: Mapping[TopicPartition, range], time_ms: int
) -> dict[TopicPartition, int]:
    """Return the offset that follows each partition's records from before `time_ms`. A partition
    that cannot be read is omitted, and the failure is recorded in `survey`.

    Each range reaches from the broker's answer for that time to the log's end. The answer can be a
    transaction marker, which has the broker's time, so that any number of older records can follow.
    A binary search finds their end. If timestamps do not ascend, it can include later records too.
    """
    searches = [_Bisection(partition, rest, time_ms) for partition, rest in rests.items()]
    while due := [each for each in searches if each.low < each.high]:
        for search, outcome in (await fetcher.fetch(due)).items():
            try:
                if isinstance(outcome, ClientError):
                    raise outcome
                search.narrow(outcome)
            except ClientError as error:
                survey.record_gap(partition_name(search.topic_partition), error)
                searches.remove(search)
            await yield_to_loop()
    return {each.topic_partition: each.low for each in searches}


class _Bisection(Read):
    """The binary search in one partition. Its result lies between `low` and `high`."""

    def __init__(self, topic_partition: TopicPartition, rest: range, time_ms: int) -> None:
        super().__init__(topic_partition=topic_partition, min_bytes=_PROBE_BYTES)
        self.low, self.high = rest.start, rest.stop
        self._start = self._probe = self._offset = rest.start
        self._time_ms = time_ms

    def aim(self, count: int) -> int:
        return self._offset

    def narrow(self, batches: list[StoredBatch]) -> None:
        """Examine the first data batch at or after the probed offset."""
        batch = next((b for b in batches if b.kind != "marker" and b.header.record_count), None)
        if batch is None and batches and batches[-1].header.next_offset < self.high:
            self._offset = batches[-1].header.next_offset
            return
        if batch is None or batch.header.base_offset <= self._start:
            self.high = self._probe
        elif batch.header.max_timestamp < self._time_ms:
            self.low = batch.header.next_offset
        else:
            records = records_of(batch)
            late = next((each for each in records if each.timestamp >= self._time_ms), None)
            if late is not None and late is not records[0]:
                self.low = self.high = late.offset
            else:
                self.high = min(self._probe, batch.header.base_offset)
        self._probe = self._offset = (self.low + self.high) // 2

"""Tracks a partition's records from the oldest unfinished record to the last one read."""

from __future__ import annotations

from collections import deque
from collections.abc import Hashable
from dataclasses import dataclass
from math import inf
from typing import Final, Literal, TypeAlias

from minikafka_client.fetched import ConsumerRecord, TopicPartition
from minikafka_client.service.work import Work

Order: TypeAlias = Literal["key", "partition", "none"]
"""The values of the `order` option, which selects the records of a partition that must be handled
strictly in order.
"""

_MAX_BYTES: Final = 8 << 20


@dataclass(slots=True, eq=False, kw_only=True)
class Job(Work):
    """The work on one record of a partition, with the record's position in the read order.

    Jobs are numbered in the order in which their records are read, because offsets can jump
    backwards.
    """

    number: int
    window: PartitionWindow
    finished: bool = False


class PartitionWindow:
    """Tracks a partition's records from the oldest unfinished record to the last record read.

    It decides which records may be handled next, and which offset may be committed.
    """

    def __init__(self, topic_partition: TopicPartition, order: Order, max_records: int) -> None:
        self.topic_partition = topic_partition
        self.jobs: deque[Job] = deque()
        self.finished_offset: int | None = None
        """The offset below which all records are finished, which is the offset to commit."""
        self.unfinished_count = 0
        self.committed_offset: int | None = None
        self.last_started = -1
        self.cutoff: float = inf
        """The highest number of a job that may still start."""
        self.drain_deadline = inf
        self.paused = False
        self._order = order
        self._max_records = max_records
        self._size_bytes = 0
        self._lanes: dict[Hashable, deque[Job]] = {}

    @property
    def fill(self) -> float:
        """How full the window of pending records is, as a fraction of its limit.

        At 1 or more, the partition should be paused.
        """
        return max(len(self.jobs) / self._max_records, self._size_bytes / _MAX_BYTES)

    @property
    def has_work(self) -> bool:
        """Whether any job with a number up to `cutoff` is unfinished."""
        return bool(self.jobs) and self.jobs[0].number <= self.cutoff

    def add(self, job: Job) -> bool:
        """Add a job. Return True if it may start, or False if it must wait for an earlier job."""
        if not self.jobs:
            self.finished_offset = job.record.offset
        self.jobs.append(job)
        self.unfinished_count += 1
        self._size_bytes += _size_bytes(job.record)
        lane = self._lanes.setdefault(self._lane_key(job), deque())
        lane.append(job)
        return len(lane) == 1

    def finish(self, job: Job) -> Job | None:
        """Mark a job as finished, and return the job that was waiting for it, or None."""
        job.finished = True
        self.unfinished_count -= 1
        while self.jobs and self.jobs[0].finished:
            record = self.jobs.popleft().record
            self._size_bytes -= _size_bytes(record)
            self.finished_offset = record.offset + 1
        key = self._lane_key(job)
        lane = self._lanes[key]
        lane.popleft()
        if lane:
            return lane[0]
        del self._lanes[key]
        return None

    def stop_after(self, number: int) -> None:
        """Prevent jobs with a higher number than `number` from starting."""
        self.cutoff = min(self.cutoff, number)

    def _lane_key(self, job: Job) -> Hashable:
        if self._order == "partition":
            return None
        return job if self._order == "none" or job.record.key is None else job.record.key


def _size_bytes(record: ConsumerRecord) -> int:
    return len(record.key or b"") + len(record.value or b"")

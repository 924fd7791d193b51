"""The records of one partition between the oldest unfinished one and the last one read."""

from __future__ import annotations

from collections import deque
from collections.abc import Hashable
from dataclasses import dataclass
from math import inf
from typing import Final, Literal, TypeAlias

from minikafka_client.fetched import ConsumerRecord, TopicPartition
from minikafka_client.service.work import Work

Order: TypeAlias = Literal["key", "partition", "none"]
"""Which records of a partition are handled one after the other."""

_MAX_BYTES: Final = 8 << 20


@dataclass(slots=True, eq=False, kw_only=True)
class Job(Work):
    """Work in a partition's order. Jobs are numbered as they are read: offsets can reset."""

    number: int
    window: PartitionWindow
    finished: bool = False


class PartitionWindow:
    """Knows which jobs may start, and up to which offset all are finished."""

    def __init__(self, place: TopicPartition, order: Order, max_records: int) -> None:
        self.place = place
        self.jobs: deque[Job] = deque()
        self.finished_offset: int | None = None
        """The offset to commit."""
        self.unfinished_count = 0
        self.committed_offset: int | None = None
        self.last_started = -1
        self.cutoff: float = inf
        """No job with a higher number starts any more."""
        self.drain_deadline = inf
        self.paused = False
        self._order = order
        self._max_records = max_records
        self._size_bytes = 0
        self._lanes: dict[Hashable, deque[Job]] = {}

    @property
    def fill(self) -> float:
        """1 or more when no further record should be read."""
        return max(len(self.jobs) / self._max_records, self._size_bytes / _MAX_BYTES)

    @property
    def has_work(self) -> bool:
        """Whether a job up to the cutoff is unfinished."""
        return bool(self.jobs) and self.jobs[0].number <= self.cutoff

    def add(self, job: Job) -> bool:
        """Returns whether the job may start, or must wait for an earlier one."""
        if not self.jobs:
            self.finished_offset = job.record.offset
        self.jobs.append(job)
        self.unfinished_count += 1
        self._size_bytes += _size_bytes(job.record)
        lane = self._lanes.setdefault(self._lane_key(job), deque())
        lane.append(job)
        return len(lane) == 1

    def finish(self, job: Job) -> Job | None:
        """Returns the job that waited for this one, if any."""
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
        """Lower the cutoff."""
        self.cutoff = min(self.cutoff, number)

    def _lane_key(self, job: Job) -> Hashable:
        if self._order == "partition":
            return None
        return job if self._order == "none" or job.record.key is None else job.record.key


def _size_bytes(record: ConsumerRecord) -> int:
    return len(record.key or b"") + len(record.value or b"")

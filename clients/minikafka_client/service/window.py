"""Tracks a partition's records from the oldest unfinished record to the last one read."""

from collections import deque
from collections.abc import Hashable
from dataclasses import dataclass
from math import inf
from typing import Final, Literal
from uuid import UUID

from minikafka_client.fetched import ConsumerRecord, TopicPartition
from minikafka_client.service.outages import Slowdown
from minikafka_client.service.work import Work

type Order = Literal["key", "partition", "none"]
"""The values of the `order` option, which selects the records of a partition that must be handled
strictly in order.
"""

_MAX_BYTES: Final = 8 << 20
_MAX_UNFINISHED: Final = 1000
"""The default limit. If finished records counted too, one key's bad records would pause the
partition, and the lack of successes would then look like an outage.
"""
_JOB_OVERHEAD_BYTES: Final = 1000
_AT_RISK: Final = 5


@dataclass(slots=True)
class PendingTotals:
    """The sums over all partitions of a service, and the limit on their pending records' memory."""

    limit_bytes: int
    memory_bytes: int = 0
    partition_count: int = 0

    @property
    def is_tight(self) -> bool:
        """Whether half of the memory is used. The other half is divided among the partitions, so
        that blocked partitions cannot stop the others.
        """
        return 2 * self.memory_bytes >= self.limit_bytes


@dataclass(slots=True, eq=False, kw_only=True)
class Job(Work):
    """A record that a service must handle, with its sequence number in the order of reading.

    Records are ordered by this number and not by offset, because offsets can jump backwards.
    """

    number: int
    window: PartitionWindow
    size_bytes: int = 0
    finished: bool = False
    is_obsolete: bool = False
    """Whether the record's topic was recreated or truncated, so that its offset means nothing."""


class PartitionWindow:
    """Tracks a partition's records in a service, from the oldest unhandled one to the last one
    read.

    It decides which records may be passed to the handler next, and which offset may be committed.
    """

    def __init__(
        self,
        topic_partition: TopicPartition,
        order: Order,
        max_records: int | None,
        totals: PendingTotals,
    ) -> None:
        self.topic_partition = topic_partition
        self.jobs: deque[Job] = deque()
        self.finished_offset: int | None = None
        """The offset to commit for the partition. The handler has finished all records below it."""
        self.unfinished_count = 0
        self.committed_offset: int | None = None
        self.last_started = -1
        self.cutoff: float = inf
        """The highest sequence number, in the order of reading, of a record that may still be
        passed to the handler. It is infinite until the service stops working on the partition.
        """
        self.drain_deadline = inf
        self.paused = self.is_closed = False
        self.topic_id: UUID | None = None
        self.slowdown = Slowdown()
        self._at_risk: set[Job] = set()
        """The unfinished records that have failed or were admitted since the last success."""
        self.held_back: list[tuple[int, Job]] = []
        """A heap of the records that could start if `slowdown` admitted them."""
        self._totals = totals
        totals.partition_count += 1
        self._order = order
        self._max_records = max_records
        self._size_bytes = 0
        self._lanes: dict[Hashable, deque[Job]] = {}

    @property
    def fill(self) -> float:
        """The partition's pending records as a fraction of their limit, by count or by size.

        The larger of the two fractions counts. At 1 or more, the partition should be paused.
        """
        totals, limit = self._totals, self._max_records
        by_count = len(self.jobs) / limit if limit else self.unfinished_count / _MAX_UNFINISHED
        fill = max(by_count, self._size_bytes / _MAX_BYTES)
        if not totals.is_tight:
            return fill
        return max(fill, 2 * self._memory_bytes * totals.partition_count / totals.limit_bytes)

    @property
    def _memory_bytes(self) -> int:
        return self._size_bytes + len(self.jobs) * _JOB_OVERHEAD_BYTES

    @property
    def has_work(self) -> bool:
        """Whether the partition has an unfinished record that the handler is still allowed to
        process.
        """
        return bool(self.jobs) and self.jobs[0].number <= self.cutoff

    @property
    def blocker(self) -> Job | None:
        """The unfinished record that is blocking the partition, or None if it is not blocked.

        The oldest pending record blocks the partition if the partition is paused although at least
        half of its pending records are finished.
        """
        return (
            self.jobs[0]
            if self.paused and 0 < 2 * self.unfinished_count <= len(self.jobs)
            else None
        )

    def follow_topic(self, topic_id: UUID | None) -> None:
        """Forget the partition's offsets if `topic_id` shows that the topic was recreated.

        Records that were already read from the deleted topic are still passed to the handler, but
        their offsets are never committed.
        """
        if topic_id is None or topic_id is self.topic_id or topic_id == self.topic_id:
            return
        if self.topic_id is not None:
            self.finished_offset = self.committed_offset = None
            for job in self.jobs:
                job.is_obsolete = True
        self.topic_id = topic_id

    def add(self, job: Job) -> bool:
        """Add a record to the partition's pending records, and return whether it may be handled
        now.

        The result is False if the configured ordering makes the record wait for an earlier one.
        """
        self.follow_position(job.record.offset)
        self.jobs.append(job)
        self.unfinished_count += 1
        job.size_bytes = _size_bytes(job.record)
        self._size_bytes += job.size_bytes
        self._totals.memory_bytes += job.size_bytes + _JOB_OVERHEAD_BYTES
        lane = self._lanes.setdefault(self._lane_key(job), deque())
        lane.append(job)
        return len(lane) == 1

    def follow_position(self, offset: int) -> None:
        """Note the offset of the next record, which may be committed if no records are pending.

        A pending record at or above that offset was removed by a log truncation. Committing it
        would skip the record that replaces it.
        """
        if not self.jobs:
            self.finished_offset = offset
        elif offset <= self.jobs[-1].record.offset:
            for job in self.jobs:
                job.is_obsolete |= job.record.offset >= offset
            if self.finished_offset is not None:
                self.finished_offset = min(self.finished_offset, offset)

    def admit(self, job: Job, now: float) -> bool:
        """Return whether the partition's slowdown lets the handler start on a new record."""
        if self.slowdown.is_active and job not in self._at_risk:
            if not self.slowdown.allowance(len(self._at_risk), _AT_RISK, now):
                return False
            self._at_risk.add(job)
            self.slowdown.note_start(now)
        return True

    def note_first_failure(self, job: Job, now: float) -> bool:
        """Note that a record will be retried, and return whether that begins a slowdown."""
        self._at_risk.add(job)
        return self.slowdown.note_failure(job.number, now)

    def close(self) -> None:
        """Remove the partition from the service's totals."""
        self.is_closed = True
        self._totals.partition_count -= 1
        self._totals.memory_bytes -= self._memory_bytes

    def finish(self, job: Job) -> Job | None:
        """Mark a record as handled, and advance the partition's offset to commit if possible.

        Return the job of the next record that had to wait for this one to keep the order, or None.
        """
        if job.failure is None:
            self.slowdown.note_success()
            self._at_risk.clear()
        else:
            self._at_risk.discard(job)
        job.finished = True
        self.unfinished_count -= 1
        while self.jobs and self.jobs[0].finished:
            oldest = self.jobs.popleft()
            self._size_bytes -= oldest.size_bytes
            self._totals.memory_bytes -= oldest.size_bytes + _JOB_OVERHEAD_BYTES
            if not oldest.is_obsolete:
                self.finished_offset = oldest.record.offset + 1
        key = self._lane_key(job)
        lane = self._lanes[key]
        lane.popleft()
        if lane:
            return lane[0]
        del self._lanes[key]
        return None

    def stop_after(self, number: int) -> None:
        """Prevent the partition's records that were read after record `number` from being
        handled.
        """
        self.cutoff = min(self.cutoff, number)

    def is_ordered(self, job: Job) -> bool:
        """Return whether later records may have to wait for this one."""
        return self._lane_key(job) is not job

    def _lane_key(self, job: Job) -> Hashable:
        if self._order == "partition":
            return None
        return job if self._order == "none" or job.record.key is None else job.record.key


def _size_bytes(record: ConsumerRecord) -> int:
    size_bytes = len(record.key or b"") + len(record.value or b"")
    for name, value in record.headers:
        size_bytes += len(name) + len(value or b"")
    return size_bytes

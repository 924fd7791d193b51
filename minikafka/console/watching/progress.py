"""Tracks how long a group has been waiting in each partition, and who moves its offsets."""

from collections import deque
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final, NamedTuple

from minikafka.operations import GroupLag, PartitionProgress
from minikafka.operations.group_progress import (
    MARKER,
    has_progressed,
    has_standalone_consumer,
    keeps_losing_members,
    member_ids,
    standalone_position,
)
from minikafka_client import TopicPartition

OVERDUE_S: Final = 7
"""After this time at one position with lag, a commit is overdue, and progress is in doubt."""
PATIENCE_S: Final = 12
"""Clients commit every five seconds by default, so a shorter period says nothing about progress."""
_PATIENCE_MAX_S: Final = 70
"""Kafka Streams commits every 30 seconds by default, and Kafka Connect every 60."""
_SETTLED_S: Final = 600
"""A member that is too slow leaves after max.poll.interval.ms, whose default is half of this."""
_CHANGES_KEPT: Final = 8
_STANDALONE: Final = "standalone"


def _patience_s(commit_interval_s: float) -> float:
    return min(max(PATIENCE_S, 2 * commit_interval_s), _PATIENCE_MAX_S)


class StandaloneWatch:
    """Notices a consumer that commits a group's offsets without being a member.

    It keeps nothing per partition, so the list of groups can afford one for each row.
    """

    def __init__(self) -> None:
        self._changes: list[tuple[int, int | None]] = []
        self._polled_ms = 0

    def poll(self, at_ms: int, group: GroupLag) -> None:
        # A change that nobody watched may be old.
        if at_ms - self._polled_ms > 1000 * _PATIENCE_MAX_S:
            self._changes.clear()
        self._polled_ms, position = at_ms, standalone_position(group)
        if not self._changes or position != self._changes[-1][1]:
            self._changes = [*self._changes, (at_ms, position)][-_CHANGES_KEPT:]

    def is_running(self, at_ms: int) -> bool:
        """Return whether such a consumer has been seen, and its next commit is not overdue."""
        if not has_standalone_consumer(position for _, position in self._changes):
            return False
        *_, (before_ms, _), (last_ms, _) = self._changes
        return at_ms - last_ms < 1000 * _patience_s((last_ms - before_ms) / 1000)

    def expect_reset(self, at_ms: int) -> None:
        """Prevent the console's own resets from adding up to the evidence of a consumer."""
        if not self.is_running(at_ms):
            self._changes.clear()

    def attributed(self, at_ms: int, group: GroupLag) -> GroupLag:
        """Return the group with such a consumer as the owner of the partitions with an offset."""
        if not self.is_running(at_ms):
            return group
        rows = [
            each if each.offset is None else each._replace(member_id=_STANDALONE)
            for each in group.partitions
        ]
        return group._replace(partitions=rows)


def is_waiting(row: PartitionProgress) -> bool:
    """Return whether a partition has lag, or has records and an owner that has not committed."""
    return bool(row.possible_lag if row.member_id else row.lag)


class Goal(NamedTuple):
    """The end that a log had at `at_ms`. A consumer that keeps up soon commits that offset."""

    offset: int
    at_ms: int


@dataclass
class Stall:
    """A position with lag, which the console first saw as `first` at `since_ms`, and last as `row`.

    `has_record` says whether a record waits there, rather than only transaction markers and aborted
    records. It is None until the log has been read, and while the reading ends at an open
    transaction, which starts at `open_offset`. `blocked_ms` is when one last blocked the group.
    `excused_ms` is when a healthy consumer last had another reason not to commit here.
    """

    first: PartitionProgress
    row: PartitionProgress
    since_ms: int
    goal: Goal
    has_record: bool | None = None
    open_offset: int | None = None
    blocked_ms: int = 0
    excused_ms: int = 0

    def continues(self, row: PartitionProgress) -> bool:
        # Whatever follows the markers has only just arrived.
        is_outdated = self.has_record is False and row.end_offset != self.row.end_offset
        # A share group's backlog is read before the log's end, so successive polls would jitter.
        is_same = row.member_id == self.row.member_id and not has_progressed(self.first, row)
        return is_same and not is_outdated

    def falls_short(self, row: PartitionProgress) -> bool:
        """Return whether the same member has moved on, but has not yet reached the goal."""
        is_on_the_way = self.row.position < row.position < self.goal.offset - MARKER
        return is_on_the_way and row.member_id == self.row.member_id


class Progress:
    """The stalls of one group, and the time since which only its speed has moved its offsets."""

    def __init__(self) -> None:
        self.stalls: dict[TopicPartition, Stall] = {}
        self.since_ms = 0
        self.patience_s: float = PATIENCE_S
        """How long a stall must last to be unusual for this group, which may commit rarely."""
        self._polled_ms = 0
        self._consumers: frozenset[str] = frozenset()
        self._committed: set[TopicPartition] = set()
        self._members: deque[frozenset[str]] = deque(maxlen=_CHANGES_KEPT)
        """The successive members since the group last made progress or had no lag."""
        self._members_changed_ms = 0

    @property
    def keeps_losing_members(self) -> bool:
        return keeps_losing_members(self._members)

    def poll(self, at_ms: int, group: GroupLag) -> None:
        members = member_ids(group)
        consumers = members or frozenset(p.member_id for p in group.partitions if p.member_id)
        committed = {each.topic_partition for each in group.partitions if each.offset is not None}
        moved = [
            old
            for row in group.partitions
            if (old := self.stalls.get(row.topic_partition)) and has_progressed(old.first, row)
        ]
        # A reset needs all members to leave. A first commit also makes the sum of the offsets jump.
        if consumers.isdisjoint(self._consumers) or committed != self._committed:
            self.since_ms, self.patience_s = at_ms, PATIENCE_S
        else:
            self._learn_patience(moved)
        self._polled_ms = at_ms
        self._consumers, self._committed = consumers, committed
        self._update_stalls(at_ms, group)
        self._excuse_stalls(at_ms)
        # A group that has neither members nor offsets has no partitions that could show its lag.
        is_done = group.partitions and all(p.possible_lag <= MARKER for p in group.partitions)
        if moved or is_done or at_ms - self._members_changed_ms > 1000 * _SETTLED_S:
            self._members.clear()
        if not self._members or members != self._members[-1]:
            self._members.append(members)
            self._members_changed_ms = at_ms

    def _update_stalls(self, at_ms: int, group: GroupLag) -> None:
        before, self.stalls = self.stalls, {}
        for row in (each for each in group.partitions if is_waiting(each)):
            stall = before.get(row.topic_partition)
            if stall is None or not stall.continues(row):
                goal = Goal(row.end_offset or 0, at_ms)
                if stall and stall.falls_short(row):
                    goal = stall.goal
                stall = Stall(row, row, at_ms, goal)
            stall.row, self.stalls[row.topic_partition] = row, stall

    def _excuse_stalls(self, at_ms: int) -> None:
        """Find the stalls that healthy consumers also have.

        A member may work through the backlog of one partition before it turns to the next. One that
        started at the end of a log has nothing to commit until the log grows.
        """
        busy_ms: dict[str | None, int] = {}
        for each in self.stalls.values():
            if each.goal.at_ms < min(each.since_ms, at_ms - 1000 * OVERDUE_S):
                busy_ms[each.row.member_id] = max(each.since_ms, busy_ms.get(each.row.member_id, 0))
        for each in self.stalls.values():
            if each.row.lag is None and each.row.end_offset == each.first.end_offset:
                each.excused_ms = at_ms
            each.excused_ms = max(each.excused_ms, busy_ms.get(each.row.member_id, 0))

    def _learn_patience(self, moved: Iterable[Stall]) -> None:
        waits_s = self.waits_s(self._polled_ms)
        for each in moved:
            if each.has_record is not False:
                wait_s = waits_s[each.row.topic_partition]
                self.patience_s = max(self.patience_s, _patience_s(wait_s))

    def excuse(self, at_ms: int, blocked: Iterable[TopicPartition]) -> None:
        """Record that open transactions block the group, so that it is not blamed for this wait."""
        for stall in filter(None, map(self.stalls.get, blocked)):
            stall.blocked_ms = at_ms
            if at_ms - stall.since_ms >= 1000 * OVERDUE_S:
                self.since_ms = at_ms

    def standstills_s(self, at_ms: int) -> dict[TopicPartition, float]:
        """Return how long the group has stood still in each partition where it could have read."""
        return {
            name: (at_ms - max(each.since_ms, each.blocked_ms)) / 1000
            for name, each in self.stalls.items()
        }

    def waits_s(self, at_ms: int) -> dict[TopicPartition, float]:
        """Return the part of each standstill that has passed since the group's last excuse."""
        return {
            name: min(seconds, (at_ms - self.stalls[name].excused_ms) / 1000)
            for name, seconds in self.standstills_s(at_ms).items()
        }

    def without_markers(self, group: GroupLag) -> GroupLag:
        """Return the group without the lag in which there is no record to process."""
        done = {name for name, each in self.stalls.items() if each.has_record is False}
        rows = [p._replace(lag=0) if p.topic_partition in done else p for p in group.partitions]
        return group._replace(partitions=rows)

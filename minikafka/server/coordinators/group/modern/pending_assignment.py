"""A target assignment that is computed and recorded in steps, while its group keeps changing.

As with Kafka's offloaded assignors (KIP-1263), the result belongs to the epoch in which the work
started. Later changes do not restart the work, so they cannot starve the group. Instead, whatever
they have made stale is left out.

Another coordinator may take over after any step, and Kafka's assignors never repair a partition
that is in two targets. So all members give up their partitions before any member gets a new one.

The result leaves out members that have left, and topics or tasks that are gone or no longer
subscribed. A restarted member with the same `group.instance.id` inherits its target. The whole
result is dropped if the group was emptied, the log rejected one of its records or the coordinator
has moved.

Until the last step, members keep their partitions, even across a failover, so that no partition
changes its owner within an epoch. The next assignment then waits as long as the recording took,
which gives the members time to move.
"""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING, Any, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from minikafka.server.coordinators.decision import CurrentTime
    from minikafka.server.coordinators.group.assignors.model import Computation
    from minikafka.server.coordinators.group.modern.group import ModernGroup
    from minikafka.server.coordinators.group.modern.group_draft import GroupDraft
    from minikafka.server.coordinators.group.modern.member import ModernMember, Target
    from minikafka.server.coordinators.group.subscribed_metadata import TopicsView

_RECORD_EFFORT = 50
_SOURCE_EFFORT = 10
"""The effort to encode and replay the entry of one topic or subtopology in a target record."""


class _Write(NamedTuple):
    """A target that has yet to be recorded, and the effort to check and record it."""

    member_id: str
    target: Target
    effort: int


class PendingAssignment:
    """Runs `assign` on a snapshot of `group`, and records the targets that it returns."""

    __slots__ = (
        "_reductions",
        "_snapshot",
        "_topics",
        "_unwritten",
        "_work",
        "is_trimmed",
        "writing_since_ms",
    )

    def __init__(
        self,
        group: ModernGroup[Any],
        topics: TopicsView,
        assign: Callable[[Any], Computation[Mapping[str, Target]]],
    ) -> None:
        self._snapshot = group.copy()
        self._topics = topics
        self._work = self._compute(assign(self._snapshot))
        self._unwritten: deque[_Write] = deque()
        self._reductions: list[_Write] = []
        """The previous targets of the members that lose partitions, without those partitions."""
        self.is_trimmed = False
        """Whether stale partitions were left out of a target."""
        self.writing_since_ms: int | None = None
        """The time at which the computation ended, or None if it is still running."""

    @property
    def epoch(self) -> int:
        """The group epoch that the assignment is for."""
        return self._snapshot.epoch

    def _compute(self, computation: Computation[Mapping[str, Target]]) -> Computation[None]:
        targets = yield from computation
        for member_id, target in targets.items():
            self._unwritten.append(self._plan(member_id, target))
            former = self._snapshot.targets.get(member_id, {})
            if former != target and (kept := _intersection(former, target)) != former:
                self._reductions.append(self._plan(member_id, kept))
            yield self._unwritten[-1].effort // 8

    def _plan(self, member_id: str, target: Target) -> _Write:
        group = self._snapshot
        effort = len(group.subscribed_topics(group.members[member_id])) // 4
        effort += sum(map(len, target.values()))
        if target == group.targets.get(member_id):
            return _Write(member_id, target, effort + len(target))
        return _Write(member_id, target, effort + _RECORD_EFFORT + _SOURCE_EFFORT * len(target))

    def advance(self, draft: GroupDraft[Any], now: CurrentTime, effort: int) -> bool:
        """Spend about `effort` on the assignment, and return whether it is completely recorded."""
        for spent in self._work:
            effort -= spent
            if effort <= 0:
                return False
        if self.writing_since_ms is None:
            self.writing_since_ms = now.monotonic_ms
            if sum(write.effort for write in self._unwritten) >= effort:
                self._unwritten.extendleft(self._reductions)
        while self._unwritten:
            if effort <= 0:
                return False
            write = self._unwritten.popleft()
            self._write(draft, write.member_id, write.target)
            effort -= write.effort
        draft.set_target_epoch(self.epoch, now.wall_ms)
        return True

    def _write(self, draft: GroupDraft[Any], member_id: str, target: Target) -> None:
        """Record the part of a member's target that is not stale."""
        group = draft.group
        member = _successor(group, self._snapshot.members[member_id])
        if member is None:
            return
        valid = group.valid_part(member, target, self._topics)
        self.is_trimmed |= valid != target
        if valid != group.targets.get(member.member_id):
            draft.set_target(member.member_id, valid)


def _intersection(former: Target, target: Target) -> Target:
    return {
        source: common
        for source, indexes in former.items()
        if (common := sorted(set(indexes).intersection(target.get(source, ()))))
    }


def _successor(group: ModernGroup[Any], former: ModernMember) -> ModernMember | None:
    """Return the current state of a member, or of the static member that has replaced it."""
    member = group.members.get(former.member_id)
    if member is None and former.instance_id is not None:
        return group.static_member(former.instance_id)
    return member

"""A target assignment that is computed and recorded in steps, while its group keeps changing.

As with Kafka's offloaded assignors (KIP-1263), the result belongs to the epoch in which the work
started. Later changes do not restart the work, so they cannot starve the group. Instead, whatever
they have made stale is left out.
"""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING, Any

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


class PendingAssignment:
    """Runs `assign` on a snapshot of `group`, and records the targets that it returns."""

    __slots__ = ("_snapshot", "_topics", "_unwritten", "_work", "is_trimmed", "writing_since_ms")

    def __init__(
        self,
        group: ModernGroup[Any],
        topics: TopicsView,
        assign: Callable[[Any], Computation[Mapping[str, Target]]],
    ) -> None:
        self._snapshot = group.copy()
        self._topics = topics
        self._work = self._compute(assign(self._snapshot))
        self._unwritten: deque[tuple[str, Target]] = deque()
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
        self._unwritten.extend(targets.items())

    def advance(self, draft: GroupDraft[Any], now: CurrentTime, effort: int) -> bool:
        """Spend about `effort` on the assignment, and return whether it is completely recorded."""
        for spent in self._work:
            effort -= spent
            if effort <= 0:
                return False
        if self.writing_since_ms is None:
            self.writing_since_ms = now.monotonic_ms
        while self._unwritten:
            if effort <= 0:
                return False
            effort -= self._write(draft, *self._unwritten.popleft())
        draft.set_target_epoch(self.epoch, now.wall_ms)
        return True

    def _write(self, draft: GroupDraft[Any], member_id: str, target: Target) -> int:
        """Record the part of a member's target that is not stale, and return the effort."""
        group = draft.group
        member = _successor(group, self._snapshot.members[member_id])
        if member is None:
            return 1
        valid = group.valid_part(member, target, self._topics)
        self.is_trimmed |= valid != target
        effort = len(group.subscribed_topics(member)) // 4 + sum(map(len, target.values()))
        if valid == group.targets.get(member.member_id):
            return effort + len(target)
        draft.set_target(member.member_id, valid)
        return effort + _RECORD_EFFORT + _SOURCE_EFFORT * len(target)


def _successor(group: ModernGroup[Any], former: ModernMember) -> ModernMember | None:
    """Return the current state of a member, or of the static member that has replaced it."""
    member = group.members.get(former.member_id)
    if member is None and former.instance_id is not None:
        return group.static_member(former.instance_id)
    return member

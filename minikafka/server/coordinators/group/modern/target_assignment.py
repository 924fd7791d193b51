"""Computes and records the target assignment of a consumer, share or streams group (ADR 37).

A heartbeat starts the work on a snapshot of the group, and finishes it if the group is small.
Otherwise a timer continues it in short steps, while the members go on with the previous assignment.
As with Kafka's offloaded assignors (KIP-1263), the result belongs to the epoch of the snapshot.
Later changes do not restart the work, so they cannot starve the group. Instead, whatever they have
made stale is left out, and the next assignment follows.
"""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING, Any, TypeAlias

from minikafka.server.coordinators.group.modern.group import NOT_CHECKED
from minikafka.server.coordinators.group.modern.group_draft import GroupDraft
from minikafka.server.coordinators.group.modern.membership import begin_epoch
from minikafka.server.coordinators.group.state import ASSIGNMENT

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from minikafka.server.coordinators.decision import CurrentTime, Decision
    from minikafka.server.coordinators.group.assignors.model import Computation
    from minikafka.server.coordinators.group.modern.group import ModernGroup
    from minikafka.server.coordinators.group.modern.member import ModernMember, Target
    from minikafka.server.coordinators.group.state import GroupsState

Assignor: TypeAlias = "Callable[[GroupsState, Any], Computation[Mapping[str, Target]]]"
"""Computes the target of each member of a group. The group does not change during a pause, but the
rest of the state does.
"""

HEARTBEAT_EFFORT = 20_000
"""The effort (see `Computation`) that a heartbeat spends on an assignment before it responds. The
limit is not a time, so that a busy machine never delays the assignment of a small group.
"""
STEP_EFFORT = 5_000
"""The effort of each later step."""
STEP_INTERVAL_MS = 1
_RECORD_EFFORT = 50
_SOURCE_EFFORT = 10
"""The effort to encode and replay the entry of one topic or subtopology in a target record."""


class PendingAssignment:
    """A target assignment that is being computed or recorded."""

    __slots__ = ("_is_trimmed", "_snapshot", "_unwritten", "_work", "writing_since_ms")

    def __init__(self, state: GroupsState, group: ModernGroup[Any], assignor: Assignor) -> None:
        self._snapshot = group.copy()
        self._work = self._compute(state, assignor)
        self._unwritten: deque[tuple[str, Target]] = deque()
        self._is_trimmed = False
        self.writing_since_ms: int | None = None
        """The time at which the computation ended, or None if it is still running."""

    @property
    def epoch(self) -> int:
        """The group epoch that the assignment is for."""
        return self._snapshot.epoch

    def _compute(self, state: GroupsState, assignor: Assignor) -> Computation[None]:
        targets = yield from assignor(state, self._snapshot)
        self._unwritten.extend(targets.items())

    def advance(
        self, state: GroupsState, draft: GroupDraft[Any], now: CurrentTime, effort: int
    ) -> bool:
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
            effort -= self._write(state, draft, *self._unwritten.popleft())
        draft.set_target_epoch(self.epoch, now.wall_ms)
        if self._is_trimmed and draft.group.epoch == self.epoch:
            # Not every change starts an epoch at once, but the omitted partitions need an owner.
            begin_epoch(state, draft)
        return True

    def _write(
        self, state: GroupsState, draft: GroupDraft[Any], member_id: str, target: Target
    ) -> int:
        """Record the part of a member's target that is not stale, and return the effort."""
        group = draft.group
        member = _successor(group, self._snapshot.members[member_id])
        if member is None:
            return 1
        valid = group.valid_part(member, target, state.topics)
        self._is_trimmed |= valid != target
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


def is_due(state: GroupsState, group: ModernGroup[Any], now: CurrentTime) -> bool:
    """Return whether the group needs a new target assignment now.

    That is the case if the group epoch has advanced, no assignment is in progress, and the
    configured minimum interval since the last assignment has passed.
    """
    if group.epoch <= group.assignment_epoch or is_in_progress(state, group.group_id):
        return False
    interval_ms = state.configs.number(group.group_id, group.kind.assignment_interval_key)
    # The elapsed time is negative if the wall clock was set back.
    return not 0 <= now.wall_ms - group.assignment_wall_ms < interval_ms


def is_in_progress(state: GroupsState, group_id: str) -> bool:
    return state.timer.due((ASSIGNMENT, group_id)) is not None


def start(state: GroupsState, draft: GroupDraft[Any], assignor: Assignor, now: CurrentTime) -> None:
    """Start the target assignment of the current group epoch, and finish it if that is quick."""
    pending = PendingAssignment(state, draft.group, assignor)
    if not pending.advance(state, draft, now, HEARTBEAT_EFFORT):
        _pause(state, draft.group.group_id, pending, now)


def resume(state: GroupsState, group_id: str, decision: Decision, now: CurrentTime) -> None:
    """Run the next step of a group's paused assignment."""
    pending, group = state.assignments.pop(group_id, None), state.modern_groups.get(group_id)
    # A group that has become empty meanwhile already has a newer assignment epoch.
    if pending is None or group is None or group.assignment_epoch >= pending.epoch:
        return
    if not pending.advance(state, GroupDraft(group, decision), now, STEP_EFFORT):
        _pause(state, group_id, pending, now)
        return
    # A share group may have got partitions that the snapshot lacked.
    group.checked_version = NOT_CHECKED
    # Members cannot move while targets are being recorded, so they now get as much time to do so.
    if writing_ms := now.monotonic_ms - (pending.writing_since_ms or now.monotonic_ms):
        state.timer.schedule((ASSIGNMENT, group_id), now.monotonic_ms + writing_ms)


def _pause(state: GroupsState, group_id: str, pending: PendingAssignment, now: CurrentTime) -> None:
    state.assignments[group_id] = pending
    state.timer.schedule((ASSIGNMENT, group_id), now.monotonic_ms + STEP_INTERVAL_MS)


def on_refused(state: GroupsState, group: ModernGroup[Any], key: object) -> None:
    """Abandon a group's paused assignment if it depends on a record that the log has rejected.

    That is the record of one of its targets, or of the epoch in which it started.
    """
    pending = state.assignments.get(group.group_id)
    if pending is not None and (
        type(key) is group.kind.records.target_key or group.epoch < pending.epoch
    ):
        del state.assignments[group.group_id]

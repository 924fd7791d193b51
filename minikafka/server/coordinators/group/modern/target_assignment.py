"""Computes and records the target assignment of a consumer, share or streams group.

A heartbeat starts the work on a snapshot of the group, and finishes it if the group is small.
Otherwise a timer continues it in short steps, while the members follow the previous assignment.

See docs/design/coordinators.md#large-assignments.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Any

from minikafka.server.coordinators.group.modern.group import NOT_CHECKED
from minikafka.server.coordinators.group.modern.group_draft import GroupDraft
from minikafka.server.coordinators.group.modern.membership import begin_epoch
from minikafka.server.coordinators.group.modern.pending_assignment import PendingAssignment
from minikafka.server.coordinators.group.state import ASSIGNMENT

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from minikafka.server.coordinators.decision import CurrentTime, Decision
    from minikafka.server.coordinators.group.assignors.model import Computation
    from minikafka.server.coordinators.group.modern.group import ModernGroup
    from minikafka.server.coordinators.group.modern.member import Target
    from minikafka.server.coordinators.group.state import GroupsState

type Assignor = Callable[[GroupsState, Any], Computation[Mapping[str, Target]]]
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
    pending = PendingAssignment(draft.group, state.topics, partial(assignor, state))
    if not pending.advance(draft, now, HEARTBEAT_EFFORT):
        _pause(state, draft.group.group_id, pending, now)


def resume(state: GroupsState, group_id: str, decision: Decision, now: CurrentTime) -> None:
    """Run the next step of a group's paused assignment."""
    pending, group = state.assignments.pop(group_id, None), state.modern_groups.get(group_id)
    # A group that has become empty meanwhile already has a newer assignment epoch.
    if pending is None or group is None or group.assignment_epoch >= pending.epoch:
        return
    draft = GroupDraft(group, decision)
    if not pending.advance(draft, now, STEP_EFFORT):
        _pause(state, group_id, pending, now)
        return
    if pending.is_trimmed and group.epoch == pending.epoch:
        # Not every change starts an epoch at once, but the omitted partitions need an owner.
        begin_epoch(state, draft)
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

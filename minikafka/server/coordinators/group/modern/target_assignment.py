"""Decides when a consumer, share or streams group needs a new target assignment, and records it."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Mapping

    from minikafka.server.coordinators.decision import CurrentTime
    from minikafka.server.coordinators.group.modern.group import ModernGroup
    from minikafka.server.coordinators.group.modern.group_draft import GroupDraft
    from minikafka.server.coordinators.group.modern.member import Target
    from minikafka.server.coordinators.group.state import GroupsState


def is_due(state: GroupsState, group: ModernGroup[Any], now: CurrentTime) -> bool:
    """Return whether the group needs a new target assignment now.

    That is the case if the group epoch has advanced and the configured minimum interval since the
    last assignment has passed.
    """
    if group.epoch <= group.assignment_epoch:
        return False
    interval_ms = state.configs.number(group.group_id, group.kind.assignment_interval_key)
    # The elapsed time is negative if the wall clock was set back.
    return not 0 <= now.wall_ms - group.assignment_wall_ms < interval_ms


def write(draft: GroupDraft[Any], targets: Mapping[str, Target], now: CurrentTime) -> None:
    """Record `targets`, keyed by member id, as the target assignment of the current group epoch."""
    group = draft.group
    for member_id, target in targets.items():
        if target != group.targets.get(member_id):
            draft.set_target(member_id, target)
    draft.set_target_epoch(group.epoch, now.wall_ms)

"""Static members of consumer and streams groups, which keep their assignment over a restart.

A static member has an instance id (KIP-345). It leaves with member epoch -2 and keeps its
partitions or tasks. If a member with the same instance id joins before the session expires, it
takes them over without a rebalance.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.server.coordinators.group.modern.member import (
    LEAVE_GROUP_STATIC_EPOCH,
    CurrentAssignment,
)

if TYPE_CHECKING:
    from minikafka.server.coordinators.group.modern.group_draft import GroupDraft
    from minikafka.server.coordinators.group.modern.member import ModernMember


def take_over(draft: GroupDraft[Any], member_id: str, instance_id: str | None) -> None:
    """Let a joining member replace the previous member with its instance id, if there is one.

    Raises UNRELEASED_INSTANCE_ID if that member has not left. Classic members cannot leave
    temporarily, so they are always replaced.
    """
    owner = None if instance_id is None else draft.group.static_member(instance_id)
    if owner is None or owner.member_id == member_id:
        return
    if not owner.has_left_temporarily and not owner.is_classic:
        raise KafkaError(
            ErrorCode.UNRELEASED_INSTANCE_ID,
            f"Static member {member_id} with instance id {instance_id} cannot join the group "
            f"because the instance id is owned by {owner.member_id} member.",
        )
    replace(draft, owner, member_id)


def replace(draft: GroupDraft[Any], old: ModernMember, member_id: str) -> None:
    """Transfer a static member's metadata and assignment to its new member id."""
    target = draft.group.targets.get(old.member_id, {})
    draft.remove_member(old.member_id)
    draft.set_metadata(member_id, old.metadata)
    draft.set_target(member_id, target)
    draft.set_assignment(
        member_id, CurrentAssignment(epoch=0, partitions=old.assignment.partitions_at_epoch_zero())
    )


def leave_temporarily(draft: GroupDraft[Any], member: ModernMember) -> None:
    """Reserve a static member's assignment for its successor, and release what it was revoking."""
    if not member.has_left_temporarily:
        current = member.assignment
        away = CurrentAssignment(
            LEAVE_GROUP_STATIC_EPOCH, current.epoch, partitions=current.partitions_at_epoch_zero()
        )
        draft.set_assignment(member.member_id, away)

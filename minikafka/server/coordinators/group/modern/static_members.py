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
    """Let a joining static member replace the existing member that has the same instance id, if
    there is one.

    Raises UNRELEASED_INSTANCE_ID if the existing member has not left the group. A member that uses
    the classic protocol cannot leave temporarily, so it is always replaced.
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
    """Mark a static member as having left temporarily.

    Its assignment stays reserved for the next member with the same instance id. Partitions or tasks
    that it was revoking are released.
    """
    if not member.has_left_temporarily:
        current = member.assignment
        away = CurrentAssignment(
            LEAVE_GROUP_STATIC_EPOCH, current.epoch, partitions=current.partitions_at_epoch_zero()
        )
        draft.set_assignment(member.member_id, away)

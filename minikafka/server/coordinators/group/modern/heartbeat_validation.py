"""Heartbeat validation that consumer, share and streams groups have in common."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from minikafka.protocol.errors import ErrorCode, KafkaError

if TYPE_CHECKING:
    from minikafka.server.coordinators.group.modern.group import ModernGroup
    from minikafka.server.coordinators.group.modern.member import ModernMember
    from minikafka.server.coordinators.group.modern.reconciliation import Owned

JOIN_EPOCH = 0
LEAVE_EPOCH = -1


def require(condition: bool, reason: str) -> None:
    """Raise INVALID_REQUEST with the message `reason` if `condition` is false."""
    if not condition:
        raise KafkaError(ErrorCode.INVALID_REQUEST, reason)


def check_names(group_id: str, member_id: str | None, rack_id: str | None) -> None:
    """Raise INVALID_REQUEST if the group id, member id or rack id of a heartbeat is empty or blank.
    The member id and rack id may be None.
    """
    require(bool(group_id.strip()), "GroupId can't be empty.")
    require(member_id is None or bool(member_id.strip()), "MemberId can't be empty.")
    require(rack_id is None or bool(rack_id.strip()), "RackId can't be empty.")


def check_epoch(group: ModernGroup[Any], member: ModernMember, received: int, owned: Owned) -> None:
    """Raise FENCED_MEMBER_EPOCH unless the epoch in a heartbeat is the member's current epoch.

    The member may have missed the response that announced its current epoch. Its previous epoch is
    therefore accepted too, if the heartbeat lists the member's partitions and all of them are still
    assigned to it.
    """
    assignment = member.assignment
    current = assignment.epoch
    if received == current:
        return
    is_previous = received < current and received == assignment.previous_epoch
    if is_previous and owned is not None and assignment.covers(owned):
        return
    compared = "greater" if received > current else "smaller"
    raise KafkaError(
        ErrorCode.FENCED_MEMBER_EPOCH,
        f"The {group.kind.name} group member has a {compared} member epoch ({received}) than the "
        f"one known by the group coordinator ({current}). The member must abandon all its "
        "partitions and rejoin.",
    )

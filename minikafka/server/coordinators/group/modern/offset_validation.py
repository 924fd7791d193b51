"""Validates the member id and epoch when a consumer or streams group commits or fetches offsets."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from minikafka.protocol.errors import ErrorCode, KafkaError

if TYPE_CHECKING:
    from collections.abc import Iterable
    from uuid import UUID

    from minikafka.server.coordinators.group.modern.group import ModernGroup
    from minikafka.server.coordinators.group.modern.member import ModernMember, Source


def require_offsets(group: ModernGroup[Any]) -> None:
    """Raise GROUP_ID_NOT_FOUND if `group` is a share group, because share groups have no committed
    offsets.
    """
    if not group.kind.commits_offsets:
        raise KafkaError(ErrorCode.GROUP_ID_NOT_FOUND)


def check_commit(
    group: ModernGroup[Any], member_id: str, epoch: int, partitions: Iterable[tuple[str, UUID, int]]
) -> None:
    """Check that a client may commit offsets for the given (topic, topic id, index) partitions.

    With its current epoch, a member may commit any partition. With an older epoch, it may commit
    only partitions that it has owned since that epoch. Admin clients may commit while the group is
    empty. Raises UNKNOWN_MEMBER_ID or STALE_MEMBER_EPOCH (ILLEGAL_GENERATION for classic members).
    """
    if epoch < 0 and not group.members:
        return
    member = group.members.get(member_id)
    if member is None:
        raise KafkaError(ErrorCode.UNKNOWN_MEMBER_ID)
    current = member.assignment
    if epoch == current.epoch:
        return
    if epoch > current.epoch or not all(
        _assigned_at(member, group.source_of(topic, topic_id), index) <= epoch
        for topic, topic_id, index in partitions
    ):
        raise _stale(member)


_NEVER = 1 << 31  # Greater than any epoch.


def _assigned_at(member: ModernMember, source: Source, index: int) -> int:
    """Return the member epoch at which a partition was assigned to the member.

    Return `_NEVER` if the member does not own the partition. A partition that is being revoked
    still counts as owned, because members commit during revocation.
    """
    held = member.assignment.partitions, member.assignment.revoking
    return min(each.get(source, {}).get(index, _NEVER) for each in held)


def _stale(member: ModernMember) -> KafkaError:
    is_classic = member.is_classic
    return KafkaError(ErrorCode.ILLEGAL_GENERATION if is_classic else ErrorCode.STALE_MEMBER_EPOCH)


def check_fetch(group: ModernGroup[Any], member_id: str | None, epoch: int) -> None:
    """Check that a member fetches offsets with its current epoch.

    Requests from admin clients have no member id and are always allowed. Raises UNKNOWN_MEMBER_ID
    or STALE_MEMBER_EPOCH (ILLEGAL_GENERATION for classic members).
    """
    if (member_id is None and epoch < 0) or not group.kind.commits_offsets:
        return
    member = group.members.get(member_id or "")
    if member is None:
        raise KafkaError(ErrorCode.UNKNOWN_MEMBER_ID)
    if member.assignment.epoch != epoch:
        raise _stale(member)

"""Checks who commits and fetches the offsets of a modern group: member id and epoch."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from minikafka.protocol.errors import ErrorCode, KafkaError

if TYPE_CHECKING:
    from collections.abc import Iterable
    from uuid import UUID

    from minikafka.server.coordinators.group.modern.group import ModernGroup
    from minikafka.server.coordinators.group.modern.member import ModernMember, Source


def require_offsets(group: ModernGroup[Any]) -> None:
    """Raises KafkaError 69 for a share group, whose progress the share coordinator keeps."""
    if not group.kind.commits_offsets:
        raise KafkaError(ErrorCode.GROUP_ID_NOT_FOUND)


def check_commit(
    group: ModernGroup[Any], member_id: str, epoch: int, partitions: Iterable[tuple[str, UUID, int]]
) -> None:
    """A member may commit what it likes in its present epoch, and in an older one what it has had
    since then; administrators may while there are no members.

    `partitions` are (topic, topic id, index). Raises KafkaError 22 or 113 (for classic members the
    one, for others the other), 25.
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


_NEVER = 1 << 31  # above all epochs


def _assigned_at(member: ModernMember, source: Source, index: int) -> int:
    """A partition that is being revoked is still the member's: that is when it commits."""
    held = member.assignment.partitions, member.assignment.revoking
    return min(each.get(source, {}).get(index, _NEVER) for each in held)


def _stale(member: ModernMember) -> KafkaError:
    is_classic = member.is_classic
    return KafkaError(ErrorCode.ILLEGAL_GENERATION if is_classic else ErrorCode.STALE_MEMBER_EPOCH)


def check_fetch(group: ModernGroup[Any], member_id: str | None, epoch: int) -> None:
    """Members have to be up to date; who names no member is an administrator.

    Raises KafkaError 22, 25, 113.
    """
    if (member_id is None and epoch < 0) or not group.kind.commits_offsets:
        return
    member = group.members.get(member_id or "")
    if member is None:
        raise KafkaError(ErrorCode.UNKNOWN_MEMBER_ID)
    if member.assignment.epoch != epoch:
        raise _stale(member)

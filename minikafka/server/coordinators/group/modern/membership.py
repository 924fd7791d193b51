"""Membership changes in consumer, share and streams groups, and the resulting assignments.

A change of subscriptions or topics starts a new group epoch. Once a new target assignment is due,
the next heartbeat from any member starts to compute it. Each member then moves towards its target
with its own heartbeats.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Any

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.server.coordinators.group.modern.member import MemberState
from minikafka.server.coordinators.group.modern.reconciliation import drop_topics, reconcile
from minikafka.server.coordinators.group.state import REBALANCE

if TYPE_CHECKING:
    from collections.abc import Collection

    from minikafka.server.coordinators.decision import CurrentTime
    from minikafka.server.coordinators.group.modern.group import ModernGroup
    from minikafka.server.coordinators.group.modern.group_draft import GroupDraft
    from minikafka.server.coordinators.group.modern.member import (
        CurrentAssignment,
        ModernMember,
        Target,
    )
    from minikafka.server.coordinators.group.modern.reconciliation import Owned
    from minikafka.server.coordinators.group.state import GroupsState


def require_capacity(
    state: GroupsState, group: ModernGroup[Any], member_id: str, instance_id: str | None = None
) -> None:
    """Raise GROUP_MAX_SIZE_REACHED if the member is new and the group is full.

    A returning static member replaces its previous instance, so it does not count as new.
    """
    if member_id in group.members or instance_id in group.static_members:
        return
    max_size = state.settings.value(group.kind.max_size_key)
    if len(group.members) >= max_size:
        raise KafkaError(
            ErrorCode.GROUP_MAX_SIZE_REACHED,
            f"The {group.kind.name} group has reached its maximum capacity of {max_size} members.",
        )


def begin_epoch(state: GroupsState, draft: GroupDraft[Any]) -> None:
    """Start a new group epoch, which makes the target assignment outdated."""
    draft.set_epoch(draft.group.epoch + 1, draft.group.hash_topics(state.topics))


def have_topics_changed(state: GroupsState, group: ModernGroup[Any]) -> bool:
    """Return whether the metadata of a group's topics has changed since the current group epoch
    began.
    """
    if group.checked_version == state.topics.version:
        return False
    if group.hash_topics(state.topics) != group.metadata_hash:
        return True
    group.checked_version = state.topics.version
    return False


def target_of(group: ModernGroup[Any], member: ModernMember) -> Target:
    """Return the partitions that a member should move towards now.

    A large target assignment is recorded in several steps, and a failover can interrupt them. Until
    it is complete, members keep what they have. Otherwise a partition could change its owner within
    one epoch.
    """
    if group.has_newer_targets and group.epoch > group.assignment_epoch:
        return {source: list(held) for source, held in member.assignment.partitions.items()}
    return group.targets.get(member.member_id, {})


def next_assignment(
    group: ModernGroup[Any], member: ModernMember, target: Target, owned: Owned
) -> CurrentAssignment:
    """Return a group member's assignment after one reconciliation step towards `target`."""
    is_free = partial(group.is_free_for, member)
    return reconcile(member.assignment, target, group.assignment_epoch, owned, is_free)


def next_assignment_of_subscriber(
    state: GroupsState,
    group: ModernGroup[Any],
    member: ModernMember,
    owned: Owned,
    *,
    resubscribes: bool,
) -> CurrentAssignment:
    """Return the assignment of a consumer or share group member after one reconciliation step
    towards its target assignment.

    The target assignment may be older than the member's subscription, so topics that the member no
    longer subscribes to are ignored.
    """
    if not resubscribes and member.has_reached(group.assignment_epoch):
        return member.assignment  # This is the common case.
    target = target_of(group, member)
    if resubscribes or group.epoch > group.assignment_epoch:
        target = group.valid_part(member, target, state.topics)
    reached = next_assignment(group, member, target, owned)
    if not resubscribes:
        return reached
    subscribed = set(state.topics.ids(group.subscribed_topics(member)).values())
    return drop_topics(reached, subscribed, owned)


def set_assignment(
    state: GroupsState,
    draft: GroupDraft[Any],
    member: ModernMember,
    assignment: CurrentAssignment,
    now: CurrentTime,
) -> None:
    """Record a group member's assignment if it has changed.

    If the new assignment requires the member to revoke partitions, also start the member's
    rebalance timeout.
    """
    if assignment is member.assignment or assignment == member.assignment:
        return
    draft.set_assignment(member.member_id, assignment)
    if assignment.state is MemberState.UNREVOKED_PARTITIONS:
        schedule_rebalance_timeout(state, draft.group.group_id, member, now.monotonic_ms)


def schedule_rebalance_timeout(
    state: GroupsState, group_id: str, member: ModernMember, now_ms: int
) -> None:
    """Start a group member's rebalance timeout. The member is removed if it does not revoke its
    partitions or rejoin in time.
    """
    due_ms = now_ms + member.metadata.rebalance_timeout_ms
    state.timer.schedule((REBALANCE, group_id, member.member_id), due_ms)


def remove_members(state: GroupsState, draft: GroupDraft[Any], member_ids: Collection[str]) -> None:
    """Remove members from the group and start a new group epoch."""
    for member_id in member_ids:
        draft.remove_member(member_id)
    begin_epoch_after_removal(state, draft)


def begin_epoch_after_removal(state: GroupsState, draft: GroupDraft[Any]) -> None:
    """Start a new group epoch. If the group is now empty, its target assignment is complete."""
    begin_epoch(state, draft)
    if not draft.group.members:
        # With a timestamp of 0, the next member does not wait for the assignment interval.
        draft.set_target_epoch(draft.group.epoch, 0)

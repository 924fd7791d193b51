"""Members of a consumer group join, change and leave; group epochs and assignments that follow.

A change of subscriptions or topics begins a group epoch. When a target assignment for it is due,
the next heartbeat makes it, whichever member sends it. Each member takes its next step towards the
target with its own heartbeat.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.coordinators.group.consumer import records, target_assignment
from minikafka.coordinators.group.consumer.group_draft import GroupDraft
from minikafka.coordinators.group.consumer.member import CurrentAssignment, MemberState
from minikafka.coordinators.group.consumer.reconciliation import drop_topics, reconcile
from minikafka.coordinators.group.consumer.topic_patterns import search_if_due
from minikafka.coordinators.group.state import REBALANCE
from minikafka.protocol.errors import ErrorCode, KafkaError

if TYPE_CHECKING:
    from collections.abc import Collection
    from uuid import UUID

    from minikafka.coordinators.decision import CurrentTime
    from minikafka.coordinators.group.consumer.group import ConsumerGroup
    from minikafka.coordinators.group.consumer.member import ConsumerMember
    from minikafka.coordinators.group.consumer.reconciliation import Owned
    from minikafka.coordinators.group.state import GroupsState
    from minikafka.protocol.records.group.consumer_group_member_metadata_value import (
        ConsumerGroupMemberMetadataValue,
    )
    from minikafka.security.authorizer.caller import Caller


def require_room(
    state: GroupsState, group: ConsumerGroup, member_id: str, instance_id: str | None
) -> None:
    """Raises KafkaError 81 when `group.consumer.max.size` has no place for one more.

    A static member that is back takes its own place. (Kafka 4.3 refuses it: KAFKA-20601.)
    """
    max_size = state.settings.group_consumer_max_size
    is_inside = member_id in group.members or instance_id in group.static_members
    if not is_inside and len(group.members) >= max_size:
        raise KafkaError(
            ErrorCode.GROUP_MAX_SIZE_REACHED,
            f"The consumer group has reached its maximum capacity of {max_size} members.",
        )


def update_member(
    state: GroupsState,
    draft: GroupDraft,
    member_id: str,
    metadata: ConsumerGroupMemberMetadataValue,
    owned: Owned,
    caller: Caller,
    now: CurrentTime,
) -> ConsumerMember:
    """A member says what it subscribes to and what it owns; what it has from now on."""
    resubscribes = _set_metadata(draft, member_id, metadata)
    search_if_due(state, draft.group, metadata.subscribed_topic_regex, caller, now)
    begin_epoch_if_changed(state, draft, resubscribes=resubscribes)
    if target_assignment.is_due(state, draft.group, now):
        offered = state.settings.group_consumer_assignors
        assignor = target_assignment.preferred_assignor(draft.group, offered)
        target_assignment.assign(draft, state.topics, assignor, now)
    return _take_next_step(state, draft, member_id, owned, now, resubscribes=resubscribes)


def _set_metadata(
    draft: GroupDraft, member_id: str, metadata: ConsumerGroupMemberMetadataValue
) -> bool:
    """Whether the member asks for other topics than before. With a new pattern only its list of
    names can tell, until the pattern's topics have been found."""
    before = draft.group.members.get(member_id)
    if before is not None and (before.metadata is metadata or before.metadata == metadata):
        return False
    topics = frozenset() if before is None else draft.group.subscribed_topics(before)
    draft.write(records.member_metadata(draft.group.group_id, member_id, metadata))
    pattern = metadata.subscribed_topic_regex
    if pattern and pattern not in draft.group.patterns:
        names = [] if before is None else before.metadata.subscribed_topic_names
        return metadata.subscribed_topic_names != names
    return draft.group.subscribed_topics(draft.group.members[member_id]) != topics


def begin_epoch_if_changed(state: GroupsState, draft: GroupDraft, *, resubscribes: bool) -> None:
    """Begin a group epoch when somebody subscribes anew, or when topics have changed."""
    group, version = draft.group, state.topics.version
    if not resubscribes and state.checked_topics.get(group.group_id) == version:
        return
    metadata_hash = state.topics.metadata_hash(group.all_subscribed_topics())
    if resubscribes or metadata_hash != group.metadata_hash:
        draft.write(records.group_epoch(group.group_id, group.epoch + 1, metadata_hash))
    else:
        state.checked_topics[group.group_id] = version


def _take_next_step(
    state: GroupsState,
    draft: GroupDraft,
    member_id: str,
    owned: Owned,
    now: CurrentTime,
    *,
    resubscribes: bool,
) -> ConsumerMember:
    group = draft.group
    member = group.members[member_id]
    current, target = member.assignment, group.targets.get(member_id, {})
    subscribed: Collection[UUID] = ()
    if resubscribes or group.epoch > group.assignment_epoch:
        # An outdated target may have topics that the member does not read any more.
        subscribed = set(state.topics.ids(group.subscribed_topics(member)).values())
        target = {topic_id: each for topic_id, each in target.items() if topic_id in subscribed}

    def is_free(topic_id: UUID, index: int) -> bool:
        return group.owners.get((topic_id, index), member_id) == member_id

    reached = reconcile(current, target, group.assignment_epoch, owned, is_free)
    if resubscribes:
        reached = drop_topics(reached, subscribed, owned)
    if reached != member.assignment:
        set_assignment(state, draft, member, reached, now)
    return draft.group.members[member_id]


def set_assignment(
    state: GroupsState,
    draft: GroupDraft,
    member: ConsumerMember,
    assignment: CurrentAssignment,
    now: CurrentTime,
) -> None:
    """Give a member these partitions; what it must give up it must do in its rebalance timeout."""
    group_id = draft.group.group_id
    draft.write(records.current_assignment(group_id, member.member_id, assignment))
    if assignment.state is MemberState.UNREVOKED_PARTITIONS:
        schedule_rebalance_timeout(state, group_id, member, now.monotonic_ms)


def schedule_rebalance_timeout(
    state: GroupsState, group_id: str, member: ConsumerMember, now_ms: int
) -> None:
    """The member has to do its part in this time, or it is taken out."""
    due_ms = now_ms + member.metadata.rebalance_timeout_ms
    state.timer.schedule((REBALANCE, group_id, member.member_id), due_ms)


def replace_static_member(draft: GroupDraft, old: ConsumerMember, member_id: str) -> None:
    """A static member is back under a new member id, and has what it had."""
    group_id = draft.group.group_id
    target = draft.group.targets.get(old.member_id, {})
    for tombstone in records.member_tombstones(group_id, old.member_id):
        draft.write(tombstone)
    draft.write(records.member_metadata(group_id, member_id, old.metadata))
    draft.write(records.target_assignment(group_id, member_id, target))
    kept = CurrentAssignment(epoch=0, partitions=old.assignment.held_since_start())
    draft.write(records.current_assignment(group_id, member_id, kept))


def remove_members(state: GroupsState, draft: GroupDraft, member_ids: Collection[str]) -> None:
    """Take members out; what they had is free at once, and a group epoch begins."""
    group_id = draft.group.group_id
    for member_id in member_ids:
        for tombstone in records.member_tombstones(group_id, member_id):
            draft.write(tombstone)
    remove_unused_patterns(draft)
    metadata_hash = state.topics.metadata_hash(draft.group.all_subscribed_topics())
    draft.write(records.group_epoch(group_id, draft.group.epoch + 1, metadata_hash))


def remove_unused_patterns(draft: GroupDraft) -> None:
    """Forget what patterns stand for that no member subscribes by."""
    group = draft.group
    if group.patterns:
        for pattern in group.patterns.keys() - group.used_patterns():
            draft.write(records.regular_expression_tombstone(group.group_id, pattern))

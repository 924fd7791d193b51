"""What only members of consumer groups do: subscribe by patterns, come back under a new id."""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.server.coordinators.group.consumer import assignment
from minikafka.server.coordinators.group.consumer.topic_patterns import forget_unused, search_if_due
from minikafka.server.coordinators.group.modern import membership, target_assignment
from minikafka.server.coordinators.group.modern.member import CurrentAssignment

if TYPE_CHECKING:
    from collections.abc import Collection

    from minikafka.protocol.records.group.consumer_group_member_metadata_value import (
        ConsumerGroupMemberMetadataValue,
    )
    from minikafka.server.coordinators.decision import CurrentTime
    from minikafka.server.coordinators.group.consumer.group import ConsumerGroup
    from minikafka.server.coordinators.group.consumer.member import ConsumerMember
    from minikafka.server.coordinators.group.modern.group_draft import GroupDraft
    from minikafka.server.coordinators.group.modern.reconciliation import Owned
    from minikafka.server.coordinators.group.state import GroupsState
    from minikafka.server.security.authorizer.caller import Caller


def require_room(
    state: GroupsState, group: ConsumerGroup, member_id: str, instance_id: str | None
) -> None:
    """Raises KafkaError 81 when `group.consumer.max.size` has no place for one more.

    A static member that is back takes its own place. (Kafka 4.3 refuses it: KAFKA-20601.)
    """
    if instance_id not in group.static_members:
        membership.require_room(state, group, member_id)


def update_member(
    state: GroupsState,
    draft: GroupDraft[ConsumerGroup],
    member_id: str,
    metadata: ConsumerGroupMemberMetadataValue,
    owned: Owned,
    caller: Caller,
    now: CurrentTime,
) -> ConsumerMember:
    """A member says what it subscribes to and what it owns; what it has from now on."""
    resubscribes = _set_metadata(draft, member_id, metadata)
    search_if_due(state, draft.group, metadata.subscribed_topic_regex, caller, now)
    if resubscribes or membership.have_topics_changed(state, draft.group):
        membership.begin_epoch(state, draft)
    if target_assignment.is_due(state, draft.group, now):
        offered = state.settings.group_consumer_assignors
        assignor = assignment.preferred_assignor(draft.group, offered)
        assignment.assign(draft, state.topics, assignor, now)
    member = draft.group.members[member_id]
    reached = membership.next_assignment_of_subscriber(
        state, draft.group, member, owned, resubscribes=resubscribes
    )
    membership.set_assignment(state, draft, member, reached, now)
    return draft.group.members[member_id]


def _set_metadata(
    draft: GroupDraft[ConsumerGroup], member_id: str, metadata: ConsumerGroupMemberMetadataValue
) -> bool:
    """Whether the member asks for other topics than before. With a new pattern only its list of
    names can tell, until the pattern's topics have been found."""
    before = draft.group.members.get(member_id)
    if not draft.set_metadata(member_id, metadata):
        return False
    group, pattern = draft.group, metadata.subscribed_topic_regex
    if pattern and pattern not in group.patterns:
        names = [] if before is None else before.metadata.subscribed_topic_names
        return metadata.subscribed_topic_names != names
    topics = frozenset() if before is None else group.subscribed_topics(before)
    return group.subscribed_topics(group.members[member_id]) != topics


def replace_static_member(
    draft: GroupDraft[ConsumerGroup], old: ConsumerMember, member_id: str
) -> None:
    """A static member is back under a new member id, and has what it had."""
    target = draft.group.targets.get(old.member_id, {})
    draft.remove_member(old.member_id)
    draft.set_metadata(member_id, old.metadata)
    draft.set_target(member_id, target)
    draft.set_assignment(
        member_id, CurrentAssignment(epoch=0, partitions=old.assignment.held_since_start())
    )


def remove_members(
    state: GroupsState, draft: GroupDraft[ConsumerGroup], member_ids: Collection[str]
) -> None:
    """Take members out, and the patterns that only they had; a group epoch begins."""
    for member_id in member_ids:
        draft.remove_member(member_id)
    forget_unused(draft)
    membership.begin_epoch(state, draft)

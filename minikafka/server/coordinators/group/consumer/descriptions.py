"""ConsumerGroupDescribe, which reports the current and target assignments of members."""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.protocol.messages.consumer_group_describe import (
    Assignment,
    DescribedGroup,
    Member,
    TopicPartitions,
)
from minikafka.server.coordinators.group.consumer.assignment import preferred_assignor
from minikafka.server.coordinators.group.consumer.group import ConsumerGroup

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping
    from uuid import UUID

    from minikafka.server.coordinators.group.consumer.member import ConsumerMember
    from minikafka.server.coordinators.group.state import GroupsState

CLASSIC_MEMBER, CONSUMER_MEMBER = 0, 1


def describe(state: GroupsState, group_id: str) -> tuple[DescribedGroup, Iterator[Member]]:
    """Describe a consumer group, and return its members separately, to be described one at a time.

    Raises GROUP_ID_NOT_FOUND if the group does not exist or is of another type (KIP-1043).
    """
    group = state.require(ConsumerGroup, group_id, missing="Group").copy()
    described = DescribedGroup(
        group_id=group_id,
        group_state=group.state,
        group_epoch=group.epoch,
        assignment_epoch=group.assignment_epoch,
        assignor_name=preferred_assignor(group, state.settings.group_consumer_assignors),
    )
    return described, (_member(state, group, member) for member in group.members.values())


def _member(state: GroupsState, group: ConsumerGroup, member: ConsumerMember) -> Member:
    metadata = member.metadata
    return Member(
        member_id=member.member_id,
        instance_id=member.instance_id,
        rack_id=metadata.rack_id,
        member_epoch=member.assignment.epoch,
        client_id=metadata.client_id,
        client_host=metadata.client_host,
        subscribed_topic_names=metadata.subscribed_topic_names,
        subscribed_topic_regex=metadata.subscribed_topic_regex,
        assignment=_assignment(state, member.assignment.held_by_source()),
        target_assignment=_assignment(state, group.targets.get(member.member_id, {})),
        member_type=CLASSIC_MEMBER if member.is_classic else CONSUMER_MEMBER,
    )


def _assignment(state: GroupsState, partitions: Mapping[UUID, Iterable[int]]) -> Assignment:
    return Assignment(
        topic_partitions=[
            TopicPartitions(topic_id=topic_id, topic_name=name, partitions=indexes)
            for topic_id, name, indexes in state.topics.named(partitions)
        ]
    )

"""ShareGroupDescribe, which reports a share group's members and their assignments."""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.protocol.messages.share_group_describe import (
    Assignment,
    DescribedGroup,
    Member,
    TopicPartitions,
)
from minikafka.server.coordinators.group.assignors import simple
from minikafka.server.coordinators.group.share.group import ShareGroup

if TYPE_CHECKING:
    from collections.abc import Iterator

    from minikafka.server.coordinators.group.modern.member import ModernMember
    from minikafka.server.coordinators.group.state import GroupsState


def describe(state: GroupsState, group_id: str) -> tuple[DescribedGroup, Iterator[Member]]:
    """Describe a share group, and return its members separately, to be described one at a time.

    Raises GROUP_ID_NOT_FOUND if the group does not exist or is of another type.
    """
    group = state.require(ShareGroup, group_id, missing="Group").copy()
    described = DescribedGroup(
        group_id=group_id,
        assignor_name=simple.NAME,
        group_state=group.state,
        group_epoch=group.epoch,
        assignment_epoch=group.assignment_epoch,
    )
    return described, (_member(state, member) for member in group.members.values())


def _member(state: GroupsState, member: ModernMember) -> Member:
    metadata = member.metadata
    assigned = [
        TopicPartitions(topic_id=topic_id, topic_name=name, partitions=indexes)
        for topic_id, name, indexes in state.topics.named(member.assignment.partitions)
    ]
    return Member(
        member_id=member.member_id,
        rack_id=metadata.rack_id,
        member_epoch=member.assignment.epoch,
        client_id=metadata.client_id,
        client_host=metadata.client_host,
        subscribed_topic_names=metadata.subscribed_topic_names,
        assignment=Assignment(topic_partitions=assigned),
    )

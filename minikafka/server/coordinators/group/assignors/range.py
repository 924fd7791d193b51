"""The `range` assignor, which gives each subscriber a contiguous range of a topic's partitions.

The previous assignment is ignored. Topics with the same partition count and subscribers are split
identically, so a member gets the same partition numbers of each and can join them by key.
"""

from collections.abc import Mapping, Sequence
from uuid import UUID

from minikafka.server.coordinators.group.assignors.model import (
    Assignment,
    Computation,
    SubscribedTopic,
    Subscriber,
)

NAME = "range"


def assign(
    subscribers: Sequence[Subscriber], topics: Mapping[UUID, SubscribedTopic]
) -> Computation[Assignment]:
    """Split each topic's partitions into contiguous ranges, one per subscriber.

    Static members come first, sorted by instance id, followed by dynamic members, sorted by member
    id. If the partitions do not divide evenly, the first members get one extra.
    """
    assignment: Assignment = {subscriber.member_id: {} for subscriber in subscribers}
    members_by_topic: dict[UUID, list[str]] = {}
    for subscriber in sorted(subscribers, key=_order):
        for topic_id in subscriber.topic_ids:
            members_by_topic.setdefault(topic_id, []).append(subscriber.member_id)
        yield len(subscriber.topic_ids)
    for topic_id, members in members_by_topic.items():
        if topic_id not in topics:
            continue
        partition_count = topics[topic_id].partition_count
        each, members_with_one_more = divmod(partition_count, len(members))
        start = 0
        for number, member_id in enumerate(members[:partition_count]):
            end = start + each + (number < members_with_one_more)
            assignment[member_id][topic_id] = list(range(start, end))
            start = end
        yield partition_count
    return assignment


def _order(subscriber: Subscriber) -> tuple[bool, str]:
    instance_id = subscriber.instance_id
    return (instance_id is None, subscriber.member_id if instance_id is None else instance_id)

"""Chooses the assignor of a consumer group (KIP-848) and computes the target assignment."""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.server.coordinators.group.assignors import range as range_assignor
from minikafka.server.coordinators.group.assignors import uniform
from minikafka.server.coordinators.group.assignors.model import Subscriber
from minikafka.server.coordinators.group.modern import target_assignment

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from uuid import UUID

    from minikafka.server.coordinators.decision import CurrentTime
    from minikafka.server.coordinators.group.consumer.group import ConsumerGroup
    from minikafka.server.coordinators.group.modern.group_draft import GroupDraft
    from minikafka.server.coordinators.group.subscribed_metadata import TopicsView

ASSIGNORS: dict[str, Callable[..., dict[str, dict[UUID, list[int]]]]] = {
    uniform.NAME: uniform.assign,
    range_assignor.NAME: range_assignor.assign,
}


def preferred_assignor(group: ConsumerGroup, offered: Sequence[str]) -> str:
    """Return the assignor in `offered` that the largest number of members prefer.

    If no member prefers any of them, return the first assignor in `offered`.
    """
    votes = dict.fromkeys(offered, 0)
    for member in group.members.values():
        preferred = member.metadata.server_assignor
        if preferred in votes:
            votes[preferred] += 1
    return max(votes, key=votes.__getitem__)


def assign(
    draft: GroupDraft[ConsumerGroup], topics: TopicsView, assignor: str, now: CurrentTime
) -> None:
    """Run the named assignor on a consumer group, and record the result as the target assignment of
    the current group epoch.
    """
    group = draft.group
    ids = topics.ids(group.all_subscribed_topics())
    subscribers = [
        Subscriber(
            member.member_id,
            member.instance_id,
            member.metadata.rack_id,
            [ids[name] for name in group.subscribed_topics(member) if name in ids],
            group.targets.get(member.member_id, {}),
        )
        for member in group.members.values()
    ]
    with_racks = any(subscriber.rack_id for subscriber in subscribers)
    subscribed = {
        topic_id: topics.subscribed_topic(topic_id, with_racks=with_racks)
        for topic_id in ids.values()
    }
    target_assignment.write(draft, ASSIGNORS[assignor](subscribers, subscribed), now)

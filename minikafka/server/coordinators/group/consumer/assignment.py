"""Chooses the assignor of a consumer group (KIP-848) and computes the target assignment."""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.server.coordinators.group.assignors import range as range_assignor
from minikafka.server.coordinators.group.assignors import uniform
from minikafka.server.coordinators.group.modern.subscribers import subscribers_of

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from minikafka.server.coordinators.group.assignors.model import Assignment, Computation
    from minikafka.server.coordinators.group.consumer.group import ConsumerGroup
    from minikafka.server.coordinators.group.state import GroupsState

ASSIGNORS: dict[str, Callable[..., Computation[Assignment]]] = {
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


def assign(state: GroupsState, group: ConsumerGroup) -> Computation[Assignment]:
    """Run the preferred assignor of a consumer group, and return each member's target."""
    ids = state.topics.ids(group.all_subscribed_topics())
    subscribers = yield from subscribers_of(group, ids)
    with_racks = any(subscriber.rack_id for subscriber in subscribers)
    topics = {}
    for topic_id in ids.values():
        if state.topics.name(topic_id) is not None:  # It may have been deleted during a pause.
            topic = topics[topic_id] = state.topics.subscribed_topic(
                topic_id, with_racks=with_racks
            )
            yield 1 + 2 * len(topic.racks)
    name = preferred_assignor(group, state.settings.group_consumer_assignors)
    return (yield from ASSIGNORS[name](subscribers, topics))

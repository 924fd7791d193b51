"""Builds the assignor's input from the members of a consumer or share group."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from minikafka.server.coordinators.group.assignors.model import Subscriber

if TYPE_CHECKING:
    from collections.abc import Mapping
    from uuid import UUID

    from minikafka.server.coordinators.group.assignors.model import Computation
    from minikafka.server.coordinators.group.modern.group import ModernGroup


def subscribers_of(
    group: ModernGroup[Any], ids: Mapping[str, UUID]
) -> Computation[list[Subscriber]]:
    """Return the group's members with those of their topics whose names are in `ids`."""
    subscribers = []
    # Most members have the same subscription, so they share one set.
    topic_ids: dict[frozenset[str], frozenset[UUID]] = {}
    for member_id, member in group.members.items():
        names = group.subscribed_topics(member)
        if names not in topic_ids:
            topic_ids[names] = frozenset(ids[name] for name in names if name in ids)
        target = group.targets.get(member_id, {})
        rack_id = member.metadata.rack_id
        subscribers.append(
            Subscriber(member_id, member.instance_id, rack_id, topic_ids[names], target)
        )
        yield 1 + len(names)
    return subscribers

"""The default `uniform` assignor, which balances partitions while moving as few as possible.

If all members subscribe to the same topics, their partition counts differ by at most one.
Otherwise, no partition could move to a subscriber that has two fewer partitions than its owner.
When it distributes unassigned partitions, the assignor prefers a member in the rack of a replica.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from heapq import heapify, heapreplace
from typing import TypeAlias
from uuid import UUID

from minikafka.server.coordinators.group.assignors.model import (
    Assignment,
    SubscribedTopic,
    Subscriber,
)

NAME = "uniform"

Partition: TypeAlias = tuple[UUID, int]
Topics: TypeAlias = Mapping[UUID, SubscribedTopic]


def assign(subscribers: Sequence[Subscriber], topics: Topics) -> Assignment:
    """Distribute the partitions of `topics` evenly among the consumer group members that subscribe
    to them. Subscriptions to other topics are ignored.
    """
    members = sorted(subscribers, key=lambda subscriber: subscriber.member_id)
    wanted = [frozenset(topics.keys() & set(member.topic_ids)) for member in members]
    if not members or not any(wanted):
        return {member.member_id: {} for member in members}
    if len(set(wanted)) == 1:
        owned = _assign_homogeneous(members, topics, wanted[0])
    else:
        owned = _HeterogeneousAssignor(members, topics, wanted).assign()
    return {
        member.member_id: _by_topic(partitions)
        for member, partitions in zip(members, owned, strict=True)
    }


def _by_topic(partitions: list[Partition]) -> dict[UUID, list[int]]:
    found: dict[UUID, list[int]] = {}
    for topic_id, index in sorted(partitions):
        found.setdefault(topic_id, []).append(index)
    return found


def _retainable(member: Subscriber, topics: Topics, wanted: frozenset[UUID]) -> Iterator[Partition]:
    """Yield the partitions of a member's previous target assignment that still exist and that it
    still subscribes to, in ascending order.
    """
    for topic_id in sorted(member.assigned.keys() & wanted):
        for index in sorted(member.assigned[topic_id]):
            if index < topics[topic_id].partition_count:
                yield topic_id, index


def _all_partitions(topics: Topics, wanted: frozenset[UUID]) -> Iterator[Partition]:
    for topic_id in sorted(wanted):
        for index in range(topics[topic_id].partition_count):
            yield topic_id, index


# -- identical subscriptions ----------------------------------------------------------------------


def _assign_homogeneous(
    members: Sequence[Subscriber], topics: Topics, wanted: frozenset[UUID]
) -> list[list[Partition]]:
    """Assign partitions to members that all subscribe to the same topics.

    A member's quota is the number of partitions divided by the number of members. If there is a
    remainder, some members get one extra partition. Each member keeps its previous partitions up to
    its quota. The unassigned partitions then go to the members that are below their quota.
    """
    free = dict.fromkeys(_all_partitions(topics, wanted))
    quota, odd_count = divmod(len(free), len(members))
    owned: list[list[Partition]] = []
    for member in members:
        kept: list[Partition] = []
        for partition in _retainable(member, topics, wanted):
            if partition not in free:
                continue  # An earlier member has already kept it.
            if len(kept) == quota:
                if not odd_count:
                    break
                odd_count -= 1
            elif len(kept) > quota:
                break
            kept.append(partition)
            del free[partition]
        owned.append(kept)
    if any(member.rack_id for member in members):
        _fill_by_rack(members, topics, owned, free, quota)
    rest = iter(free)
    for kept in owned:
        most = quota
        if len(kept) <= quota and odd_count:
            odd_count -= 1
            most += 1
        while len(kept) < most:
            kept.append(next(rest))
    return owned


def _fill_by_rack(
    members: Sequence[Subscriber],
    topics: Topics,
    owned: list[list[Partition]],
    free: dict[Partition, None],
    quota: int,
) -> None:
    """Give each group member unassigned partitions that have a replica in the member's rack, until
    it has `quota` partitions or no such partition is left.
    """
    by_rack: dict[str, list[Partition]] = {}
    for partition in reversed(free):
        racks = topics[partition[0]].racks
        for rack in racks[partition[1]] if partition[1] < len(racks) else ():
            by_rack.setdefault(rack, []).append(partition)
    for member, kept in zip(members, owned, strict=True):
        near = by_rack.get(member.rack_id or "", [])
        while near and len(kept) < quota:
            partition = near.pop()
            if partition in free:
                del free[partition]
                kept.append(partition)


# -- different subscriptions ----------------------------------------------------------------------


class _HeterogeneousAssignor:
    """Assigns partitions to the members of a consumer group whose subscriptions differ."""

    def __init__(
        self, members: Sequence[Subscriber], topics: Topics, wanted: Sequence[frozenset[UUID]]
    ) -> None:
        self._topics = topics
        self._owned: list[dict[UUID, list[int]]] = [{} for _ in members]
        self._loads = [0] * len(members)
        self._subscribers: dict[UUID, list[int]] = {}
        self._taken: set[Partition] = set()
        for number, (member, topic_ids) in enumerate(zip(members, wanted, strict=True)):
            for topic_id in topic_ids:
                self._subscribers.setdefault(topic_id, []).append(number)
            for partition in _retainable(member, topics, topic_ids):
                if partition not in self._taken:
                    self._taken.add(partition)
                    self._give(number, *partition)

    def assign(self) -> list[list[Partition]]:
        """Assign the unassigned partitions, even out the members' partition counts, and return each
        member's partitions.
        """
        # Topics with few subscribers come first, because they leave the least choice.
        topic_ids = sorted(self._subscribers, key=lambda each: (len(self._subscribers[each]), each))
        for topic_id in topic_ids:
            self._assign_free_partitions(topic_id)
        while any(self._balance_topic(topic_id) for topic_id in topic_ids):
            pass
        return [
            [(topic_id, index) for topic_id, found in owned.items() for index in found]
            for owned in self._owned
        ]

    def _give(self, number: int, topic_id: UUID, index: int) -> None:
        self._owned[number].setdefault(topic_id, []).append(index)
        self._loads[number] += 1

    def _assign_free_partitions(self, topic_id: UUID) -> None:
        """Give each unassigned partition of a topic to its least loaded subscriber."""
        loads = [(self._loads[number], number) for number in self._subscribers[topic_id]]
        heapify(loads)
        for index in range(self._topics[topic_id].partition_count):
            if (topic_id, index) not in self._taken:
                load, number = loads[0]
                self._give(number, topic_id, index)
                heapreplace(loads, (load + 1, number))

    def _balance_topic(self, topic_id: UUID) -> bool:
        """Move a topic's partitions from the most to the least loaded subscribers.

        Return whether any partition moved. The loop terminates because each move reduces the sum of
        the squared loads.
        """
        loads, subscribers = self._loads, self._subscribers[topic_id]
        moved = False
        while True:
            owners = (number for number in subscribers if self._owned[number].get(topic_id))
            most = max(owners, key=loads.__getitem__, default=None)
            least = min(subscribers, key=loads.__getitem__)
            if most is None or loads[most] < loads[least] + 2:
                return moved
            self._give(least, topic_id, self._owned[most][topic_id].pop())
            loads[most] -= 1
            moved = True

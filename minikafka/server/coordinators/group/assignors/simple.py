"""The `simple` assignor of share groups (KIP-932), which can give a partition several readers.

If all members subscribe to the same topics, each partition gets the fewest readers that leave no
member idle. The members' partition counts differ by at most one, and members keep their previous
partitions where possible. If subscriptions differ, the same rules apply to each topic separately.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TypeAlias
from uuid import UUID

from minikafka.server.coordinators.group.assignors.least_loaded import LeastLoaded
from minikafka.server.coordinators.group.assignors.model import Assignment, Subscriber

NAME = "simple"

Partition: TypeAlias = tuple[UUID, int]


def assign(subscribers: Sequence[Subscriber], topics: Mapping[UUID, Sequence[int]]) -> Assignment:
    """Assign the partitions in `topics` to the members of a share group. Several members may get
    the same partition.
    """
    members = sorted(subscribers, key=lambda member: member.member_id)
    wanted = {each.member_id: frozenset(topics.keys() & set(each.topic_ids)) for each in members}
    readers = [member for member in members if wanted[member.member_id]]
    topic_ids = sorted(frozenset().union(*wanted.values()))
    is_homogeneous = len({wanted[member.member_id] for member in readers}) == 1
    owned: dict[str, list[Partition]] = {member.member_id: [] for member in members}
    for pooled in [topic_ids] if is_homogeneous else [[topic_id] for topic_id in topic_ids]:
        sharing = [member for member in readers if pooled[0] in wanted[member.member_id]]
        sharing.sort(key=lambda member: len(owned[member.member_id]))
        partitions = [(topic_id, index) for topic_id in pooled for index in topics[topic_id]]
        for partition, member_ids in _spread(sharing, pooled, partitions).items():
            for member_id in member_ids:
                owned[member_id].append(partition)
    assignment: Assignment = {member_id: {} for member_id in owned}
    for member_id, partitions in owned.items():
        for topic_id, index in sorted(partitions):
            assignment[member_id].setdefault(topic_id, []).append(index)
    return assignment


def _spread(
    members: Sequence[Subscriber], topic_ids: Sequence[UUID], partitions: Sequence[Partition]
) -> dict[Partition, list[str]]:
    """Choose the share group members that read each partition, and return their ids by
    partition.
    """
    if not partitions:
        return {}
    reader_count = -(-len(members) // len(partitions))
    quota, odd_count = divmod(reader_count * len(partitions), len(members))
    readers: dict[Partition, list[str]] = {partition: [] for partition in partitions}
    loads = {member.member_id: 0 for member in members}

    def keep(member: Subscriber, at_most: int) -> None:
        had = ((each, index) for each in topic_ids for index in member.assigned.get(each, ()))
        for partition in had:
            if loads[member.member_id] == at_most:
                return
            found = readers.get(partition)
            if found is not None and len(found) < reader_count and member.member_id not in found:
                found.append(member.member_id)
                loads[member.member_id] += 1

    for member in members:
        keep(member, quota)
    for member in members:
        if odd_count:
            keep(member, quota + 1)
            odd_count -= loads[member.member_id] > quota
    least_loaded = LeastLoaded(loads.items())
    for found in readers.values():
        _fill(found, reader_count, least_loaded)
    return readers


def _fill(readers: list[str], count: int, least_loaded: LeastLoaded) -> None:
    while len(readers) < count:
        readers.append(least_loaded.take(lambda member_id: member_id not in readers))

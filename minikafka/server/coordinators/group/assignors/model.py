"""What assignors are given, and what they answer."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple, TypeAlias
from uuid import UUID


class Subscriber(NamedTuple):
    """A member: its topics, by id, and its partitions in the target assignment so far."""

    member_id: str
    instance_id: str | None
    rack_id: str | None
    topic_ids: Collection[UUID]
    assigned: Mapping[UUID, Collection[int]]


class SubscribedTopic(NamedTuple):
    """A topic that somebody subscribes to, with the racks of each partition's replicas.

    `racks` may be empty: nobody knows, or no member tells its own.
    """

    partition_count: int
    racks: Sequence[Collection[str]] = ()


TopicPartitions: TypeAlias = dict[UUID, list[int]]
Assignment: TypeAlias = dict[str, TopicPartitions]
"""Member id -> its partitions, in ascending order; every member is in it."""

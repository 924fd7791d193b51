"""The input and output types of the group coordinator's partition assignors."""

from collections.abc import Collection, Generator, Mapping, Sequence
from typing import NamedTuple
from uuid import UUID

type Computation[ResultT] = Generator[int, None, ResultT]
"""A generator that may be paused at each `yield`, and finally returns its result.

It yields its effort since the last `yield`, which is about the number of members, topics or
partitions that it has visited. No step may take time for a product of two such sizes.
"""


class Subscriber(NamedTuple):
    """A group member with its subscribed topic ids and its previous target assignment."""

    member_id: str
    instance_id: str | None
    rack_id: str | None
    topic_ids: Collection[UUID]
    assigned: Mapping[UUID, Collection[int]]


class SubscribedTopic(NamedTuple):
    """A subscribed topic's partition count and the racks of each partition's replicas.

    `racks` is empty if the racks are unknown or no member has a rack id.
    """

    partition_count: int
    racks: Sequence[Collection[str]] = ()


type TopicPartitions = dict[UUID, list[int]]
type Assignment = dict[str, TopicPartitions]
"""The result of an assignor, which maps every member's id to its sorted partitions."""

"""Asks the partitions' leaders where their logs start or end, on behalf of groups."""

from __future__ import annotations

import asyncio
import logging
from typing import TYPE_CHECKING

from minikafka.protocol.ids import NO_LEADER
from minikafka.protocol.messages.list_offsets import (
    ListOffsetsPartition,
    ListOffsetsRequest,
    ListOffsetsResponse,
    ListOffsetsTopic,
)
from minikafka.server.replication.fetch.fetched_partitions import CONSUMER
from minikafka.server.replication.follower.truncation import EARLIEST_TIMESTAMP

if TYPE_CHECKING:
    from collections.abc import Iterable

    from minikafka.channel.errors import ChannelError
    from minikafka.protocol.types import Message, TopicPartition
    from minikafka.server.broker_services.node_services import BrokerServices

logger = logging.getLogger("minikafka.coordinators")


async def serve_stopped_groups(services: BrokerServices) -> None:
    """Report the groups that have lost offsets for lack of room, and look up the log starts that
    the next check for expired offsets needs.
    """
    shards = [
        each.shard.state.stopped_groups for each in services.groups.contexts() if each.is_active
    ]
    wanted: set[TopicPartition] = set()
    evicted_count = 0
    for shard in shards:
        wanted |= shard.wanted_starts
        evicted_count += shard.evicted_count
        shard.wanted_starts, shard.evicted_count = set(), 0
    if evicted_count:
        logger.warning(
            "stopped groups have too many offsets that are over a week old, so %d of them lost "
            "theirs: delete abandoned groups, or set offsets.retention.minutes",
            evicted_count,
        )
    found = await log_offsets(services, sorted(wanted), EARLIEST_TIMESTAMP)
    starts = {each: found.get(each, 0) for each in wanted}
    for shard in shards:
        shard.log_starts = starts


async def log_offsets(
    services: BrokerServices, topic_partitions: Iterable[TopicPartition], timestamp: int
) -> dict[TopicPartition, int]:
    """Look up log offsets by sending ListOffsets requests to the partition leaders.

    Partitions whose lookup fails are omitted from the result.
    """
    by_leader: dict[int, dict[str, list[ListOffsetsPartition]]] = {}
    for name, index in dict.fromkeys(topic_partitions):
        partition = services.image.partition(name, index)
        if partition is not None and partition.leader != NO_LEADER:
            wanted = ListOffsetsPartition(partition_index=index, timestamp=timestamp)
            by_leader.setdefault(partition.leader, {}).setdefault(name, []).append(wanted)
    arrivals: asyncio.Queue[Message | ChannelError] = asyncio.Queue()
    for leader, partitions in by_leader.items():
        topics = [ListOffsetsTopic(name=name, partitions=each) for name, each in partitions.items()]
        request = ListOffsetsRequest(replica_id=CONSUMER, topics=topics)
        services.channels.send(leader, request, arrivals.put_nowait)
    responses = [await arrivals.get() for _ in by_leader]
    return {
        (topic.name, found.partition_index): found.offset
        for response in responses
        if isinstance(response, ListOffsetsResponse)
        for topic in response.topics
        for found in topic.partitions
        if not found.error_code
    }

"""Offsets by timestamp, or of a log's start and end (ListOffsets), asked of each leader."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Mapping
from functools import partial
from typing import Final, NamedTuple

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.list_offsets import (
    ListOffsetsPartition,
    ListOffsetsRequest,
    ListOffsetsResponse,
    ListOffsetsTopic,
)
from minikafka_client.cluster import COORDINATOR, Cluster
from minikafka_client.cluster.versions import unsupported
from minikafka_client.errors import BrokerError, ClientError, NotConnected
from minikafka_client.fetched import TopicPartition, describe

LATEST: Final = -1
EARLIEST: Final = -2
MAX_TIMESTAMP: Final = -3
_AT_MOST: Final = 8
_SINCE: Final = {MAX_TIMESTAMP: (7, "MAX_TIMESTAMP"), -4: (8, "the earliest local offset")}
"""Earlier versions take these for points in time, and answer with the first record."""


class FoundOffset(NamedTuple):
    """An offset and its record's timestamp (ms); -1 where there is none."""

    offset: int
    timestamp_ms: int
    leader_epoch: int


async def list_offsets(
    cluster: Cluster, asked: Mapping[TopicPartition, int], deadline: float, isolation_level: int = 0
) -> dict[TopicPartition, FoundOffset]:
    """The offset of each partition for a timestamp (ms) or a special one from above.

    Tries again after retriable errors. Raises BrokerError, Timeout.
    """
    found: dict[TopicPartition, FoundOffset] = {}
    await _ask_until_found(cluster, asked, found, deadline, isolation_level)
    return found


async def try_list_offsets(
    cluster: Cluster, asked: Mapping[TopicPartition, int], deadline: float, isolation_level: int
) -> dict[TopicPartition, FoundOffset | ClientError]:
    """As `list_offsets`, but a partition fails alone, and no leader waits for another."""
    found: dict[TopicPartition, FoundOffset] = {}
    failures: dict[TopicPartition, ClientError] = {}
    by_leader: dict[int, dict[TopicPartition, int]] = {}
    for place, stamp in asked.items():
        by_leader.setdefault(cluster.leader(*place), {})[place] = stamp

    async def ask(share: Mapping[TopicPartition, int]) -> None:
        try:
            await _ask_until_found(cluster, share, found, deadline, isolation_level)
        except ClientError as error:
            failures.update(dict.fromkeys(share, error))

    await asyncio.gather(*map(ask, by_leader.values()))
    return {place: found.get(place) or failures[place] for place in asked}


async def _ask_until_found(
    cluster: Cluster,
    asked: Mapping[TopicPartition, int],
    found: dict[TopicPartition, FoundOffset],
    deadline: float,
    isolation_level: int,
) -> None:
    stale = {place.topic for place in asked} - cluster.topics.keys()

    async def attempt() -> None:
        if stale:
            await cluster.refresh(stale, cluster.remaining(deadline))
        missing = {place: stamp for place, stamp in asked.items() if place not in found}
        stale.update(place.topic for place in missing)  # in case there is another attempt
        await ask_leaders(cluster, missing, found, deadline, isolation_level)

    await cluster.retry(attempt, deadline)


async def ask_leaders(
    cluster: Cluster,
    asked: Mapping[TopicPartition, int],
    found: dict[TopicPartition, FoundOffset],
    deadline: float,
    isolation_level: int,
) -> None:
    """One attempt: adds to `found` what is told, then raises the worst failure.

    That is BrokerError, NotConnected, or Timeout.
    """
    failures: list[ClientError] = []
    by_leader: dict[int, dict[str, list[ListOffsetsPartition]]] = {}
    for (topic, partition), stamp in asked.items():
        leader = cluster.leader(topic, partition)
        if leader < 0:
            failures.append(no_leader(cluster, topic, partition))
            continue
        wanted = ListOffsetsPartition(
            partition_index=partition,
            current_leader_epoch=cluster.leader_epoch(topic, partition),
            timestamp=stamp,
        )
        by_leader.setdefault(leader, {}).setdefault(topic, []).append(wanted)
    for leader, topics in by_leader.items():
        try:
            answer = await cluster.ask(
                _idle_connection(cluster, leader),
                partial(_request, topics, isolation_level),
                ListOffsetsResponse,
                deadline,
                at_most=_AT_MOST,
            )
        except NotConnected as error:
            failures.append(error)
            continue
        for answered in answer.topics:
            for each in answered.partitions:
                place = TopicPartition(answered.name, each.partition_index)
                if each.error_code:
                    failures.append(BrokerError(each.error_code, describe([place])))
                else:
                    found[place] = FoundOffset(each.offset, each.timestamp, each.leader_epoch)
    raise_worst(failures)


def _request(
    topics: Mapping[str, list[ListOffsetsPartition]], isolation_level: int, version: int
) -> ListOffsetsRequest:
    for stamp, (since, name) in _SINCE.items():
        if version < since and any(p.timestamp == stamp for each in topics.values() for p in each):
            raise unsupported("ListOffsets", f"{name} needs version {since}, it has {version}")
    return ListOffsetsRequest(
        replica_id=-1,
        isolation_level=isolation_level,
        topics=[ListOffsetsTopic(name=name, partitions=each) for name, each in topics.items()],
    )


def _idle_connection(cluster: Cluster, node_id: int) -> int:
    """A broker responds in order, so its second connection is used while a long poll is open."""

    def load(key: int) -> tuple[float, int]:
        channel = cluster.connected(key)
        return (0, 0) if channel is None else (channel.throttle.until, channel.in_flight)

    return min(node_id, COORDINATOR - node_id, key=load)


def no_leader(cluster: Cluster, topic: str, partition: int) -> BrokerError:
    """Why the metadata has no leader for a partition."""
    info = cluster.topics.get(topic)
    code = ErrorCode.LEADER_NOT_AVAILABLE
    if info is not None and (info.error_code or partition not in info.partitions):
        code = info.error_code or ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    return BrokerError(code, f"{topic}-{partition}")


def raise_worst(failures: Collection[ClientError]) -> None:
    """Raise the first failure that is not retriable, else the first, if there is any."""
    if failures:
        raise min(failures, key=lambda failure: failure.retriable)

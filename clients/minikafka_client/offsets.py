"""Looks up offsets by timestamp, or at the ends of a log, with ListOffsets requests."""

import asyncio
from collections.abc import Callable, Collection, Mapping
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
from minikafka_client.errors import BrokerError, ClientError
from minikafka_client.fetched import TopicPartition, describe

LATEST: Final = -1
"""In place of a timestamp, selects the end offset of a partition."""
EARLIEST: Final = -2
"""In place of a timestamp, selects the first offset of a partition. `assign`,
`alter_group_offsets` and `alter_share_group_offsets` also take it in place of an offset.
"""
MAX_TIMESTAMP: Final = -3
"""In place of a timestamp, selects the record with the largest timestamp."""
_AT_MOST: Final = 8
_SINCE: Final = {MAX_TIMESTAMP: (7, "MAX_TIMESTAMP"), -4: (8, "the earliest local offset")}
"""The minimum ListOffsets version for each special timestamp value. In an earlier version, the
broker would treat the value as an ordinary time and return the first record.
"""


class NoMatch(int):
    """The type of the -1 that `Consumer.offsets_for_times` returns if no record is new enough.

    It lets `assign` and `until` tell that result, which stands for the end, from a plain -1.
    """

    __slots__ = ()


class FoundOffset(NamedTuple):
    """The result of an offset lookup in one partition.

    Attributes:
        offset: The offset, or -1 if no record matches.
        timestamp_ms: The record's timestamp in milliseconds since the epoch, or -1 if there is
            none, as for `EARLIEST` and `LATEST`.
        leader_epoch: The leader epoch at that offset, or -1 if unknown.
    """

    offset: int
    timestamp_ms: int
    leader_epoch: int


async def list_offsets(
    cluster: Cluster, asked: Mapping[TopicPartition, int], deadline: float, isolation_level: int = 0
) -> dict[TopicPartition, FoundOffset]:
    """Return each partition's offset for a time in milliseconds or a constant such as LATEST.

    Retriable errors are retried. Raise BrokerError for other errors, and Timeout at the deadline.
    """
    found: dict[TopicPartition, FoundOffset] = {}
    await _ask_until_found(cluster, asked, found, deadline, isolation_level)
    return found


async def try_list_offsets(
    cluster: Cluster, asked: Mapping[TopicPartition, int], deadline: float, isolation_level: int
) -> dict[TopicPartition, FoundOffset | ClientError]:
    """Return each partition's offset for a timestamp or a constant such as LATEST, or the error if
    its lookup failed.

    The leaders are queried concurrently, so a slow leader does not delay the others.
    """
    found: dict[TopicPartition, FoundOffset] = {}
    failures: dict[TopicPartition, ClientError] = {}
    by_leader: dict[int, dict[TopicPartition, int]] = {}
    for topic_partition, stamp in asked.items():
        by_leader.setdefault(cluster.leader(*topic_partition), {})[topic_partition] = stamp

    async def ask(share: Mapping[TopicPartition, int]) -> None:
        try:
            await _ask_until_found(cluster, share, found, deadline, isolation_level)
        except ClientError as error:
            failures.update(dict.fromkeys(share, error))

    await asyncio.gather(*map(ask, by_leader.values()))
    return {
        topic_partition: found.get(topic_partition) or failures[topic_partition]
        for topic_partition in asked
    }


async def _ask_until_found(
    cluster: Cluster,
    asked: Mapping[TopicPartition, int],
    found: dict[TopicPartition, FoundOffset],
    deadline: float,
    isolation_level: int,
) -> None:
    stale = {topic_partition.topic for topic_partition in asked} - cluster.topics.keys()

    async def attempt() -> None:
        if stale:
            await cluster.refresh(stale, cluster.remaining(deadline))
        missing = {
            topic_partition: stamp
            for topic_partition, stamp in asked.items()
            if topic_partition not in found
        }
        # Refresh these topics before the next attempt, if there is one.
        stale.update(topic_partition.topic for topic_partition in missing)
        await ask_leaders(cluster, missing, found, deadline, isolation_level)

    await cluster.retry(attempt, deadline)


async def ask_leaders(
    cluster: Cluster,
    asked: Mapping[TopicPartition, int],
    found: dict[TopicPartition, FoundOffset],
    deadline: float,
    isolation_level: int,
    on_response: Callable[[], None] = lambda: None,
) -> None:
    """Send one ListOffsets request to each leader, and add the resulting offsets to `found`.

    The leaders are queried concurrently, and `on_response` is called after each leader's offsets
    were added, so that the caller need not wait for a leader that does not respond.

    If any lookups failed, then raise one of the errors, preferring an error that is not retriable.
    The error is a BrokerError, NotConnected or Timeout.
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

    async def ask(leader: int, topics: Mapping[str, list[ListOffsetsPartition]]) -> None:
        async def has_moved() -> bool:
            await cluster.refresh(topics, cluster.remaining(deadline), create=False)
            return any(
                cluster.leader(topic, each.partition_index) != leader
                for topic, partitions in topics.items()
                for each in partitions
            )

        try:
            answer = await cluster.ask(
                _idle_connection(cluster, leader),
                partial(_request, topics, isolation_level),
                ListOffsetsResponse,
                deadline,
                at_most=_AT_MOST,
                has_moved=has_moved,
            )
        except ClientError as error:
            failures.append(error)
            return
        for answered in answer.topics:
            for each in answered.partitions:
                topic_partition = TopicPartition(answered.name, each.partition_index)
                if each.error_code:
                    failures.append(BrokerError(each.error_code, describe([topic_partition])))
                else:
                    found[topic_partition] = FoundOffset(
                        each.offset, each.timestamp, each.leader_epoch
                    )
        on_response()

    await asyncio.gather(*(ask(*each) for each in by_leader.items()))
    raise_worst(failures)


def _request(
    topics: Mapping[str, list[ListOffsetsPartition]], isolation_level: int, version: int
) -> ListOffsetsRequest:
    for stamp, (since, name) in _SINCE.items():
        if version < since and any(p.timestamp == stamp for each in topics.values() for p in each):
            raise unsupported(
                "ListOffsets",
                f"{name} needs version {since}, but the broker supports only {version}",
            )
    return ListOffsetsRequest(
        replica_id=-1,
        isolation_level=isolation_level,
        topics=[ListOffsetsTopic(name=name, partitions=each) for name, each in topics.items()],
    )


def _idle_connection(cluster: Cluster, node_id: int) -> int:
    """Choose the less busy of the client's two connections to a broker (for data and for
    coordinator requests), and return its key.

    A broker responds in order, so an offset lookup should not queue behind a Fetch request that is
    waiting for records.
    """

    def load(key: int) -> tuple[float, int]:
        channel = cluster.connected(key)
        return (0, 0) if channel is None else (channel.throttle.until, channel.in_flight)

    return min(node_id, COORDINATOR - node_id, key=load)


def no_leader(cluster: Cluster, topic: str, partition: int) -> BrokerError:
    """Return the error that explains why the metadata has no leader for a partition."""
    info = cluster.topics.get(topic)
    code = ErrorCode.LEADER_NOT_AVAILABLE
    if info is not None and (info.error_code or partition not in info.partitions):
        code = info.error_code or ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    return BrokerError(code, f"{topic}-{partition}")


def raise_worst(failures: Collection[ClientError]) -> None:
    """Raise the first non-retriable error in `failures`, or the first error if all are retriable.
    Do nothing if `failures` is empty.
    """
    if failures:
        raise min(failures, key=lambda failure: failure.retriable)

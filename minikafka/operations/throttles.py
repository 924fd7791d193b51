"""Sets and removes the replication throttles of partition reassignments (KIP-73).

A throttle consists of a rate on each broker and a list of throttled replicas on each topic. A
forgotten throttle can slow down a follower that needs to catch up months later.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Iterable, Mapping
from functools import partial
from typing import Final

from minikafka.operations.cluster import list_brokers
from minikafka.operations.reassignments import Move, list_moves, start_moves
from minikafka.operations.survey import Survey
from minikafka.operations.topics import describe_topics
from minikafka_client import ClientError, ConfigSource, ResourceType, TopicPartition

_LEADERS: Final = "leader.replication.throttled.replicas"
_FOLLOWERS: Final = "follower.replication.throttled.replicas"
THROTTLE_KEYS: Final = (_LEADERS, _FOLLOWERS)
_RATES: Final = ("leader.replication.throttled.rate", "follower.replication.throttled.rate")
_ALL: Final = "*"

_Lists = dict[str, set[str]]
"""Maps the name of each topic config that lists throttled replicas (one for leaders and one for
followers) to the `partition:broker` pairs in that config.
"""


async def start_with_throttle(
    survey: Survey, moves: Collection[Move], bytes_per_s: int | None, warn: Callable[[str], None]
) -> None:
    """Set the replication throttle, if a rate is given, and start the reassignments.

    If a request fails or the call is cancelled, the throttle is removed again before the exception
    propagates, and `warn` receives a message for each rate that remains.
    """
    if bytes_per_s is None:
        await start_moves(survey, moves)
        return
    try:
        await _set_throttle(survey, moves, bytes_per_s)
        await start_moves(survey, moves)
    except (ClientError, asyncio.CancelledError):
        for message in await remove_throttles(survey, {m.topic_partition for m in moves}, moves):
            warn(message)
        raise


async def _set_throttle(survey: Survey, moves: Collection[Move], bytes_per_s: int) -> None:
    """Limit the rate at which each broker sends and fetches data for the given reassignments."""
    admin = survey.admin
    for topic, lists in _throttled(moves).items():
        present = await _read(survey, topic, survey.timeout_ms)
        merged = {
            key: _text(present[key] | lists[key]) for key in lists if _ALL not in present[key]
        }
        if merged:
            await admin.alter_configs(ResourceType.TOPIC, topic, merged)
    involved = {broker for move in moves for broker in (*move.before, *move.after)}
    for broker in await list_brokers(survey):
        if broker.node_id in involved and not broker.is_fenced:
            rates = dict.fromkeys(_RATES, bytes_per_s)
            await admin.alter_configs(ResourceType.BROKER, broker.node_id, rates)


async def remove_throttles(
    survey: Survey,
    topic_partitions: Collection[TopicPartition] | None = None,
    throttled: Collection[Move] = (),
) -> list[str]:
    """Remove the replication throttles of the given partitions, or of all partitions. A partition
    that is still being reassigned keeps its throttle.

    When no throttled replica remains, also remove the throttle rates from the brokers. `throttled`
    lists reassignments whose throttles are so recent that some brokers may not report them yet. A
    topic that is throttled with `*` was configured deliberately and stays unchanged. Return a
    message for each throttle rate that could not be removed.
    """
    topics = await _read_all(
        survey, None if topic_partitions is None else {p.topic for p in topic_partitions}
    )
    for topic, lists in _throttled(throttled).items():
        for key, pairs in topics.get(topic, {}).items():
            pairs |= set() if _ALL in pairs else lists[key]
    moving = await list_moves(survey)

    def stays(topic: str, pair: str) -> bool:
        topic_partition = _partition_of(topic, pair)
        return (
            topic_partition is None
            or topic_partition in moving
            or (topic_partitions is not None and topic_partition not in topic_partitions)
        )

    kept = {
        topic: {key: {p for p in pairs if stays(topic, p)} for key, pairs in lists.items()}
        for topic, lists in topics.items()
    }
    freed = [topic for topic in topics if kept[topic] != topics[topic]]

    async def free(topic: str, timeout_ms: float) -> None:
        changes = {key: _text(pairs) for key, pairs in kept[topic].items()}
        await survey.admin.alter_configs(ResourceType.TOPIC, topic, changes, timeout_ms=timeout_ms)

    await survey.each(freed, "the throttle of {}".format, free)
    was_throttled = bool(freed or throttled)
    if topic_partitions is not None:
        if not was_throttled:
            return []
        kept = await _read_all(survey, None) | kept
    if left := sorted(topic for topic, lists in kept.items() if any(lists.values())):
        is_reported = was_throttled and not moving
        return (
            [
                f"The brokers' throttle rates were not removed, because the topic {left[0]} is "
                "still throttled."
            ]
            if is_reported
            else []
        )
    return await _remove_rates(survey, are_set=was_throttled)


async def _remove_rates(survey: Survey, *, are_set: bool) -> list[str]:
    """Remove the replication throttle rates from all live brokers.

    If `are_set` is true, the rates are known to exist, and the result has a warning for each fenced
    broker, which keeps its rates. Otherwise each broker is first checked for leftover rates, and
    the result is empty. Rates can be left over when a topic is deleted during its reassignment.
    """
    admin = survey.admin

    async def free(broker_id: int, timeout_ms: float) -> None:
        broker = (ResourceType.BROKER, broker_id)
        if not are_set:
            rates = await admin.describe_configs(*broker, keys=_RATES, timeout_ms=timeout_ms)
            if all(e.source is not ConfigSource.DYNAMIC_BROKER_CONFIG for e in rates.values()):
                return
        await admin.alter_configs(*broker, dict.fromkeys(_RATES), timeout_ms=timeout_ms)

    brokers = await list_brokers(survey)
    await survey.each_broker([each.node_id for each in brokers if not each.is_fenced], free)
    return [
        f"Broker {each.node_id} is down, so its throttle rate could not be removed. Run "
        "`minikafka partitions moves --wait` after the broker has restarted."
        for each in brokers
        if each.is_fenced and are_set
    ]


def throttled_partitions(topic: str, configs: Mapping[str, str]) -> set[TopicPartition]:
    """Return the partitions that a topic's throttled-replicas configs list explicitly."""
    pairs = (pair for key in THROTTLE_KEYS for pair in _pairs(configs.get(key)))
    return {
        topic_partition
        for pair in pairs
        if (topic_partition := _partition_of(topic, pair)) is not None
    }


def _throttled(moves: Iterable[Move]) -> dict[str, _Lists]:
    """Return the replicas to throttle during the given partition reassignments, by topic.

    All existing replicas are throttled as leaders, because any of them may become the leader. Only
    new replicas are throttled as followers.
    """
    topics: dict[str, _Lists] = {}
    for move in moves:
        lists = topics.setdefault(move.topic_partition.topic, {_LEADERS: set(), _FOLLOWERS: set()})
        lists[_LEADERS].update(
            f"{move.topic_partition.partition}:{broker}" for broker in move.before
        )
        lists[_FOLLOWERS].update(
            f"{move.topic_partition.partition}:{broker}" for broker in move.adding
        )
    return topics


def _partition_of(topic: str, pair: str) -> TopicPartition | None:
    """Return the topic partition that a `partition:broker` entry of a throttled-replicas config
    refers to, or None for the wildcard `*`.
    """
    partition = pair.partition(":")[0]
    return TopicPartition(topic, int(partition)) if partition.isdecimal() else None


async def _read_all(survey: Survey, names: Iterable[str] | None) -> dict[str, _Lists]:
    topics = await describe_topics(survey, names, if_exists=True)
    return await survey.each(topics, "configs of {}".format, partial(_read, survey))


async def _read(survey: Survey, topic: str, timeout_ms: float) -> _Lists:
    configs = await survey.admin.describe_configs(
        ResourceType.TOPIC, topic, keys=THROTTLE_KEYS, timeout_ms=timeout_ms
    )
    return {key: _pairs(configs[key].value) for key in THROTTLE_KEYS}


def _pairs(text: str | None) -> set[str]:
    return {pair.strip() for pair in (text or "").split(",")} - {""}


def _text(pairs: set[str]) -> str | None:
    return ",".join(sorted(pairs)) or None

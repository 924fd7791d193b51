"""The throttle of a reassignment (KIP-73): a rate on brokers, and on topics whom it applies to.

A throttle that is left behind slows down a follower that must catch up months later.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Final

from minikafka.operations.cluster import list_brokers
from minikafka.operations.reassignments import Move, list_moves
from minikafka.operations.survey import Survey
from minikafka.operations.topics import describe_topics
from minikafka_client import ResourceType, TopicPartition

_LEADERS: Final = "leader.replication.throttled.replicas"
_FOLLOWERS: Final = "follower.replication.throttled.replicas"
_RATES: Final = ("leader.replication.throttled.rate", "follower.replication.throttled.rate")
_ALL: Final = "*"

_Lists = dict[str, set[str]]
"""A topic's `partition:broker` pairs, by the two configs."""


async def set_throttle(survey: Survey, moves: Collection[Move], bytes_per_s: int) -> None:
    """Limit what each broker sends and fetches for these moves. Raises ClientError."""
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


async def remove_throttles(survey: Survey, throttled: Collection[Move] = ()) -> None:
    """Free the replicas that move no longer, and when none is left throttled, the brokers.

    `throttled` are moves whose throttle is so new that not every broker may know of it. A topic
    that is throttled as a whole (`*`) is so by its owner's will, and stays. Raises ClientError.
    """
    admin = survey.admin
    topics = await survey.each(
        await describe_topics(survey), "configs of {}".format, lambda t, ms: _read(survey, t, ms)
    )
    for topic, lists in _throttled(throttled).items():
        for key, pairs in topics.get(topic, {}).items():
            pairs |= set() if _ALL in pairs else lists[key]
    moving = await list_moves(survey)
    kept = {
        topic: {key: _still_needed(topic, pairs, moving) for key, pairs in lists.items()}
        for topic, lists in topics.items()
    }
    freed = [topic for topic in topics if kept[topic] != topics[topic]]

    async def free_topic(topic: str, timeout_ms: float) -> None:
        changes = {key: _text(pairs) for key, pairs in kept[topic].items()}
        await admin.alter_configs(ResourceType.TOPIC, topic, changes, timeout_ms=timeout_ms)

    async def free_broker(broker_id: int, timeout_ms: float) -> None:
        changes = dict.fromkeys(_RATES)
        await admin.alter_configs(ResourceType.BROKER, broker_id, changes, timeout_ms=timeout_ms)

    await survey.each(freed, "the throttle of {}".format, free_topic)
    if freed and not any(pairs for lists in kept.values() for pairs in lists.values()):
        living = [broker.node_id for broker in await list_brokers(survey) if not broker.is_fenced]
        await survey.each_broker(living, free_broker)


def _throttled(moves: Iterable[Move]) -> dict[str, _Lists]:
    """Any replica that is there may become the leader; only the new ones are held back."""
    topics: dict[str, _Lists] = {}
    for move in moves:
        lists = topics.setdefault(move.place.topic, {_LEADERS: set(), _FOLLOWERS: set()})
        lists[_LEADERS].update(f"{move.place.partition}:{broker}" for broker in move.before)
        lists[_FOLLOWERS].update(f"{move.place.partition}:{broker}" for broker in move.adding)
    return topics


def _still_needed(topic: str, pairs: set[str], moving: Collection[TopicPartition]) -> set[str]:
    def is_moving(partition: str) -> bool:
        return partition.isdecimal() and TopicPartition(topic, int(partition)) in moving

    return {pair for pair in pairs if pair == _ALL or is_moving(pair.partition(":")[0])}


async def _read(survey: Survey, topic: str, timeout_ms: float) -> _Lists:
    configs = await survey.admin.describe_configs(
        ResourceType.TOPIC, topic, keys=[_LEADERS, _FOLLOWERS], timeout_ms=timeout_ms
    )
    return {
        key: {pair.strip() for pair in (configs[key].value or "").split(",")} - {""}
        for key in (_LEADERS, _FOLLOWERS)
    }


def _text(pairs: set[str]) -> str | None:
    return ",".join(sorted(pairs)) or None

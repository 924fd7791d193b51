"""Sets and removes the replication throttles of partition reassignments (KIP-73).

A throttle consists of a rate on each broker and a list of throttled replicas on each topic. A
forgotten throttle can slow down a follower that needs to catch up months later.

A list that would exceed the limit on a config value is replaced by the wildcard `*`. Operators also
set that wildcard deliberately, so a *marker* among the cluster-wide broker configs records which
wildcards are temporary. A topic could not hold the marker, because topics accept no unknown
configs.
"""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping
from functools import partial
from typing import Final

from minikafka.operations.cluster import broker_names, list_brokers
from minikafka.operations.reassignments import Move, running_moves, start_moves
from minikafka.operations.survey import Survey
from minikafka.operations.topics import describe_topics
from minikafka_client import (
    BrokerError,
    ClientError,
    ConfigOperation,
    ConfigSource,
    ErrorCode,
    ResourceType,
    TopicPartition,
)

_LEADERS: Final = "leader.replication.throttled.replicas"
_FOLLOWERS: Final = "follower.replication.throttled.replicas"
THROTTLE_KEYS: Final = (_LEADERS, _FOLLOWERS)
_RATES: Final = ("leader.replication.throttled.rate", "follower.replication.throttled.rate")
_ALL: Final = "*"
_MARKER: Final = "minikafka.temporary."
"""The prefix of a marker's config name. The name of the list, a dot and the topic follow."""
MAX_LIST_BYTES: Final = 32_767

_Lists = dict[str, set[str]]
"""Maps the name of each topic config that lists throttled replicas (one for leaders and one for
followers) to the `partition:broker` pairs in that config.
"""


async def start_with_throttle(
    survey: Survey,
    moves: Collection[Move],
    bytes_per_s: int | None,
    warn: Callable[[str], None],
    earlier: Collection[Move] = (),
) -> None:
    """Set the replication throttle, if a rate is given, and start the reassignments.

    If a request fails or the call is cancelled, the throttle is removed again before the exception
    propagates, together with that of the `earlier` moves. `warn` receives a message for each rate
    that remains.
    """
    if bytes_per_s is None:
        await start_moves(survey, moves)
        return
    try:
        await _set_throttle(survey, moves, bytes_per_s)
        await start_moves(survey, moves)
    except ClientError, asyncio.CancelledError:
        both = [*earlier, *moves]
        for message in await remove_throttles(survey, {m.topic_partition for m in both}, both):
            warn(message)
        raise


async def _set_throttle(survey: Survey, moves: Collection[Move], bytes_per_s: int) -> None:
    """Limit the rate at which each broker sends and fetches data for the given reassignments."""
    admin, wanted = survey.admin, _throttled(moves)

    async def add(topic: str, timeout_ms: float) -> None:
        changes: dict[str, str | tuple[ConfigOperation, str]] = {}
        for key, present in (await _read(survey, topic, timeout_ms)).items():
            if _ALL in present or not (text := _text(wanted[topic][key])):
                continue
            if len(",".join(present | wanted[topic][key])) <= MAX_LIST_BYTES:
                # The broker's view may be stale, so the controller must do the merging.
                changes[key] = (ConfigOperation.APPEND, text)
            else:
                await admin.alter_configs(ResourceType.BROKER, "", {_marker(topic, key): "true"})
                changes[key] = _ALL
        if changes:
            await admin.alter_configs(ResourceType.TOPIC, topic, changes, timeout_ms=timeout_ms)

    # This survey has no liveness check, so its requests wait out a controller failover.
    patient = Survey(admin, survey.timeout_ms / 1000)
    await patient.each(wanted, str, partial(_unless_deleted, add))
    for gap in patient.gaps:
        raise gap.error or ClientError(str(gap))
    for broker_id in await _live_brokers(survey, moves):
        rates = dict.fromkeys(_RATES, bytes_per_s)
        await admin.alter_configs(ResourceType.BROKER, broker_id, rates)


async def _live_brokers(survey: Survey, moves: Collection[Move]) -> list[int]:
    involved = {broker for move in moves for broker in (*move.before, *move.after)}
    brokers = await list_brokers(survey)
    return [each.node_id for each in brokers if each.node_id in involved and not each.is_fenced]


async def replaced_rates(survey: Survey, moves: Collection[Move], bytes_per_s: int) -> list[str]:
    """Return a message for each other rate that is in effect where `moves` would be throttled."""
    describe = partial(survey.admin.describe_configs, ResourceType.BROKER, keys=_RATES)
    found = await survey.for_optional_data().each_broker(
        await _live_brokers(survey, moves), lambda node, ms: describe(node, timeout_ms=ms)
    )
    brokers: dict[tuple[str, bool], list[int]] = {}
    for broker_id, rates in found.items():
        for key, entry in rates.items():
            if entry.source is not ConfigSource.DEFAULT_CONFIG and entry.value != str(bytes_per_s):
                is_own = entry.source is ConfigSource.DYNAMIC_BROKER_CONFIG
                rate = f"{key}={entry.value}" if entry.value else key
                brokers.setdefault((rate, is_own), []).append(broker_id)
    return [
        f"The throttle replaces {rate} on {broker_names(ids)}"
        + (". That rate is not restored afterwards." if is_own else " until it is removed.")
        for (rate, is_own), ids in brokers.items()
    ]


def list_bytes(move: Move) -> int:
    """Return how many bytes a reassignment adds to the longer of its topic's throttle lists."""
    lists = _throttled([move])[move.topic_partition.topic]
    return max(sum(len(pair) + 1 for pair in pairs) for pairs in lists.values())


async def remove_throttles(
    survey: Survey,
    topic_partitions: Collection[TopicPartition] | None = None,
    throttled: Collection[Move] = (),
    *,
    keep_rates: bool = False,
) -> list[str]:
    """Remove the replication throttles of the given partitions, or of all partitions. A partition
    that is still being reassigned keeps its throttle.

    When no throttled replica remains, also remove the throttle rates from the brokers, unless
    `keep_rates` is true. `throttled` lists reassignments whose throttles are so recent that some
    brokers may not report them yet. A wildcard without a marker was configured deliberately and
    stays unchanged. Return a message for each throttle rate that could not be removed.
    """
    known_gaps = len(survey.gaps)
    marked = await _read_markers(survey.for_optional_data())
    names = None
    if topic_partitions is not None:
        names = {p.topic for p in topic_partitions} | {topic for topic, _ in marked}
    topics = await _read_all(survey, names)
    _add_recent_throttles(topics, throttled)
    moving = await running_moves(survey)
    busy = _topics_that_keep_wildcards(moving, throttled, topic_partitions)
    expired = {(topic, key) for topic, key in marked if topic not in busy}

    def stays(topic: str, key: str, pair: str) -> bool:
        topic_partition = _partition_of(topic, pair)
        if topic_partition is None:
            return (topic, key) not in expired
        return topic_partition in moving or (
            topic_partitions is not None and topic_partition not in topic_partitions
        )

    kept = {
        topic: {key: {p for p in pairs if stays(topic, key, p)} for key, pairs in lists.items()}
        for topic, lists in topics.items()
    }
    freed = [topic for topic in topics if kept[topic] != topics[topic]]
    was_throttled = bool(freed or throttled or expired)
    messages = []
    # The rates go first and the markers last, so that a repeated call can finish an aborted one.
    if not keep_rates and (was_throttled or topic_partitions is None):
        everywhere = kept if names is None else await _read_all(survey, None) | kept
        messages = await _remove_unused_rates(
            survey, everywhere, are_set=was_throttled, is_moving=bool(moving)
        )

    async def free(topic: str, timeout_ms: float) -> None:
        changes = {
            key: _text(pairs) for key, pairs in kept[topic].items() if pairs != topics[topic][key]
        }
        await survey.admin.alter_configs(ResourceType.TOPIC, topic, changes, timeout_ms=timeout_ms)

    await survey.each(freed, "the throttle of {}".format, partial(_unless_deleted, free))
    if len(survey.gaps) == known_gaps:
        await _remove_markers(survey, expired)
    return messages


def _add_recent_throttles(topics: Mapping[str, _Lists], throttled: Iterable[Move]) -> None:
    """Add the entries of `throttled` to the lists in `topics`, except to wildcards."""
    for topic, lists in _throttled(throttled).items():
        for key, pairs in topics.get(topic, {}).items():
            if _ALL not in pairs:
                pairs |= lists[key]


def _topics_that_keep_wildcards(
    moving: Iterable[TopicPartition],
    throttled: Iterable[Move],
    selected: Collection[TopicPartition] | None,
) -> set[str]:
    """Return the topics with a partition that is still moving, or is throttled but not selected.

    A temporary wildcard also stands for the entries of those partitions.
    """
    staying = set(moving)
    if selected is not None:
        staying |= {move.topic_partition for move in throttled}.difference(selected)
    return {topic_partition.topic for topic_partition in staying}


async def _remove_unused_rates(
    survey: Survey, topics: Mapping[str, _Lists], *, are_set: bool, is_moving: bool
) -> list[str]:
    """Remove the brokers' rates unless one of `topics` is throttled, and return the warnings."""
    if not (left := [topic for topic, lists in topics.items() if any(lists.values())]):
        return await _remove_rates(survey, are_set=are_set)
    if is_moving or not are_set:
        return []
    return [
        f"The brokers' throttle rates were not removed, because the topic {min(left)} is still "
        "throttled."
    ]


async def throttled_on(survey: Survey, broker_ids: Collection[int]) -> set[TopicPartition]:
    """Return the partitions that list a throttled replica on one of the given brokers.

    A temporary wildcard hides the brokers, so all listed partitions of its topic count.
    """
    wanted = set(map(str, broker_ids))
    marked = {topic for topic, _ in await _read_markers(survey)}
    return {
        topic_partition
        for topic, lists in (await _read_all(survey, None)).items()
        for pair in lists[_LEADERS] | lists[_FOLLOWERS]
        if topic in marked or pair.partition(":")[2] in wanted
        if (topic_partition := _partition_of(topic, pair))
    }


def _marker(topic: str, key: str) -> str:
    return f"{_MARKER}{key}.{topic}"


async def _read_markers(survey: Survey) -> set[tuple[str, str]]:
    """Return the topic and the config name of each temporary wildcard."""
    names = await survey.try_request(
        "cluster-wide broker configs",
        lambda ms: survey.admin.describe_configs(ResourceType.BROKER, "", timeout_ms=ms),
    )
    return {
        (name.removeprefix(_marker("", key)), key)
        for name in names or ()
        for key in THROTTLE_KEYS
        if name.startswith(_marker("", key))
    }


async def _remove_markers(survey: Survey, wildcards: Iterable[tuple[str, str]]) -> None:
    if changes := dict.fromkeys(_marker(*each) for each in wildcards):
        await survey.try_request(
            "cluster-wide broker configs",
            lambda ms: survey.admin.alter_configs(ResourceType.BROKER, "", changes, timeout_ms=ms),
        )


async def _unless_deleted[T](
    call: Callable[[str, float], Awaitable[T]], topic: str, timeout_ms: float
) -> T | None:
    """Run a request about a topic, and return None if the topic no longer exists."""
    try:
        return await call(topic, timeout_ms)
    except BrokerError as error:
        if error.code is not ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
            raise
        return None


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
    read = partial(_unless_deleted, partial(_read, survey))
    found = await survey.each(topics, "configs of {}".format, read)
    return {topic: lists for topic, lists in found.items() if lists is not None}


async def _read(survey: Survey, topic: str, timeout_ms: float) -> _Lists:
    configs = await survey.admin.describe_configs(
        ResourceType.TOPIC, topic, keys=THROTTLE_KEYS, timeout_ms=timeout_ms
    )
    return {key: _pairs(configs[key].value) for key in THROTTLE_KEYS}


def _pairs(text: str | None) -> set[str]:
    return {pair.strip() for pair in (text or "").split(",")} - {""}


def _text(pairs: set[str]) -> str | None:
    return ",".join(sorted(pairs)) or None

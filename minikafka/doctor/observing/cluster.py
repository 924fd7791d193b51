"""Collects a snapshot of a cluster's health, configs, log sizes and record timestamps.

In a very large cluster, configs and timestamps are collected only for the largest topics.
"""

import asyncio
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from minikafka.doctor.judging.broker_permissions import AUTHORIZER
from minikafka.doctor.judging.replication import (
    DEFAULT_FACTOR,
    INTERNAL_TOPICS,
    MIN_ISR,
    STATE_TOPICS,
)
from minikafka.doctor.judging.retention import CHECK_INTERVAL, TOPIC_KEYS
from minikafka.doctor.observations import ClusterState, RecordTimes
from minikafka.operations import (
    Health,
    Survey,
    cluster_health,
    log_dirs,
    offsets_at,
    partitions_of,
    topic_sizes,
)
from minikafka.operations.throttles import THROTTLE_KEYS
from minikafka.operations.topics import describe_topics, partition_states
from minikafka.runtime.clock import WallClock
from minikafka.server.settings.safeguards import (
    BROKER_FLUSH_COUNT,
    EMULATE_KAFKA,
    TOPIC_FLUSH_COUNT,
    flushes_late,
)
from minikafka_client import (
    EARLIEST,
    MAX_TIMESTAMP,
    Acl,
    AclFilter,
    ConfigEntry,
    ConfigSource,
    GroupListing,
    LogDirDescription,
    PermissionType,
    ResourceType,
    Timeout,
    TopicDescription,
    TopicPartition,
)

_TOPICS_MAX: Final = 500
_PARTITIONS_MAX: Final = 2_000
_RECHECK_DELAY_S: Final = 0.5
_TOPIC_KEYS: Final = (MIN_ISR, TOPIC_FLUSH_COUNT, *TOPIC_KEYS, *THROTTLE_KEYS)
_BROKER_KEYS: Final = (
    *INTERNAL_TOPICS,
    DEFAULT_FACTOR,
    MIN_ISR,
    CHECK_INTERVAL,
    BROKER_FLUSH_COUNT,
    EMULATE_KAFKA,
    AUTHORIZER,
)


async def observe_cluster(survey: Survey, groups: Sequence[GroupListing]) -> ClusterState:
    """Return a snapshot of the cluster's health, configs, log sizes and record timestamps.

    Data that cannot be fetched is recorded as a failure in `survey`. Raises ClientError if no
    broker responds.
    """
    admin, clock = survey.admin, WallClock()
    before_ms = clock.now_ms()
    health = await cluster_health(survey)
    clock_ahead_ms = _clock_ahead_ms(health, before_ms, clock.now_ms())
    live = [each.node_id for each in health.overview.brokers if not each.is_fenced]
    directories = await log_dirs(survey, live)
    names = _largest_topics(survey, health, directories)
    without_log = await _leaders_without_log(survey, health, directories)
    of_brokers, of_topics, (times, emptied), features = await asyncio.gather(
        survey.each_broker(
            live,
            lambda node_id, ms: admin.describe_configs(
                ResourceType.BROKER, node_id, keys=_BROKER_KEYS, timeout_ms=ms
            ),
        ),
        survey.each(
            names,
            "configs of {}".format,
            lambda name, ms: admin.describe_configs(
                ResourceType.TOPIC, name, keys=_TOPIC_KEYS, timeout_ms=ms
            ),
        ),
        _record_times(survey, health, names, without_log),
        survey.try_request("features", lambda ms: admin.describe_features(timeout_ms=ms)),
    )
    stored_min_isr = _min_isr_from(ConfigSource.DYNAMIC_DEFAULT_BROKER_CONFIG, of_brokers)
    return ClusterState(
        wall_ms=clock.now_ms(),
        health=health,
        silent_brokers=sorted(survey.silent_brokers.intersection(live)),
        is_quorum_silent=any(
            gap.subject == "quorum" and isinstance(gap.error, Timeout) for gap in survey.gaps
        ),
        broker_configs={node_id: _broker_values(each) for node_id, each in of_brokers.items()},
        explicit=frozenset(
            key
            for configs in of_brokers.values()
            for key, entry in configs.items()
            if entry.source is not ConfigSource.DEFAULT_CONFIG
        ),
        topic_configs={name: _values(each) for name, each in of_topics.items()},
        log_dirs=directories,
        record_times=times,
        emptied=emptied,
        features=features or {},
        group_types=frozenset(each.group_type for each in groups),
        clock_ahead_ms=clock_ahead_ms,
        own_min_isr=_min_isr_from(ConfigSource.STATIC_BROKER_CONFIG, of_brokers),
        stored_min_isr=max(stored_min_isr.values(), default=None),
        leaders_without_log=without_log,
        weakly_flushed=[name for name, each in of_topics.items() if _sets_weak_flushing(each)],
        inheriting_min_isr_1=frozenset(name for name in of_topics if _inherits_1(of_topics[name])),
    )


async def observe_denials(survey: Survey, state: ClusterState) -> list[Acl]:
    """Return the DENY ACLs, if a broker has an authorizer. A failure is recorded in `survey`."""
    if not any(each.get(AUTHORIZER) for each in state.broker_configs.values()):
        return []
    denying, describe = AclFilter(permission=PermissionType.DENY), survey.admin.describe_acls
    return await survey.try_request("DENY ACLs", lambda ms: describe(denying, timeout_ms=ms)) or []


async def _leaders_without_log(
    survey: Survey, health: Health, directories: Mapping[int, list[LogDirDescription]]
) -> dict[TopicPartition, int]:
    """Return the leaders that lack their partition's log twice in a row.

    Once is no evidence, because the partition may just have been created, moved or deleted.
    """
    if not (before := _missing_logs(health.topics, directories)):
        return {}
    await asyncio.sleep(_RECHECK_DELAY_S)
    directories = await log_dirs(survey, set(before.values()))
    names = {each.topic for each in before}
    topics = await survey.try_request(
        "leaders", lambda _: describe_topics(survey, names, if_exists=True)
    )
    return dict(before.items() & _missing_logs(topics or {}, directories).items())


def _missing_logs(
    topics: Mapping[str, TopicDescription], directories: Mapping[int, list[LogDirDescription]]
) -> dict[TopicPartition, int]:
    # An offline directory and a failed replica list no logs, and have their own findings.
    logs = {
        broker_id: {p for each in found for p in (*each.replicas, *each.failed_replicas)}
        for broker_id, found in directories.items()
        if found and not any(each.error_code for each in found)
    }
    return {
        topic_partition: state.leader
        for topic_partition, state in partition_states(topics)
        if state.leader in logs and topic_partition not in logs[state.leader]
    }


def _values(configs: Mapping[str, ConfigEntry]) -> dict[str, str]:
    return {key: entry.value for key, entry in configs.items() if entry.value is not None}


def _broker_values(configs: Mapping[str, ConfigEntry]) -> dict[str, str]:
    """Return a broker's configs, with `minikafka.emulate.kafka=false` if it has the safe defaults.

    A broker describes that key only if it is set. Its default for flushing, however, tells it from
    Kafka and from earlier releases.
    """
    entry = configs.get(BROKER_FLUSH_COUNT)
    is_safe = entry and (BROKER_FLUSH_COUNT, "1", ConfigSource.DEFAULT_CONFIG) in entry.synonyms
    return ({EMULATE_KAFKA: "false"} if is_safe else {}) | _values(configs)


def _sets_weak_flushing(configs: Mapping[str, ConfigEntry]) -> bool:
    entry = configs.get(TOPIC_FLUSH_COUNT)
    is_own = entry is not None and entry.source is ConfigSource.DYNAMIC_TOPIC_CONFIG
    return is_own and flushes_late(_values(configs))


def _inherits_1(configs: Mapping[str, ConfigEntry]) -> bool:
    entry = configs.get(MIN_ISR)
    shared = (ConfigSource.DYNAMIC_DEFAULT_BROKER_CONFIG, ConfigSource.DEFAULT_CONFIG)
    return entry is not None and entry.value == "1" and entry.source in shared


def _min_isr_from(
    wanted: ConfigSource, of_brokers: Mapping[int, Mapping[str, ConfigEntry]]
) -> dict[int, int]:
    """Return the `min.insync.replicas` that each broker has from one source, even if another source
    overrides it.
    """
    return {
        node_id: int(value)
        for node_id, configs in of_brokers.items()
        if MIN_ISR in configs
        for _, value, source in configs[MIN_ISR].synonyms
        if source is wanted and value is not None and value.strip().isdecimal()
    }


def _clock_ahead_ms(health: Health, before_ms: int, after_ms: int) -> int:
    """Estimate how many milliseconds the quorum leader's clock is ahead of the local clock. Return
    0 if its time is unknown.

    In a DescribeQuorum response, the leader reports its current time as its own last caught-up
    timestamp.
    """
    quorum = health.overview.quorum
    theirs_ms = -1 if quorum is None else max(each.last_caught_up_ms for each in quorum.voters)
    return 0 if theirs_ms < 0 else theirs_ms - min(max(theirs_ms, before_ms), after_ms)


def _largest_topics(
    survey: Survey, health: Health, directories: Mapping[int, list[LogDirDescription]]
) -> list[str]:
    by_size = [each.topic for each in topic_sizes(directories) if each.topic in health.topics]
    refusing = [topic_partition.topic for topic_partition in health.under_min_isr]
    internal = [name for name in STATE_TOPICS if name in health.topics]
    names = list(dict.fromkeys((*internal, *refusing, *by_size, *health.topics)))
    if len(names) > _TOPICS_MAX:
        survey.record_gap(
            "settings and timestamps", f"only the {_TOPICS_MAX} largest topics were checked"
        )
    return names[:_TOPICS_MAX]


async def _record_times(
    survey: Survey, health: Health, names: Sequence[str], without_log: Iterable[TopicPartition]
) -> tuple[dict[TopicPartition, RecordTimes], list[TopicPartition]]:
    """Return the first and the largest record timestamp of each non-empty partition of the named
    topics. Also return the partitions whose records have all been deleted.

    Internal topics and partitions that cannot be read are skipped. At most 2,000 are checked.
    """
    topics = {name: health.topics[name] for name in names if not health.topics[name].is_internal}
    damaged = (key[1] for key, each in health.faulty_replicas.items() if each.repair_state)
    failed = (
        each
        for each, state in partition_states(topics)
        if state.leader in health.failed_replicas.get(each, ())
    )
    skipped = {*health.offline, *damaged, *failed, *without_log}
    topic_partitions = [
        topic_partition
        for topic_partition in partitions_of(topics)
        if topic_partition not in skipped
    ]
    if len(topic_partitions) > _PARTITIONS_MAX:
        survey.record_gap(
            "timestamps", f"only {_PARTITIONS_MAX} partitions of the largest topics were checked"
        )
    largest = await offsets_at(survey, topic_partitions[:_PARTITIONS_MAX], MAX_TIMESTAMP)
    stamped = {
        topic_partition for topic_partition, found in largest.items() if found.timestamp_ms >= 0
    }
    first = await offsets_at(survey, stamped, 0)
    times = {
        topic_partition: RecordTimes(found.timestamp_ms, largest[topic_partition].timestamp_ms)
        for topic_partition, found in first.items()
        if found.offset >= 0
    }
    starts = await offsets_at(survey, largest.keys() - times.keys(), EARLIEST)
    return times, [topic_partition for topic_partition, found in starts.items() if found.offset > 0]

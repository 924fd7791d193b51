"""Diagnoses records that are deleted later or sooner than expected."""

from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from typing import Final, NamedTuple

from minikafka.doctor.findings import Finding
from minikafka.doctor.judging.disks import judge_brokers_disks
from minikafka.doctor.judging.safeguards import has_safeguard
from minikafka.doctor.judging.wording import command, duration, named, set_config
from minikafka.doctor.observations import ClusterState, RecordTimes
from minikafka.server.settings.safeguards import IMPORTS
from minikafka.text.wording import size_text

CHECK_INTERVAL: Final = "log.retention.check.interval.ms"
TOPIC_KEYS: Final = (
    "cleanup.policy",
    "retention.ms",
    "retention.bytes",
    "segment.ms",
    "segment.bytes",
)
_MINUTE_MS: Final = 60_000
_FUTURE_MS: Final = 60 * _MINUTE_MS
"""How far in the future Kafka 4 accepts timestamps by default (message.timestamp.after.max.ms)."""
_SEGMENT_BYTES_MIN: Final = 1 << 20
_BY_BROKERS_CLOCK: Final = ("message.timestamp.type", "LogAppendTime")


class _Topic(NamedTuple):
    """The retention settings and partition sizes of a topic whose cleanup policy includes "delete".
    A retention limit of -1 means that there is no limit.
    """

    name: str
    retention_ms: int
    retention_bytes: int
    segment_ms: int
    segment_bytes: int
    partition_count: int
    partition_bytes: list[int]
    times: list[RecordTimes]


def judge_retention(state: ClusterState) -> Iterator[Finding]:
    """Yield a diagnosis for each problem with a cluster's log retention, disk space or clock.

    The age of a record is measured with the cluster's clock, because the brokers use that clock to
    apply retention.
    """
    now_ms = state.wall_ms + state.clock_ahead_ms
    topics = _deleting_topics(state)
    disks = list(judge_brokers_disks(state))
    yield from _clock(state)
    yield from disks
    yield from _limits_per_partition(state, topics, is_disk_full=bool(disks))
    yield from _open_segments(topics, now_ms)
    yield from _future_times(topics, now_ms)
    yield from _past_times(state, topics, now_ms)
    yield from _emptied(state, topics)


def _deleting_topics(state: ClusterState) -> list[_Topic]:
    sizes: dict[str, dict[int, int]] = {}
    for directories in state.log_dirs.values():
        for directory in directories:
            for (topic, partition), replica in directory.replicas.items():
                known = sizes.setdefault(topic, {})
                known[partition] = max(known.get(partition, 0), replica.size_bytes)
    times: dict[str, list[RecordTimes]] = {}
    for topic_partition, found in state.record_times.items():
        times.setdefault(topic_partition.topic, []).append(found)
    return [
        _Topic(
            name,
            retention_ms=int(configs.get("retention.ms", -1)),
            retention_bytes=int(configs.get("retention.bytes", -1)),
            segment_ms=int(configs.get("segment.ms", -1)),
            segment_bytes=int(configs.get("segment.bytes", -1)),
            partition_count=len(state.health.topics[name].partitions),
            partition_bytes=list(sizes.get(name, {}).values()),
            times=times.get(name, []),
        )
        for name, configs in sorted(state.topic_configs.items())
        if "delete" in configs.get("cleanup.policy", "") and not name.startswith("__")
    ]


def _where(topics: list[_Topic], holds: Callable[[_Topic], bool]) -> Mapping[str, _Topic]:
    return {topic.name: topic for topic in topics if holds(topic)}


def _first(topics: Mapping[str, _Topic]) -> _Topic:
    return next(iter(topics.values()))


def _clock(state: ClusterState) -> Iterator[Finding]:
    ahead_ms, node_id = state.clock_ahead_ms, state.health.overview.controller_id
    if abs(ahead_ms) > _MINUTE_MS:
        effect = (
            "The node therefore deletes records and committed offsets too early, by the same "
            "amount of time"
            if ahead_ms > 0
            else "If the difference between the clocks exceeds message.timestamp.after.max.ms, "
            "the node rejects records with INVALID_TIMESTAMP"
        )
        yield Finding(
            "clock",
            f"The clock of node {node_id} is {duration(abs(ahead_ms))} "
            f"{'ahead of' if ahead_ms > 0 else 'behind'} this machine's clock. {effect}.",
            "Compare `date -u` on both machines, and synchronize the wrong clock with NTP.",
            (str(node_id),),
        )


def _limits_per_partition(
    state: ClusterState, topics: list[_Topic], *, is_disk_full: bool
) -> Iterator[Finding]:
    limits = {topic.name: topic.retention_bytes for topic in topics}
    too_large: set[str] = set()
    for directories in state.log_dirs.values():
        for each in directories:
            counts = Counter(topic_partition.topic for topic_partition in each.replicas)
            too_large.update(
                name
                for name, count in counts.items()
                if 0 < limits.get(name, -1) <= each.total_bytes < limits[name] * count
            )
    found = _where(topics, lambda topic: topic.name in too_large) or _where(
        topics,
        lambda topic: (
            topic.partition_count > 1 and 0 < topic.retention_bytes < sum(topic.partition_bytes)
        ),
    )
    if found:
        topic = _first(found)
        share = topic.retention_bytes // topic.partition_count
        yield Finding(
            "retention-bytes-per-partition",
            f"retention.bytes applies per partition, so topic {topic.name} may keep "
            f"{topic.partition_count} × "
            f"{size_text(topic.retention_bytes)}"
            f"{', which is more than its disk can hold' if too_large else ''}. "
            f"It currently holds {size_text(sum(topic.partition_bytes))}.",
            "If the limit was meant for the whole topic, divide it by the number of partitions: "
            f"{set_config(topic.name, 'retention.bytes', share)}.",
            tuple(found),
            is_note=not (too_large or is_disk_full),
        )


def _open_segments(topics: list[_Topic], now_ms: int) -> Iterator[Finding]:
    def outgrown(topic: _Topic) -> bool:
        largest = max(topic.partition_bytes, default=0)
        # segment.bytes cannot be set below the minimum.
        is_fixable = topic.segment_bytes > max(topic.retention_bytes, _SEGMENT_BYTES_MIN)
        return is_fixable and 0 < 2 * topic.retention_bytes < largest

    def outlived(topic: _Topic) -> bool:
        return 0 < topic.retention_ms < topic.segment_ms and any(
            now_ms - each.first_ms > 2 * topic.retention_ms > 2 * (now_ms - each.largest_ms) >= 0
            for each in topic.times
        )

    if found := _where(topics, outgrown):
        topic = _first(found)
        smaller = max(topic.retention_bytes // 4, _SEGMENT_BYTES_MIN)
        yield Finding(
            "open-segment-stays",
            f"In {named('topic', found)}, a partition holds far more than retention.bytes "
            f"({size_text(max(topic.partition_bytes))} instead of "
            f"{size_text(topic.retention_bytes)}). The active segment is never deleted, and "
            f"segment.bytes is {size_text(topic.segment_bytes)}.",
            f"Roll segments sooner with {set_config(topic.name, 'segment.bytes', smaller)}.",
            tuple(found),
        )
    if found := _where(topics, outlived):
        topic = _first(found)
        age_ms = now_ms - min(each.first_ms for each in topic.times)
        yield Finding(
            "open-segment-stays",
            f"In {named('topic', found)}, records are far older than retention.ms "
            f"({duration(age_ms)} instead of {duration(topic.retention_ms)}). A segment is kept "
            f"until its newest record expires, and segment.ms is {duration(topic.segment_ms)}.",
            "Roll segments sooner with "
            f"{set_config(topic.name, 'segment.ms', topic.retention_ms)}.",
            tuple(found),
        )


def _largest_ms(topic: _Topic) -> int:
    return max((each.largest_ms for each in topic.times), default=-1)


def _unit(timestamp: int, now_ms: int) -> str:
    """Return a hint for the user if a record timestamp appears to be in seconds, microseconds or
    nanoseconds instead of milliseconds. Otherwise return an empty string.
    """
    for per_ms, name in ((0.001, "seconds"), (1000, "microseconds"), (1_000_000, "nanoseconds")):
        if 0.5 < timestamp / per_ms / now_ms < 2:
            return f". The timestamp {timestamp} looks like {name}, not milliseconds"
    return ""


def _future_times(topics: list[_Topic], now_ms: int) -> Iterator[Finding]:
    found = _where(topics, lambda t: t.retention_ms >= 0 and _largest_ms(t) > now_ms + _FUTURE_MS)
    if found:
        topic = _first(found)
        largest_ms = _largest_ms(topic)
        yield Finding(
            "future-timestamps",
            f"In {named('topic', found)}, records have timestamps {duration(largest_ms - now_ms)} "
            "in the future. Until that time, retention.ms deletes neither these records nor "
            f"later ones{_unit(largest_ms, now_ms)}.",
            "Fix the producer's clock or time unit, or let the broker set the timestamps with "
            f"{set_config(topic.name, *_BY_BROKERS_CLOCK)}. Limit the existing records with "
            "retention.bytes. Alternatively, delete a partition's records up to the last wrong "
            "one, by giving `minikafka topics delete-records` the options --partition and "
            "--before. Without them, it deletes all records of the topic.",
            tuple(found),
        )


def _past_times(state: ClusterState, topics: list[_Topic], now_ms: int) -> Iterator[Finding]:
    intervals = (int(each.get(CHECK_INTERVAL, 0)) for each in state.broker_configs.values())
    # After this long, retention has deleted any expired records that had correct timestamps.
    grace_ms = (max(intervals, default=0) or 5 * _MINUTE_MS) + _MINUTE_MS

    def oldest_ms(topic: _Topic) -> int:
        return min((each.largest_ms for each in topic.times), default=now_ms)

    expired = [
        each for each in topics if 0 <= each.retention_ms < now_ms - oldest_ms(each) - grace_ms
    ]
    # An import that stays is no fault, but a producer with the wrong unit needs a fix.
    imports = _where(
        expired, lambda t: _keeps_imports(state, t) and not _unit(oldest_ms(t), now_ms)
    )
    for found in filter(None, (_where(expired, lambda t: t.name not in imports), imports)):
        topic = _first(found)
        fate = (
            f"are deleted {duration(topic.retention_ms)} after they were written"
            if _keeps_imports(state, topic)
            else "are deleted within minutes of being written"
        )
        yield Finding(
            "expired-timestamps",
            f"In {named('topic', found)}, even the newest records have timestamps that are "
            f"{duration(now_ms - oldest_ms(topic))} old, which exceeds retention.ms "
            f"({duration(topic.retention_ms)}). Such records {fate}"
            f"{_unit(oldest_ms(topic), now_ms)}.",
            "Check the producer's timestamps and the clocks. To keep old records, raise "
            "retention.ms above their age, or let the broker set the timestamps with "
            f"{set_config(topic.name, *_BY_BROKERS_CLOCK)}.",
            tuple(found),
            is_note=found is imports,
        )


def _keeps_imports(state: ClusterState, topic: _Topic) -> bool:
    """Return whether the brokers age a topic's expired segments from their arrival."""
    answers = {has_safeguard(state, each, IMPORTS) for each in state.broker_configs}
    policy = state.topic_configs[topic.name]["cleanup.policy"]
    return answers == {True} and "compact" not in policy


def _emptied(state: ClusterState, topics: list[_Topic]) -> Iterator[Finding]:
    emptied = {topic_partition.topic for topic_partition in state.emptied}
    if found := _where(topics, lambda t: t.name in emptied and not t.times and t.retention_ms >= 0):
        topic = _first(found)
        yield Finding(
            "all-records-deleted",
            f"All records of {named('topic', found)} have been deleted.",
            f"If this happened sooner than retention.ms ({duration(topic.retention_ms)}), the "
            "records had old timestamps or a broker's clock is ahead. Produce a record and check "
            f"its timestamp with {command('consume', topic.name, '--json')}.",
            tuple(found),
            is_note=True,
        )

"""Fetches the offsets and sizes of partition logs for the console."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from minikafka.console.asking import Json, long
from minikafka.console.watching.readings import Question
from minikafka.console.watching.topology import Topology
from minikafka.console.watching.visit import Visit
from minikafka.operations import Survey, log_dirs, topic_sizes
from minikafka_client import LogMark, PartitionInfo, TopicPartition

_TIMEOUT_MS: Final = 3000
_REPLICAS_A_SECOND: Final = 150
"""How many replicas per second the console queries for their size, and likewise for their end
offset. See ADR 46.
"""


class Sizes(NamedTuple):
    """Log sizes in bytes by replica, by topic and by broker. Unreported sizes are omitted.

    A replica is identified by a (broker id, partition) pair.
    """

    of_replicas: Mapping[tuple[int, TopicPartition], int]
    of_topics: Mapping[str, int]
    of_brokers: Mapping[int, int]
    every_s: float


def _shares(
    topology: Topology, places: Sequence[TopicPartition], mark: LogMark
) -> dict[int, list[TopicPartition]]:
    """Return the partitions to query on each live broker.

    Every replica is queried for its log end offset. For other offsets, only the leader is queried.
    """
    shares: dict[int, list[TopicPartition]] = {}
    for place in places:
        partition = topology.partitions[place]
        for broker in partition.replicas if mark is LogMark.LOG_END else (partition.leader,):
            shares.setdefault(broker, []).append(place)
    return {broker: own for broker, own in shares.items() if broker in topology.live}


async def leaders_marks(
    survey: Survey, topology: Topology, places: Sequence[TopicPartition], mark: LogMark
) -> dict[TopicPartition, int]:
    """Return an offset such as the high watermark for each partition whose leader responds in time.

    `mark` must not be `LOG_END`.
    """
    shares, ask = _shares(topology, places, mark), survey.admin.list_replica_offsets
    answers = await survey.each_broker(shares, lambda n, ms: ask(n, shares[n], mark, timeout_ms=ms))
    return {place: offset for told in answers.values() for place, offset in told.items()}


async def marks_at_once(
    visit: Visit, topology: Topology, places: Sequence[TopicPartition], mark: LogMark
) -> dict[tuple[int, TopicPartition], int]:
    """Return the requested offset by (broker id, partition), omitting brokers that respond
    slowly.
    """
    shares, ask = (
        _shares(topology, places, mark),
        (await visit.admin("offsets")).list_replica_offsets,
    )
    answers = await visit.calls.each(
        shares, lambda n: ask(n, shares[n], mark, timeout_ms=_TIMEOUT_MS)
    )
    return {(broker, p): offset for broker, told in answers.items() for p, offset in told.items()}


def roll_call_question(visit: Visit) -> Question[object]:
    """Return the cached query that detects brokers that are unresponsive but not fenced."""

    async def ask() -> object:
        topology, describe = await visit.topology(), (await visit.admin("offsets")).describe_cluster
        return await visit.calls.each(
            topology.live, lambda n: describe(node_id=n, timeout_ms=_TIMEOUT_MS)
        )

    return Question("roll call", ask, lambda _: 1, outlives_changes=True)


async def describe_partitions(
    visit: Visit, topology: Topology, places: Sequence[TopicPartition], sizes: Sizes | None
) -> list[Json]:
    """Return the leader, replicas and offsets of each partition as JSON for the web page."""
    # Offsets grow between requests. Read the last stable offset after the high watermark, so that
    # it does not appear to lag. Read the log end offsets last, so that they do not appear too low.
    order = (LogMark.LOG_START, LogMark.HIGH_WATERMARK, LogMark.LAST_STABLE, LogMark.LOG_END)
    starts, highs, stables, ends = [await marks_at_once(visit, topology, places, m) for m in order]

    def describe(place: TopicPartition, partition: PartitionInfo) -> Json:
        leading = partition.leader, place
        high, stable = highs.get(leading), stables.get(leading)
        return {
            "number": place.partition,
            "leader": partition.leader,
            "epoch": partition.leader_epoch,
            "logStart": long(starts.get(leading)),
            "highWatermark": long(high),
            "lastStable": None if high is None or stable is None else long(min(high, stable)),
            "replicas": [
                {
                    "broker": broker,
                    "inSync": broker in partition.isr,
                    "logEnd": long(ends.get((broker, place))),
                    "bytes": sizes and long(sizes.of_replicas.get((broker, place))),
                }
                for broker in partition.replicas
            ],
        }

    return [describe(place, topology.partitions[place]) for place in places]


def sizes_question(visit: Visit) -> Question[Sizes]:
    """Return the cached query for all log sizes. Each run adds a point to the cluster's rate
    charts.
    """

    async def ask() -> Sizes:
        topology, survey = await visit.topology(), await visit.survey("sizes")
        every_s = max(2, topology.replica_counts.total() / _REPLICAS_A_SECOND)
        ends = await leaders_marks(survey, topology, [*topology.partitions], LogMark.HIGH_WATERMARK)
        visit.history.records.add(visit.now_ms(), ends, every_s)
        directories = await log_dirs(survey)
        replicas = {
            (broker, place): replica.size_bytes
            for broker, own in directories.items()
            for directory in own
            for place, replica in directory.replicas.items()
        }
        if directories:  # If no broker reported sizes, the rate is unknown rather than zero.
            visit.history.bytes.add(visit.now_ms(), replicas, every_s)
        brokers = Counter(dict.fromkeys(directories, 0))
        for (broker, _), size_bytes in replicas.items():
            brokers[broker] += size_bytes
        topics = {each.topic: each.size_bytes for each in topic_sizes(directories)}
        return Sizes(replicas, topics, brokers, every_s)

    def good_for_s(sizes: Sizes) -> float:
        # Poll again soon, because a rate needs two samples.
        return sizes.every_s if visit.history.records.series.points else 2

    return Question("sizes", ask, good_for_s, outlives_changes=True)

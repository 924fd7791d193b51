"""Where logs end and how large they are."""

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
"""Of which brokers are asked the size, and as many for their end. See ADR 46."""


class Sizes(NamedTuple):
    """In bytes; a replica is (broker, partition). What has not been told is left out."""

    of_replicas: Mapping[tuple[int, TopicPartition], int]
    of_topics: Mapping[str, int]
    of_brokers: Mapping[int, int]
    every_s: float


def _shares(
    topology: Topology, places: Sequence[TopicPartition], mark: LogMark
) -> dict[int, list[TopicPartition]]:
    """What to ask each living broker: every replica for its log end, else the leader."""
    shares: dict[int, list[TopicPartition]] = {}
    for place in places:
        partition = topology.partitions[place]
        for broker in partition.replicas if mark is LogMark.LOG_END else (partition.leader,):
            shares.setdefault(broker, []).append(place)
    return {broker: own for broker, own in shares.items() if broker in topology.live}


async def leaders_marks(
    survey: Survey, topology: Topology, places: Sequence[TopicPartition], mark: LogMark
) -> dict[TopicPartition, int]:
    """A mark other than the log end, of the partitions whose leaders tell it in time."""
    shares, ask = _shares(topology, places, mark), survey.admin.list_replica_offsets
    answers = await survey.each_broker(shares, lambda n, ms: ask(n, shares[n], mark, timeout_ms=ms))
    return {place: offset for told in answers.values() for place, offset in told.items()}


async def marks_at_once(
    visit: Visit, topology: Topology, places: Sequence[TopicPartition], mark: LogMark
) -> dict[tuple[int, TopicPartition], int]:
    """A mark by (broker, partition), for a moving picture: a broker that hesitates is left out."""
    shares, ask = (
        _shares(topology, places, mark),
        (await visit.admin("offsets")).list_replica_offsets,
    )
    answers = await visit.calls.each(
        shares, lambda n: ask(n, shares[n], mark, timeout_ms=_TIMEOUT_MS)
    )
    return {(broker, p): offset for broker, told in answers.items() for p, offset in told.items()}


def roll_call_question(visit: Visit) -> Question[object]:
    """Finds out which brokers are silent although they are not fenced."""

    async def ask() -> object:
        topology, describe = await visit.topology(), (await visit.admin("offsets")).describe_cluster
        return await visit.calls.each(
            topology.live, lambda n: describe(node_id=n, timeout_ms=_TIMEOUT_MS)
        )

    return Question("roll call", ask, lambda _: 1, outlives_changes=True)


async def describe_partitions(
    visit: Visit, topology: Topology, places: Sequence[TopicPartition], sizes: Sizes | None
) -> list[Json]:
    """Partitions with all their marks, for the page."""
    # The later a mark is read, the further it is. So the last stable offset is read after the
    # high watermark, or it would seem held back; and log ends last, or they would seem short.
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
    """The sizes of all logs. Each answer adds a point to the cluster's rates."""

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
        if directories:  # else the brokers tell no sizes, which is not a growth of 0
            visit.history.bytes.add(visit.now_ms(), replicas, every_s)
        brokers = Counter(dict.fromkeys(directories, 0))
        for (broker, _), size_bytes in replicas.items():
            brokers[broker] += size_bytes
        topics = {each.topic: each.size_bytes for each in topic_sizes(directories)}
        return Sizes(replicas, topics, brokers, every_s)

    def good_for_s(sizes: Sizes) -> float:
        return sizes.every_s if visit.history.records.series.points else 2  # a rate takes two

    return Question("sizes", ask, good_for_s, outlives_changes=True)

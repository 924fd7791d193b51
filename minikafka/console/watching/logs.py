"""Fetches the offsets and sizes of partition logs for the console."""

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from minikafka.console.arguments import Json, long
from minikafka.console.watching.query_cache import Query
from minikafka.console.watching.session import Session
from minikafka.console.watching.topology import Topology
from minikafka.operations import Survey, log_dirs, topic_sizes
from minikafka_client import LogMark, PartitionInfo, TopicPartition

_TIMEOUT_MS: Final = 3000
_REPLICAS_A_SECOND: Final = 150
"""The number of replicas per second whose log size the console queries. The same rate applies to
queries for end offsets. See docs/design/tools.md#polling.
"""


class Sizes(NamedTuple):
    """Log sizes in bytes by replica, by topic and by broker. A replica is identified by a (broker
    id, partition) pair.

    Sizes that no broker reported are omitted. A topic is omitted if the size of any of its
    partitions is unknown.
    """

    of_replicas: Mapping[tuple[int, TopicPartition], int]
    of_topics: Mapping[str, int]
    of_brokers: Mapping[int, int]
    every_s: float


def _shares(
    topology: Topology, topic_partitions: Sequence[TopicPartition], mark: LogMark
) -> dict[int, list[TopicPartition]]:
    """Group partitions by the unfenced brokers that must be queried for the kind of offset given by
    `mark`.

    Every replica is queried for its log end offset. For other offsets, only the leader is queried.
    """
    shares: dict[int, list[TopicPartition]] = {}
    for topic_partition in topic_partitions:
        partition = topology.partitions[topic_partition]
        for broker in partition.replicas if mark is LogMark.LOG_END else (partition.leader,):
            shares.setdefault(broker, []).append(topic_partition)
    return {broker: own for broker, own in shares.items() if broker in topology.live}


async def leader_offsets(
    survey: Survey, topology: Topology, topic_partitions: Sequence[TopicPartition], mark: LogMark
) -> dict[TopicPartition, int]:
    """Return the offset selected by `mark`, such as the high watermark, for each partition whose
    leader responds in time.

    `mark` must not be `LOG_END`.
    """
    shares, ask = _shares(topology, topic_partitions, mark), survey.admin.list_replica_offsets
    answers = await survey.each_broker(shares, lambda n, ms: ask(n, shares[n], mark, timeout_ms=ms))
    return {
        topic_partition: offset
        for offsets in answers.values()
        for topic_partition, offset in offsets.items()
    }


async def replica_offsets(
    session: Session, topology: Topology, topic_partitions: Sequence[TopicPartition], mark: LogMark
) -> dict[tuple[int, TopicPartition], int]:
    """Fetch one kind of offset, such as the high watermark, for the given partitions. Return the
    offsets by (broker id, partition), omitting brokers that fail or respond slowly.

    Every replica reports its log end offset. Only the leader reports the other kinds.
    """
    shares, ask = (
        _shares(topology, topic_partitions, mark),
        (await session.admin("offsets")).list_replica_offsets,
    )
    answers = await session.calls.each(
        shares, lambda n: ask(n, shares[n], mark, timeout_ms=_TIMEOUT_MS)
    )
    return {
        (broker, p): offset for broker, offsets in answers.items() for p, offset in offsets.items()
    }


async def describe_partitions(
    session: Session,
    topology: Topology,
    topic_partitions: Sequence[TopicPartition],
    sizes: Sizes | None,
) -> list[Json]:
    """Return the leader, replicas and offsets of each partition as JSON for the web page."""
    # Offsets grow between requests. Read the last stable offset after the high watermark, so that
    # it does not appear to lag. Read the log end offsets last, so that they do not appear too low.
    order = (LogMark.LOG_START, LogMark.HIGH_WATERMARK, LogMark.LAST_STABLE, LogMark.LOG_END)
    starts, highs, stables, ends = [
        await replica_offsets(session, topology, topic_partitions, m) for m in order
    ]

    def describe(topic_partition: TopicPartition, partition: PartitionInfo) -> Json:
        leading = partition.leader, topic_partition
        high, stable = highs.get(leading), stables.get(leading)
        return {
            "number": topic_partition.partition,
            "leader": partition.leader,
            "epoch": partition.leader_epoch,
            "logStart": long(starts.get(leading)),
            "highWatermark": long(high),
            "lastStable": None if high is None or stable is None else long(min(high, stable)),
            "replicationFactor": topology.replication_factor(topic_partition),
            "replicas": [
                {
                    "broker": broker,
                    "inSync": broker in partition.isr,
                    "isDown": broker in topology.down,
                    "logEnd": long(ends.get((broker, topic_partition))),
                    "bytes": sizes and long(sizes.of_replicas.get((broker, topic_partition))),
                }
                for broker in partition.replicas
            ],
        }

    return [
        describe(topic_partition, topology.partitions[topic_partition])
        for topic_partition in topic_partitions
    ]


def sizes_query(session: Session) -> Query[Sizes]:
    """Return a cacheable query for the sizes of all logs. Each time the query runs, it adds a point
    to the cluster's rate charts.
    """

    async def ask() -> Sizes:
        topology, survey = await session.topology(), await session.survey("sizes")
        every_s = max(2, topology.replica_counts.total() / _REPLICAS_A_SECOND)
        # A sample gets the time of its request. Waiting for a dead broker would make it seem later,
        # and the next rate too high.
        asked_at_ms = session.now_ms()
        ends = await leader_offsets(
            survey, topology, [*topology.partitions], LogMark.HIGH_WATERMARK
        )
        counters = {each: ends.get(each) for each in topology.partitions}
        session.history.records.add(asked_at_ms, counters, every_s)
        asked_at_ms = session.now_ms()
        directories = await log_dirs(survey)
        replicas = {
            (broker, topic_partition): replica.size_bytes
            for broker, own in directories.items()
            for directory in own
            for topic_partition, replica in directory.replicas.items()
        }
        if directories:  # If no broker reported sizes, the rate is unknown rather than zero.
            session.history.bytes.add(asked_at_ms, replicas, every_s)
        brokers = Counter(dict.fromkeys(directories, 0))
        for (broker, _), size_bytes in replicas.items():
            brokers[broker] += size_bytes
        unsized = {each.topic for each in counters.keys() - {each for _, each in replicas}}
        topics = {t.topic: t.size_bytes for t in topic_sizes(directories) if t.topic not in unsized}
        return Sizes(replicas, topics, brokers, every_s)

    def ttl_s(sizes: Sizes) -> float:
        # Poll again soon, because a rate needs two samples.
        return sizes.every_s if session.history.records.series.points else 2

    return Query("sizes", ask, ttl_s, outlives_changes=True)

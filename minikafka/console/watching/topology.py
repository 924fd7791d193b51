"""A snapshot of the cluster's brokers, its quorum, and each partition's leader and ISR."""

from collections import Counter
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import cached_property
from http import HTTPStatus
from typing import Final

from minikafka.console.arguments import RequestError
from minikafka.console.watching.brokers import BrokerCalls
from minikafka.operations import Broker, Survey, list_brokers
from minikafka.operations.cluster import describe_brokers
from minikafka.operations.health import replication_factor, under_replicated
from minikafka.operations.topics import partition_states
from minikafka_client import (
    Admin,
    ClientError,
    PartitionInfo,
    QuorumDescription,
    Reassignment,
    TopicDescription,
    TopicPartition,
)

_QUORUM_TIMEOUT_MS: Final = 3000
_METADATA_TIMEOUT_MS: Final = 5000
_PROBE_TIMEOUT_MS: Final = 3000


@dataclass(frozen=True)
class Topology:
    """The cluster's metadata as reported by the broker `source_broker`.

    If the quorum could not be described, `quorum` is None and `quorum_error` holds the reason.
    `unresponsive` holds the brokers that do not respond although they are not fenced. `moves` holds
    the running reassignments, which are read only while some replica is out of sync.
    """

    source_broker: int
    cluster_id: str
    brokers: list[Broker]
    quorum: QuorumDescription | None
    quorum_error: ClientError | None
    reported_topics: dict[str, TopicDescription]
    unresponsive: frozenset[int] = frozenset()
    moves: Mapping[TopicPartition, Reassignment] = field(default_factory=dict)

    @property
    def has_lost_quorum(self) -> bool:
        """Whether the metadata quorum appears to have no active controller, because describing the
        quorum failed with a retriable error. A permanent error, such as a denied authorization,
        does not count.
        """
        return self.quorum_error is not None and self.quorum_error.retriable

    @cached_property
    def topics(self) -> dict[str, TopicDescription]:
        """The topics, corrected for unresponsive brokers. A partition whose leader does not respond
        is shown without a leader.

        If there is no controller, unresponsive brokers are also removed from the ISRs. Only a
        controller can update the metadata, so the metadata would keep listing dead brokers
        indefinitely.
        """
        if not self.unresponsive:
            return self.reported_topics
        return {
            name: topic._replace(
                partitions={n: self._as_experienced(each) for n, each in topic.partitions.items()}
            )
            for name, topic in self.reported_topics.items()
        }

    def _as_experienced(self, partition: PartitionInfo) -> PartitionInfo:
        leader, isr = partition.leader, partition.isr
        if self.has_lost_quorum:
            isr = tuple(each for each in isr if each not in self.unresponsive)
        return partition._replace(leader=-1 if leader in self.unresponsive else leader, isr=isr)

    def reported(self, topic_partition: TopicPartition) -> PartitionInfo:
        """Return a partition's state according to the metadata, even if that is out of date."""
        return self.reported_topics[topic_partition.topic].partitions[topic_partition.partition]

    @cached_property
    def partitions(self) -> dict[TopicPartition, PartitionInfo]:
        return dict(partition_states(self.topics))

    @cached_property
    def under_replicated(self) -> Counter[str]:
        """The number of under-replicated partitions of each topic."""
        return Counter(each.topic for each in under_replicated(self.partitions, self.moves))

    def replication_factor(self, topic_partition: TopicPartition) -> int:
        return replication_factor(self.partitions[topic_partition], self.moves.get(topic_partition))

    @cached_property
    def stalled(self) -> list[TopicPartition]:
        """The partitions that have a leader but cannot commit records, because a follower in the
        ISR does not respond. Without a controller, the leader cannot remove that follower from the
        ISR, and keeps waiting for it.
        """
        return [
            name
            for name, each in self.partitions.items()
            if each.leader >= 0 and each.isr != self.reported(name).isr
        ]

    @cached_property
    def live(self) -> list[int]:
        """The ids of the brokers that are not fenced."""
        return [broker.node_id for broker in self.brokers if not broker.is_fenced]

    @cached_property
    def down(self) -> frozenset[int]:
        """The ids of the brokers that are fenced or do not respond."""
        known = {each.node_id for each in self.brokers} | self.replica_counts.keys()
        return frozenset(known.difference(self.live) | self.unresponsive)

    @cached_property
    def replica_counts(self) -> Counter[int]:
        """The number of replicas on each broker."""
        return Counter(broker for each in self.partitions.values() for broker in each.replicas)

    @cached_property
    def leader_counts(self) -> Counter[int]:
        """The number of partitions that each broker leads, keyed by broker id.

        The entry for the id -1 is the number of partitions that have no leader.
        """
        return Counter(each.leader for each in self.partitions.values())

    def topic(self, name: str) -> TopicDescription:
        if name not in self.topics:
            raise RequestError(f"There is no topic {name}.", HTTPStatus.NOT_FOUND)
        return self.topics[name]


async def read_topology(
    admin: Admin, prober: Admin, calls: BrokerCalls, last: Topology | None
) -> Topology:
    """Fetch the state of the cluster's brokers, quorum and partitions from one broker.

    A broker that can reach the controller is preferred, because an isolated broker returns stale
    metadata. The broker that supplied the previous result, `last`, is tried first, because
    alternating between brokers would make leaders appear to change back and forth.

    `prober` is a second admin client that checks which brokers respond. The `admin` client cannot
    do that, because a broker answers nothing else on a connection while a request on it waits for
    the controller. Raises ClientError if no broker responds.
    """
    if last is None:
        known = [each.node_id for each in await list_brokers(Survey(admin)) if not each.is_fenced]
    else:
        known = [last.source_broker, *(each for each in last.live if each != last.source_broker)]
    quorum = quorum_error = None
    others: list[int] = []
    try:
        source_broker, quorum = await calls.first(
            known, lambda node: admin.describe_quorum(node_id=node, timeout_ms=_QUORUM_TIMEOUT_MS)
        )
        known, others = [source_broker], [each for each in known if each != source_broker]
    except ClientError as error:
        quorum_error = error

    async def ask(node: int) -> tuple[str, list[Broker], dict[str, TopicDescription]]:
        # The brokers are read last, so that they include any fencing that changed a partition.
        topics = await admin.describe_topics_at(node, timeout_ms=_METADATA_TIMEOUT_MS)
        cluster_id, brokers = await describe_brokers(Survey(admin), node)
        return cluster_id, brokers, topics

    try:
        source_broker, (cluster_id, brokers, topics) = await calls.first(known, ask)
    except ClientError:
        if not others:
            raise
        # The preferred broker has just failed, which says nothing about the others.
        source_broker, (cluster_id, brokers, topics) = await calls.first(others, ask)
    found = Topology(source_broker, cluster_id, brokers, quorum, quorum_error, topics)
    calls.failed.intersection_update(found.live)
    await calls.each(
        found.live, lambda node: prober.describe_cluster(node_id=node, timeout_ms=_PROBE_TIMEOUT_MS)
    )
    # A working controller fences dead brokers, so a late response alone is no reason for alarm.
    suspects = {*calls.silent} if found.has_lost_quorum else calls.failed
    unresponsive = suspects.intersection(found.live) - {source_broker}
    moves = await _read_moves(admin, found, last) if found.under_replicated else {}
    return replace(found, unresponsive=frozenset(unresponsive), moves=moves)


async def _read_moves(
    admin: Admin, found: Topology, last: Topology | None
) -> Mapping[TopicPartition, Reassignment]:
    """Return the running reassignments, or the last known ones if no controller reports them."""
    if not found.has_lost_quorum:
        with suppress(ClientError):
            return await admin.list_partition_reassignments(timeout_ms=_QUORUM_TIMEOUT_MS)
    return {} if last is None else last.moves

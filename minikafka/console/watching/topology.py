"""A snapshot of the cluster's brokers, its quorum, and each partition's leader and ISR."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass
from functools import cached_property
from http import HTTPStatus
from typing import Final

from minikafka.console.arguments import RequestError
from minikafka.console.watching.brokers import BrokerCalls
from minikafka.operations import Broker, Survey, list_brokers
from minikafka.operations.cluster import describe_brokers
from minikafka.operations.topics import partition_states
from minikafka_client import (
    Admin,
    ClientError,
    PartitionInfo,
    QuorumDescription,
    TopicDescription,
    TopicPartition,
)

_QUORUM_TIMEOUT_MS: Final = 3000
_METADATA_TIMEOUT_MS: Final = 5000


@dataclass(frozen=True)
class Topology:
    """The cluster's metadata as reported by the broker `source_broker`.

    If the quorum could not be described, `quorum` is None and `quorum_error` holds the reason.
    """

    source_broker: int
    cluster_id: str
    brokers: list[Broker]
    quorum: QuorumDescription | None
    quorum_error: ClientError | None
    topics: dict[str, TopicDescription]

    @cached_property
    def partitions(self) -> dict[TopicPartition, PartitionInfo]:
        return dict(partition_states(self.topics))

    @cached_property
    def live(self) -> list[int]:
        """The ids of the brokers that are not fenced."""
        return [broker.node_id for broker in self.brokers if not broker.is_fenced]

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


def is_under_replicated(partition: PartitionInfo) -> bool:
    """Return whether a partition has a leader and at least one replica outside the ISR."""
    return partition.leader >= 0 and len(partition.isr) < len(partition.replicas)


async def read_topology(admin: Admin, calls: BrokerCalls, last: Topology | None) -> Topology:
    """Fetch the state of the cluster's brokers, quorum and partitions from one broker. Prefer a
    broker that can reach the controller, starting with the broker that supplied `last`.

    An isolated broker also responds, but with stale metadata. Alternating between brokers would
    make leaders appear to change back and forth. Raises ClientError if no broker responds.
    """
    if last is None:
        known = [each.node_id for each in await list_brokers(Survey(admin)) if not each.is_fenced]
    else:
        known = [last.source_broker, *(each for each in last.live if each != last.source_broker)]
    quorum = quorum_error = None
    try:
        source_broker, quorum = await calls.first(
            known, lambda node: admin.describe_quorum(node_id=node, timeout_ms=_QUORUM_TIMEOUT_MS)
        )
        known = [source_broker]
    except ClientError as error:
        quorum_error = error

    async def ask(node: int) -> tuple[str, list[Broker], dict[str, TopicDescription]]:
        cluster_id, brokers = await describe_brokers(Survey(admin), node)
        topics = await admin.describe_topics_at(node, timeout_ms=_METADATA_TIMEOUT_MS)
        return cluster_id, brokers, topics

    source_broker, (cluster_id, brokers, topics) = await calls.first(known, ask)
    return Topology(source_broker, cluster_id, brokers, quorum, quorum_error, topics)

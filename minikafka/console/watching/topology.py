"""Who leads what, at one moment: brokers, the quorum, and every partition's leader and ISR."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass
from functools import cached_property
from http import HTTPStatus
from typing import Final

from minikafka.console.asking import Refusal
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
    """As the broker `witness` has it. Without a `quorum`, `quorum_error` says why."""

    witness: int
    cluster_id: str
    brokers: list[Broker]
    quorum: QuorumDescription | None
    quorum_error: ClientError | None
    topics: dict[str, TopicDescription]

    @cached_property
    def partitions(self) -> dict[TopicPartition, PartitionInfo]:
        """Those of all topics."""
        return dict(partition_states(self.topics))

    @cached_property
    def live(self) -> list[int]:
        """The brokers that are not fenced."""
        return [broker.node_id for broker in self.brokers if not broker.is_fenced]

    @cached_property
    def replica_counts(self) -> Counter[int]:
        """By broker."""
        return Counter(broker for each in self.partitions.values() for broker in each.replicas)

    @cached_property
    def leader_counts(self) -> Counter[int]:
        """By broker; -1 counts the partitions without a leader."""
        return Counter(each.leader for each in self.partitions.values())

    def topic(self, name: str) -> TopicDescription:
        """Raises Refusal."""
        if name not in self.topics:
            raise Refusal(f"There is no topic {name}.", HTTPStatus.NOT_FOUND)
        return self.topics[name]


def is_under_replicated(partition: PartitionInfo) -> bool:
    """One without a leader is offline instead."""
    return partition.leader >= 0 and len(partition.isr) < len(partition.replicas)


async def read_topology(admin: Admin, calls: BrokerCalls, last: Topology | None) -> Topology:
    """Ask a broker that reaches the controller, and the same as last time if it still does.

    A broker that is cut off answers too, with old news, and two of them in turn would make leaders
    seem to change back and forth. Raises ClientError if no broker answers.
    """
    if last is None:
        known = [each.node_id for each in await list_brokers(Survey(admin)) if not each.is_fenced]
    else:
        known = [last.witness, *(each for each in last.live if each != last.witness)]
    quorum = quorum_error = None
    try:
        witness, quorum = await calls.first(
            known, lambda node: admin.describe_quorum(node_id=node, timeout_ms=_QUORUM_TIMEOUT_MS)
        )
        known = [witness]
    except ClientError as error:
        quorum_error = error

    async def ask(node: int) -> tuple[str, list[Broker], dict[str, TopicDescription]]:
        cluster_id, brokers = await describe_brokers(Survey(admin), node)
        topics = await admin.describe_topics_at(node, timeout_ms=_METADATA_TIMEOUT_MS)
        return cluster_id, brokers, topics

    witness, (cluster_id, brokers, topics) = await calls.first(known, ask)
    return Topology(witness, cluster_id, brokers, quorum, quorum_error, topics)

"""Metrics derived from the cluster metadata.

Every node has the metadata, but dashboards sum over nodes, so only one node may export each value.
A partition's leader reports that partition. The unfenced broker with the lowest id reports topics,
the broker count and offline partitions. The active controller reports the controller metrics, which
are 0 on standby controllers.
"""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING

from minikafka.protocol.ids import NO_LEADER
from minikafka.runtime.slices import Steps
from minikafka.server.metrics.exposition import label

if TYPE_CHECKING:
    from minikafka.server.metadata.delta import MetadataDelta
    from minikafka.server.metadata.image import MetadataImage, PartitionImage
    from minikafka.server.metrics.exposition import Exposition
    from minikafka.server.raft_runtime.manager import RaftManager
    from minikafka.server.settings.broker import BrokerSettings


class ClusterSeries:
    """Exports the metrics that are derived from the cluster metadata. It also watches the metadata
    to count ISR changes and unclean leader elections.
    """

    def __init__(self, quorum: RaftManager, settings: BrokerSettings) -> None:
        self._quorum = quorum
        self._settings = settings
        self._before = {name: each.partitions.copy() for name, each in quorum.image.topics.items()}
        self._isr_shrinks = self._isr_expands = self._unclean_elections = 0
        quorum.on_publish(self._publish)

    def _publish(self, image: MetadataImage, delta: MetadataDelta) -> None:
        for name in delta.deleted_topics:
            self._before.pop(name, None)
        for name, index in delta.changed_partitions:
            partitions, now = self._before.setdefault(name, {}), image.partition(name, index)
            if now is not None:
                self._count_change(partitions.get(index, now), now)
                partitions[index] = now

    def _count_change(self, before: PartitionImage, now: PartitionImage) -> None:
        if now.leader == before.leader == self._settings.node_id:
            self._isr_shrinks += not set(before.isr) <= set(now.isr)
            self._isr_expands += not set(now.isr) <= set(before.isr)
        elif now.leader not in (before.leader, NO_LEADER) and now.leader_recovery_state:
            self._unclean_elections += self._quorum.is_leader

    def write(self, out: Exposition) -> Steps[None]:
        """Write the cluster metrics. The metrics about partitions are omitted until the node has
        caught up with the metadata log.
        """
        image, node_id = self._quorum.image, self._settings.node_id
        unfenced = [each.broker_id for each in image.brokers.values() if not each.fenced]
        is_first = node_id == min(unfenced, default=None)
        counts: Counter[str] = Counter()
        if self._quorum.has_caught_up():
            yield from self._write_partitions(out, counts, is_first)
            if is_first:
                out.gauge("kafka_brokers", "Number of unfenced brokers.").add(len(unfenced))
        if self._settings.is_broker:
            self._write_broker(out, image)
        if self._settings.is_controller:
            counts["brokers"], counts["fenced"] = len(unfenced), len(image.brokers) - len(unfenced)
            self._write_controller(out, counts if self._quorum.is_leader else Counter())

    def _write_partitions(
        self, out: Exposition, counts: Counter[str], is_first: bool
    ) -> Steps[None]:
        node_id, prefix = self._settings.node_id, "kafka_topic_partition_"
        partitions = out.gauge("kafka_topic_partitions", "Number of partitions in the topic.")
        leader = out.gauge(
            f"{prefix}leader", "Broker id of the partition's leader, or -1 if it has none."
        )
        replicas = out.gauge(f"{prefix}replicas", "Number of replicas assigned to the partition.")
        in_sync = out.gauge(
            f"{prefix}in_sync_replica", "Number of in-sync replicas of the partition."
        )
        preferred = out.gauge(
            f"{prefix}leader_is_preferred",
            "1 if the partition's preferred replica is its leader, otherwise 0.",
        )
        under = out.gauge(
            f"{prefix}under_replicated_partition",
            "1 if the partition is under-replicated, otherwise 0.",
        )
        for topic in list(self._quorum.image.topics.values()):
            of_topic = label("topic", topic.name)
            counts["topics"] += 1
            counts["partitions"] += len(topic.partitions)
            if is_first:
                partitions.add(len(topic.partitions), of_topic)
            for index in list(topic.partitions):
                each = topic.partitions[index]
                is_offline, is_preferred = each.leader == NO_LEADER, each.leader == each.replicas[0]
                counts["offline"] += is_offline
                counts["not preferred"] += not is_preferred
                if each.leader == node_id or (is_offline and is_first):
                    labels = f'{of_topic},partition="{index}"'
                    leader.add(each.leader, labels)
                    replicas.add(len(each.replicas), labels)
                    in_sync.add(len(each.isr), labels)
                    preferred.add(is_preferred, labels)
                    wanted = len(each.replicas) - len(each.adding_replicas)
                    under.add(is_offline or len(each.isr) < wanted, labels)
                yield

    def _write_broker(self, out: Exposition, image: MetadataImage) -> None:
        prefix = "kafka_server_replicamanager_"
        out.counter(
            f"{prefix}isrshrinks_total",
            "Number of times that the ISR shrank in partitions that this broker leads.",
        ).add(self._isr_shrinks)
        out.counter(
            f"{prefix}isrexpands_total",
            "Number of times that the ISR grew in partitions that this broker leads.",
        ).add(self._isr_expands)
        own = image.brokers.get(self._settings.node_id)
        if own is not None and not own.fenced and own.endpoints:
            address = label("address", f"{own.endpoints[0].host}:{own.endpoints[0].port}")
            family = out.gauge("kafka_broker_info", "Id and first listener address of this broker.")
            family.add(1, f'id="{own.broker_id}",{address}')

    def _write_controller(self, out: Exposition, counts: Counter[str]) -> None:
        for name, help_text, value in (
            (
                "activecontrollercount",
                "1 if this node is the active controller, otherwise 0.",
                self._quorum.is_leader,
            ),
            ("activebrokercount", "Number of unfenced brokers.", counts["brokers"]),
            ("fencedbrokercount", "Number of fenced brokers.", counts["fenced"]),
            ("globaltopiccount", "Number of topics in the cluster.", counts["topics"]),
            ("globalpartitioncount", "Number of partitions in the cluster.", counts["partitions"]),
            ("offlinepartitionscount", "Number of partitions without a leader.", counts["offline"]),
            (
                "preferredreplicaimbalancecount",
                "Number of partitions that are not led by their preferred replica.",
                counts["not preferred"],
            ),
        ):
            out.gauge(f"kafka_controller_kafkacontroller_{name}", help_text).add(value)
        name = "kafka_controller_controllerstats_uncleanleaderelections_total"
        out.counter(
            name, "Number of unclean leader elections while this node was the active controller."
        ).add(self._unclean_elections)

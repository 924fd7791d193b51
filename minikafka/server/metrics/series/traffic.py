"""Metrics for this broker's produce and fetch traffic, per topic and in total."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from minikafka.runtime.slices import Steps
from minikafka.server.metrics.exposition import label
from minikafka.server.replication.topic_traffic import TopicTraffic

if TYPE_CHECKING:
    from uuid import UUID

    from minikafka.server.metadata.delta import MetadataDelta
    from minikafka.server.metadata.image import MetadataImage
    from minikafka.server.metrics.exposition import Exposition
    from minikafka.server.replication.partition import Partition
    from minikafka.server.replication.replica_manager import ReplicaManager

_COUNTERS: Final = (
    ("bytes_in", "bytesin", "Bytes that this broker has appended as the partition leader."),
    ("messages_in", "messagesin", "Records that this broker has appended as the partition leader."),
    ("bytes_out", "bytesout", "Bytes sent to consumers."),
    ("replication_bytes_out", "replicationbytesout", "Bytes sent to followers."),
    (
        "produce_requests",
        "totalproducerequests",
        "Number of produce requests, counted once for each partition in a request.",
    ),
    (
        "failed_produce_requests",
        "failedproducerequests",
        "Produce requests that failed unexpectedly.",
    ),
    (
        "fetch_requests",
        "totalfetchrequests",
        "Number of fetch requests, counted once for each partition in the response.",
    ),
    ("failed_fetch_requests", "failedfetchrequests", "Fetch requests that failed unexpectedly."),
)
"""Each entry holds a field of `TopicTraffic`, Kafka's name for the metric, and its help text."""


class BrokerTraffic:
    """Keeps the produce and fetch counters of each topic. All of a topic's replicas on this broker
    share the same counters.
    """

    def __init__(self, replicas: ReplicaManager) -> None:
        self._topics: dict[tuple[str, UUID], TopicTraffic] = {}
        self._of_deleted = {field: 0 for field, _, _ in _COUNTERS}
        """The final counts of deleted topics, which are kept so that the totals never decrease."""
        replicas.on_started.append(self._count)
        for partition in replicas:
            self._count(partition)

    def _count(self, partition: Partition) -> None:
        key = partition.topic, partition.topic_id
        partition.traffic = self._topics.setdefault(key, TopicTraffic())

    def publish(self, image: MetadataImage, delta: MetadataDelta) -> None:
        """Handle a metadata change by adding the traffic counts of any newly deleted topics to the
        broker-wide totals.
        """
        for name, topic in delta.deleted_topics.items():
            if (traffic := self._topics.pop((name, topic.topic_id), None)) is not None:
                for field in self._of_deleted:
                    self._of_deleted[field] += getattr(traffic, field)

    def write(self, out: Exposition) -> Steps[None]:
        """Write the broker's produce and fetch counters for each topic. As in Kafka, also write
        each counter's total without the `topic` label.
        """
        families = {
            field: out.counter(f"kafka_server_brokertopicmetrics_{name}_total", help_text)
            for field, name, help_text in _COUNTERS
        }
        overtaken = out.counter(
            "minikafka_overtaken_fetches_total",
            "Number of times that a consumer asked for records that were already deleted.",
        )
        sums = self._of_deleted.copy()
        for (name, _), traffic in self._topics.copy().items():
            labels = label("topic", name)
            overtaken.add(traffic.overtaken_fetches, labels)
            for field, family in families.items():
                family.add(value := getattr(traffic, field), labels)
                sums[field] += value
            yield
        for field, family in families.items():
            family.add(sums[field])

"""All nodes map a group to the same `__consumer_offsets` partition, also after restarts."""

from collections.abc import Sequence
from contextlib import AbstractContextManager, closing
from pathlib import Path

import pytest
from confluent_kafka import Consumer, KafkaException, TopicPartition
from harness.brokers.broker import Software, target
from harness.brokers.cluster import RunningCluster
from harness.waiting import wait_until

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.create_partitions import (
    CreatePartitionsRequest,
    CreatePartitionsTopic,
)

GROUPS = [f"group-{number}" for number in range(8)]
OFFSETS_TOPIC = "__consumer_offsets"


def consumer_of(cluster: RunningCluster, group: str) -> AbstractContextManager[Consumer]:
    return closing(Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": group}))


def commit(cluster: RunningCluster, group: str, offset: int) -> None:
    offsets = [TopicPartition("orders", 0, offset)]
    with consumer_of(cluster, group) as consumer:
        wait_until(
            lambda: consumer.commit(offsets=offsets, asynchronous=False), tolerate=KafkaException
        )


def committed_by(cluster: RunningCluster, group: str) -> int:
    with consumer_of(cluster, group) as consumer:
        # librdkafka does not retry while the coordinator moves or loads.
        (partition,) = wait_until(
            lambda: consumer.committed([TopicPartition("orders", 0)], timeout=30),
            lambda found: found[0].error is None,
            tolerate=KafkaException,
        )
        return partition.offset


def committed(cluster: RunningCluster) -> Sequence[int]:
    return [committed_by(cluster, group) for group in GROUPS]


@pytest.mark.slow
def test_offsets_are_found_while_three_nodes_restart_one_by_one(tmp_path: Path) -> None:
    """Apache Kafka lets the offsets topic grow, and then loses the offsets in the restarts."""
    with RunningCluster(tmp_path, settings={"offsets.topic.num.partitions": "4"}) as cluster:
        cluster.create_topic("orders")
        for number, group in enumerate(GROUPS):
            commit(cluster, group, number)
        wanted = CreatePartitionsTopic(name=OFFSETS_TOPIC, count=5, assignments=None)
        request = CreatePartitionsRequest(topics=[wanted], timeout_ms=30_000)
        (result,) = cluster.ask(request, 3).results
        if target() is Software.MINIKAFKA:
            assert result.error_code == ErrorCode.INVALID_PARTITIONS
        assert committed(cluster) == list(range(8))
        for node in cluster.nodes:
            cluster.wait_in_sync("orders", OFFSETS_TOPIC)
            node.stop()
            cluster.start()
            assert committed(cluster) == list(range(8))

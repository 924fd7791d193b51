"""A reassignment between broker processes respects the replication throttle."""

import time
from pathlib import Path

import pytest
from harness.brokers.cluster import RunningCluster
from harness.brokers.cluster_client import wait_for_partitions
from harness.protocol.peer import Topic, batch_of

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
    ReassignablePartition,
    ReassignableTopic,
)
from minikafka.protocol.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
)

RATE = 1_000_000
CHUNK = 256 << 10
CHUNKS = 12
TOPIC_RESOURCE, BROKER_RESOURCE = 2, 4


@pytest.mark.slow
def test_a_reassignment_is_throttled(tmp_path: Path) -> None:
    settings = {"replica.fetch.max.bytes": str(CHUNK)}
    with RunningCluster(tmp_path, settings=settings, first_id=1) as cluster:
        cluster.create_topic("moved", assignment=[[1, 2]])
        with cluster[1].peer(30) as peer:
            topic = Topic(peer, "moved")
            for _ in range(CHUNKS):
                assert topic.produce(batch_of(b"x" * CHUNK)).error_code == ErrorCode.NONE
            # At first the move is so slow that it cannot finish while the test checks the ISR.
            set_config(cluster, BROKER_RESOURCE, "1", "leader.replication.throttled.rate", 1000)
            replicas = "leader.replication.throttled.replicas"
            set_config(cluster, TOPIC_RESOURCE, "moved", replicas, "0:1")
            began = time.monotonic()
            move = ReassignableTopic(
                name="moved",
                partitions=[ReassignablePartition(partition_index=0, replicas=[1, 2, 3])],
            )
            cluster.ask(AlterPartitionReassignmentsRequest(topics=[move], timeout_ms=10_000), 0)
            wait_for_partitions(
                cluster, "the move", ["moved"], lambda each: 3 in each.replica_nodes
            )
            # Replicas that are in sync are not throttled.
            assert topic.produce(batch_of(b"beside")).error_code == ErrorCode.NONE
            assert cluster.partition("moved").isr_nodes == [1, 2]
            set_config(cluster, BROKER_RESOURCE, "1", "leader.replication.throttled.rate", RATE)
            cluster.wait_in_sync("moved", count=3)
            took_s = time.monotonic() - began
    # The last chunk may be sent without a delay.
    assert took_s > (CHUNKS - 1) * CHUNK / RATE * 0.9


def set_config(cluster: RunningCluster, kind: int, name: str, key: str, value: object) -> None:
    resource = AlterConfigsResource(
        resource_type=kind,
        resource_name=name,
        configs=[AlterableConfig(name=key, config_operation=0, value=str(value))],
    )
    (answer,) = cluster.ask(IncrementalAlterConfigsRequest(resources=[resource]), 1).responses
    assert answer.error_code == ErrorCode.NONE, answer

"""Moves a cluster of the oldest tested release of Apache Kafka to minikafka and back."""

from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from threading import Event

import confluent_kafka
import pytest
from harness.brokers import replicas
from harness.brokers.broker import Software
from harness.brokers.cluster import RunningCluster
from harness.brokers.cluster_node import Node
from harness.third_party import apache, contents

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
)
from minikafka.protocol.messages.api_versions import ApiVersionsRequest
from minikafka.protocol.messages.update_features import FeatureUpdateKey, UpdateFeaturesRequest

APACHE, OURS = Software.APACHE, Software.MINIKAFKA
TOPIC = GROUP = "orders"
INTERNAL = ("__transaction_state", "__consumer_offsets")
REPLICAS = ([1, 2, 3], [2, 3, 1], [3, 1, 2])
TIMEOUT_S = 120.0
PAUSE_S = 0.05


class Transactions:
    """Writes each number to all partitions and as a group's offset, and aborts every third."""

    def __init__(self, bootstrap: str) -> None:
        self.committed: list[int] = []
        self.stopping = Event()
        self._producer = confluent_kafka.Producer(
            {
                "bootstrap.servers": bootstrap,
                "transactional.id": "mover",
                "transaction.timeout.ms": 600_000,
                "reconnect.backoff.max.ms": 500,
                # If Kafka drops the group's coordinator from its metadata, librdkafka hangs until
                # another connection changes its state (librdkafka issue 5511).
                "connections.max.idle.ms": 5000,
            }
        )
        consumer = confluent_kafka.Consumer({"group.id": GROUP})
        self._group = consumer.consumer_group_metadata()
        consumer.close()

    def run(self) -> None:
        self._producer.init_transactions(TIMEOUT_S)
        number = 0
        while not self.stopping.wait(PAUSE_S):
            number += 1
            try:
                self._write(number)
            except confluent_kafka.KafkaException as error:
                if not error.args[0].txn_requires_abort():
                    raise
                self._producer.abort_transaction(TIMEOUT_S)

    def _write(self, number: int) -> None:
        producer = self._producer
        producer.begin_transaction()
        for index in range(len(REPLICAS)):
            producer.produce(TOPIC, b"%d" % number, partition=index)
        offsets = [confluent_kafka.TopicPartition(TOPIC, 0, number)]
        producer.send_offsets_to_transaction(offsets, self._group, TIMEOUT_S)
        assert producer.flush(TIMEOUT_S) == 0
        if number % 3:
            producer.commit_transaction(TIMEOUT_S)
            self.committed.append(number)
        else:
            producer.abort_transaction(TIMEOUT_S)


@contextmanager
def under_load(cluster: RunningCluster) -> Iterator[Callable[[], None]]:
    """Yield a function that waits for further commits. Verify all transactions afterwards."""
    load = Transactions(cluster.bootstrap)
    with ThreadPoolExecutor(1) as pool:
        writing = pool.submit(load.run)

        def wait_for_commits() -> None:
            goal = len(load.committed) + 3
            cluster.until(
                "further commits",
                lambda: writing.result() if writing.done() else len(load.committed) >= goal,
                TIMEOUT_S,
            )

        try:
            wait_for_commits()
            yield wait_for_commits
        finally:
            load.stopping.set()
        writing.result()

    def read() -> list[int]:
        return [int(e.value) for e in sorted(contents.read(cluster.bootstrap, TOPIC, partitions=3))]

    cluster.until("the last markers", lambda: read().count(load.committed[-1]) >= 3)
    assert read() == load.committed * 3
    assert contents.committed_offset(cluster.bootstrap, GROUP, TOPIC) == load.committed[-1]


@pytest.fixture
def cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[RunningCluster]:
    monkeypatch.setattr(apache, "command", apache.oldest_command)
    settings = {
        "offsets.topic.num.partitions": "3",
        "transaction.state.log.num.partitions": "3",
        # Each software must also load the other's snapshots.
        "metadata.log.max.record.bytes.between.snapshots": "2048",
    }
    cluster = RunningCluster(tmp_path, settings=settings, software=APACHE, first_id=1)
    try:
        for node in cluster.nodes:
            # Kafka escapes the padding of this id in meta.properties.
            node.format_for("c2l4dGVlbiBieXRlcyBpZA==", None, "--release-version", "3.9")
        cluster.start(TIMEOUT_S)
        for name in INTERNAL:
            cluster.create_topic(name, configs={"cleanup.policy": "compact"}, assignment=REPLICAS)
        cluster.create_topic(TOPIC, assignment=REPLICAS)
        yield cluster
    finally:
        cluster.kill()


def test_rolling_move_and_return_lose_no_transaction(cluster: RunningCluster) -> None:
    levels = feature_levels(cluster)
    with under_load(cluster) as wait_for_commits:

        def restart_as(software: Software, node: Node) -> None:
            if node.is_running:
                node.stop(TIMEOUT_S)
            wait_for_commits()
            node.software = software
            cluster.start(TIMEOUT_S)
            cluster.wait_in_sync(TOPIC, *INTERNAL, timeout_s=TIMEOUT_S)
            for name in (TOPIC, *INTERNAL):
                cluster.elect_preferred(name, len(REPLICAS))
            wait_for_commits()

        first = cluster.others(cluster.controller())[0]
        restart_as(OURS, first)
        assert_requests_are_forwarded(cluster, first)
        restart_as(OURS, kill_a_voter_beside_a_lagging_kafka(cluster, first))
        (last,) = (node for node in cluster.nodes if node.software is APACHE)
        restart_as(OURS, last)
        for node in cluster.nodes:
            restart_as(APACHE, node)
    assert feature_levels(cluster) == levels
    assert not any("Traceback" in node.output_file.read_text() for node in cluster.nodes)
    ends = []
    for index in range(len(REPLICAS)):
        with cluster.leader(TOPIC, index).peer(TIMEOUT_S) as peer:
            ends.append(peer.end_offset(TOPIC, index))
    cluster.kill()
    for index, end in enumerate(ends):
        replicas.assert_equal([node.log_dir for node in cluster.nodes], TOPIC, index, end)


def feature_levels(cluster: RunningCluster) -> dict[str, int]:
    request = ApiVersionsRequest(client_software_name="test", client_software_version="1")
    return {e.name: e.max_version_level for e in cluster.ask(request, 3).finalized_features}


def assert_requests_are_forwarded(cluster: RunningCluster, ours: Node) -> None:
    """Send the requests whose newest version the older controller lacks."""
    assert not cluster.ask(AlterPartitionReassignmentsRequest(), 1, [ours]).error_code
    update = FeatureUpdateKey(feature="metadata.version", max_version_level=999)
    answer = cluster.ask(UpdateFeaturesRequest(feature_updates=[update]), 2, [ours])
    assert answer.error_code == ErrorCode.INVALID_UPDATE_VERSION


def kill_a_voter_beside_a_lagging_kafka(cluster: RunningCluster, ours: Node) -> Node:
    """Kill and return a voter, if possible the leader, when only `ours` could succeed it."""
    leader = cluster.controller()
    behind, victim = sorted(cluster.others(ours), key=lambda node: node is leader)
    behind.pause()
    try:
        for name in "first", "second":  # The paused node's waiting fetch still gets the first.
            cluster.create_topic(name, assignment=[[victim.node_id, ours.node_id]])
        victim.kill()
    finally:
        behind.resume()
    assert cluster.controller() is ours
    return victim

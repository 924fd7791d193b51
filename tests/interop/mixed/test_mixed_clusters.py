"""Apache Kafka and minikafka share one quorum, replicate each other and hand over coordinators.

MINIKAFKA_INTEROP_TARGET=kafka replaces minikafka with Apache Kafka. A test that fails then is
wrong.
"""

from collections.abc import Callable, Iterator
from itertools import count
from pathlib import Path

import confluent_kafka
import pytest
from harness.brokers.broker import Software, target
from harness.brokers.cluster import RunningCluster
from harness.brokers.cluster_client import wait_for_preferred_leaders
from harness.brokers.cluster_node import Node
from long_runs.cluster_kills.loaded_cluster import Load, loaded
from long_runs.cluster_kills.run import PARTITIONS, TOPIC

from minikafka.protocol.errors import ErrorCode

OURS = target()
APACHE = Software.APACHE
TIMEOUT_S = 120.0
# librdkafka treats these errors as final, although they are transient. Apache Kafka returns them
# for about 100 ms after other brokers start to name it as the coordinator.
_MOVING = {
    confluent_kafka.KafkaError.NOT_COORDINATOR,
    confluent_kafka.KafkaError.COORDINATOR_LOAD_IN_PROGRESS,
}

KINDS = {
    "one-of-ours": [APACHE, APACHE, OURS],
    "two-of-ours": [OURS, OURS, APACHE],
}


@pytest.fixture(params=[False, True], ids=["static", "dynamic"])
def dynamic(request: pytest.FixtureRequest) -> bool:
    return bool(request.param)


@pytest.fixture(params=KINDS)
def cluster(
    request: pytest.FixtureRequest, dynamic: bool, tmp_path: Path
) -> Iterator[RunningCluster]:
    kinds = KINDS[request.param]
    # With this many partitions, every node coordinates some groups.
    settings = {"offsets.topic.num.partitions": "9"}
    with RunningCluster(
        tmp_path, settings=settings, software=kinds, first_id=1, dynamic=dynamic
    ) as running:
        yield running


def test_every_node_dies_in_turn(cluster: RunningCluster) -> None:
    """Kill and restart each node under load, whatever it leads."""
    with loaded(cluster) as load:
        for node in cluster.nodes:
            node.kill()
            load.wait_for_progress()
            node.spawn()
            wait_for_recovery(cluster, load)
        load.verify()


def test_nodes_of_either_kind_lead_the_quorum(cluster: RunningCluster) -> None:
    """Each node in turn becomes the quorum leader and creates a topic."""
    with loaded(cluster) as load:
        for node in cluster.nodes:
            leader = cluster.controller()
            if leader is not node:
                kill_leader_in_favour_of(cluster, leader, node)
                load.wait_for_progress()
                assert cluster.controller() is node
                leader.spawn()
                wait_for_recovery(cluster, load)
            cluster.create_topic(f"created-by-{node.node_id}", 2)
        load.verify()


def kill_leader_in_favour_of(cluster: RunningCluster, leader: Node, node: Node) -> None:
    """Kill the quorum leader at a moment when only `node` has the whole metadata log."""
    (behind,) = (other for other in cluster.nodes if other not in (leader, node))
    behind.pause()
    try:
        # The first record still reaches the paused node through its waiting fetch, but the second
        # does not.
        for name in "first", "second":
            topic = f"{name}-before-{node.node_id}"
            cluster.create_topic(topic, assignment=[[leader.node_id, node.node_id]])
        leader.kill()
    finally:
        behind.resume()


def test_nodes_of_either_kind_lead_partitions(cluster: RunningCluster) -> None:
    """Every node leads its preferred partition while the other two follow."""
    with loaded(cluster) as load:
        cluster.elect_preferred(TOPIC, PARTITIONS)
        wait_for_preferred_leaders(cluster, TOPIC)
        leaders = [cluster.leader(TOPIC, index).node_id for index in range(PARTITIONS)]
        assert leaders == cluster.node_ids
        load.wait_for_progress()
        cluster.wait_in_sync(TOPIC)
        load.verify()


def test_nodes_of_either_kind_coordinate_groups(cluster: RunningCluster) -> None:
    """Offsets that were committed to one software are found by the next coordinator."""
    with loaded(cluster) as load:
        load.wait_for_progress()
        for node in cluster.nodes:
            group = coordinated_by(cluster, node)
            commit(cluster, group, 42)
            assert committed(cluster, group) == 42
            node.kill()
            load.wait_for_progress()
            after = cluster.until(
                "another coordinator", lambda g=group, n=node: other(cluster, g, n)
            )
            # Apache Kafka's coordinator responds from the state at its high watermark. A new leader
            # learns that only after its followers have fetched, so at first it knows no offsets.
            cluster.until(
                f"node {after.node_id} to load the commit of node {node.node_id}",
                lambda g=group: committed(cluster, g) == 42,
            )
            commit(cluster, group, 43)
            node.spawn()
            wait_for_recovery(cluster, load)
            assert committed(cluster, group) == 43
        load.verify()


@pytest.mark.parametrize("static", [True, False], ids=["static", "dynamic"])
def test_cluster_is_migrated_in_place_and_back(static: bool, tmp_path: Path) -> None:
    """Migrate node by node from Apache Kafka to minikafka and back, under load and in place."""
    with (
        RunningCluster(tmp_path, software=APACHE, first_id=1, dynamic=not static) as cluster,
        loaded(cluster) as load,
    ):
        for software in (OURS, APACHE):
            for node in cluster.nodes:
                node.stop(TIMEOUT_S)
                load.wait_for_progress()
                node.software = software
                node.spawn()
                wait_for_recovery(cluster, load)
        load.verify()


def wait_for_recovery(cluster: RunningCluster, load: Load) -> None:
    cluster.wait_unfenced(TIMEOUT_S)
    topics = (TOPIC, "__consumer_offsets") if has_offsets(cluster) else (TOPIC,)
    cluster.wait_in_sync(*topics, timeout_s=TIMEOUT_S)
    load.wait_for_progress()


def has_offsets(cluster: RunningCluster) -> bool:
    (topic,) = cluster.metadata("__consumer_offsets").topics
    return bool(topic.error_code == ErrorCode.NONE)


def coordinated_by(cluster: RunningCluster, node: Node) -> str:
    """Return an unused group id that this node coordinates."""
    names = (f"group-{node.node_id}-{number}" for number in count())

    def next_name_if_coordinated() -> str | None:
        group = next(names)
        return group if cluster.coordinator(group) is node else None

    return cluster.until(f"a group of node {node.node_id}", next_name_if_coordinated)


def other(cluster: RunningCluster, group: str, node: Node) -> Node | None:
    found = cluster.coordinator(group)
    return None if found is node else found


def commit(cluster: RunningCluster, group: str, offset: int) -> None:
    consumer = consumer_of(cluster, group)
    try:
        topic_partition = confluent_kafka.TopicPartition(TOPIC, 0, offset)

        def done() -> bool:
            answered = unless_moving(
                lambda: consumer.commit(offsets=[topic_partition], asynchronous=False)
            )
            return bool(answered and answered[0].error is None)

        cluster.until("a commit", done)
    finally:
        consumer.close()


def committed(cluster: RunningCluster, group: str) -> int:
    consumer = consumer_of(cluster, group)
    try:
        topic_partition = confluent_kafka.TopicPartition(TOPIC, 0)
        (answered,) = cluster.until(
            f"a coordinator of {group} that answers",
            lambda: unless_moving(lambda: consumer.committed([topic_partition], TIMEOUT_S)),
        )
        assert answered.error is None, answered.error
        return int(answered.offset)
    finally:
        consumer.close()


def unless_moving(
    question: Callable[[], list[confluent_kafka.TopicPartition] | None],
) -> list[confluent_kafka.TopicPartition] | None:
    """Return the result of a call to a coordinator, or None while the coordinator is moving."""
    try:
        return question()
    except confluent_kafka.KafkaException as error:
        moving = error.args[0].code() in _MOVING
        if moving or error.args[0].retriable() or error.args[0].code() < 0:
            return None
        raise


def consumer_of(cluster: RunningCluster, group: str) -> confluent_kafka.Consumer:
    return confluent_kafka.Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": group})

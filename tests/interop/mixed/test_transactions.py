"""Tests transactions whose coordinator and partition leaders run different software.

Each transaction writes to a partition on every node and commits an offset on a node with the other
software, so verification requests and markers travel in both directions. confluent-kafka uses
version 1 of the transaction protocol, and the Java client uses version 2.
"""

from collections.abc import Iterator
from itertools import count
from uuid import uuid4

import pytest
from harness.brokers.broker import Software, target
from harness.brokers.cluster import RunningCluster
from harness.brokers.cluster_client import wait_for_preferred_leaders
from harness.brokers.cluster_node import Node
from harness.protocol.peer import Topic, batch_of
from harness.third_party import contents
from harness.third_party.transactional_producers import TransactionalProducer

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.init_producer_id import InitProducerIdRequest

INTERNAL = ("__transaction_state", "__consumer_offsets")
KINDS = (Software.APACHE, target(), target())
REPLICAS = ([0, 1, 2], [1, 0, 2], [2, 0, 1])
"""In every topic, node N leads partition N, and its successor runs the other software."""

both_ways = pytest.mark.parametrize(
    ("coordinator", "other"), [(0, 1), (1, 0)], ids=["kafka", "ours"]
)
both_protocols = pytest.mark.parametrize("library", ["confluent-kafka", "java"])


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningCluster]:
    settings = {"offsets.topic.num.partitions": "3", "transaction.state.log.num.partitions": "3"}
    with RunningCluster(
        tmp_path_factory.mktemp("mixed"), settings=settings, software=KINDS
    ) as running:
        for name in INTERNAL:
            running.create_topic(name, configs={"cleanup.policy": "compact"}, assignment=REPLICAS)
        yield running


@pytest.fixture
def topic(cluster: RunningCluster) -> str:
    """A new topic, created after all nodes are running and lead their partitions again."""
    cluster.start()
    for name in INTERNAL:
        cluster.wait_in_sync(name)
        cluster.elect_preferred(name, len(REPLICAS))
        wait_for_preferred_leaders(cluster, name)
    name = uuid4().hex
    cluster.create_topic(name, assignment=REPLICAS)
    return name


def key_of(cluster: RunningCluster, node: Node, prefix: str) -> str:
    """Return a name that this node coordinates, both as a transactional id and as a group id."""
    keys = (f"{prefix}-{number}" for number in count())
    return next(key for key in keys if cluster.coordinator(key, of_transaction=True) is node)


def transaction(value: str, offset: int) -> list[str]:
    return ["begin", *(f"send {index} {value}" for index in range(3)), f"offset {offset}"]


@both_ways
def test_leader_verifies_transactions_with_the_coordinator(
    cluster: RunningCluster, topic: str, coordinator: int, other: int
) -> None:
    name = key_of(cluster, cluster[coordinator], topic)
    request = InitProducerIdRequest(transactional_id=name, transaction_timeout_ms=60_000)

    def initialized() -> object:
        answer = cluster.ask(request, 4, [cluster[coordinator]])
        return None if answer.error_code else answer

    zombie, producer = (cluster.until("a producer id", initialized) for _ in range(2))
    with cluster[other].peer(60) as peer:
        partition = Topic(peer, topic)
        cluster.until(
            "the leader", lambda: not partition.produce(batch_of(b""), partition=other).error_code
        )
        for sender, version, code in (
            (producer, 10, ErrorCode.INVALID_TXN_STATE),
            (producer, 11, ErrorCode.TRANSACTION_ABORTABLE),
            (zombie, 12, ErrorCode.INVALID_PRODUCER_EPOCH),
            (producer, 12, ErrorCode.NONE),  # The leader adds the partition itself.
        ):
            batch = batch_of(
                b"not added",
                producer_id=sender.producer_id,
                producer_epoch=sender.producer_epoch,
                base_sequence=0,
                transactional=True,
            )
            answer = partition.produce(batch, version, partition=other, transactional_id=name)
            assert answer.error_code == code, version


@both_ways
@both_protocols
def test_transactions_complete_and_survive_a_coordinator_failure(
    cluster: RunningCluster, topic: str, coordinator: int, other: int, library: str
) -> None:
    name, group = (key_of(cluster, cluster[each], topic) for each in (coordinator, other))

    def assert_committed(values: list[bytes], offset: int) -> None:
        def read() -> list[bytes | None]:
            return [
                each.value for each in sorted(contents.read(cluster.bootstrap, topic, partitions=3))
            ]

        cluster.until("all markers", lambda: read().count(values[-1]) >= 3)
        assert read() == values * 3
        assert contents.committed_offset(cluster.bootstrap, group, topic) == offset

    with TransactionalProducer(library, cluster.bootstrap, name, topic, group) as producer:
        producer.do(*transaction("first", 1), "commit")
        producer.do(*transaction("aborted", 2), "abort")
        producer.do(*transaction("second", 3), "commit")
        assert_committed([b"first", b"second"], 3)

        producer.do(*transaction("inherited", 4))
        cluster[coordinator].kill()
        producer.do("commit")
        cluster.until(
            "the new coordinator",
            lambda: cluster.coordinator(name, of_transaction=True) is cluster[other],
        )
        assert_committed([b"first", b"second", b"inherited"], 4)

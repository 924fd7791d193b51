"""Followers track an open transaction, so a new leader can complete it."""

from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import Consumer, Producer
from harness.brokers.cluster import RunningCluster
from harness.protocol.peer import Topic

READ_COMMITTED = 1


def written(producer: Producer, value: str) -> None:
    producer.begin_transaction()
    producer.produce("orders", value)
    assert producer.flush(30) == 0


def state(answer: Any) -> tuple[int, int, list[int]]:
    """Return the high watermark, the last stable offset and the first aborted offsets."""
    aborted = [each.first_offset for each in answer.aborted_transactions]
    return answer.high_watermark, answer.last_stable_offset, aborted


def read_committed(cluster: RunningCluster, count: int) -> list[str]:
    consumer = Consumer(
        {
            "bootstrap.servers": cluster.bootstrap,
            "group.id": "readers",
            "topic.metadata.refresh.interval.ms": 5000,  # Or it can take five minutes to join.
            "auto.offset.reset": "earliest",
            "isolation.level": "read_committed",
        }
    )
    consumer.subscribe(["orders"])
    try:
        messages = consumer.consume(count, 60)
        assert not consumer.consume(1, 1), "more than was committed"
        return [message.value().decode() for message in messages]
    finally:
        consumer.close()


@pytest.mark.slow
def test_open_transaction_survives_the_loss_of_its_leader(tmp_path: Path) -> None:
    with RunningCluster(tmp_path) as cluster:
        cluster.create_topic("orders")
        producer = Producer(
            {"bootstrap.servers": cluster.bootstrap, "transactional.id": "orders-writer"}
        )
        producer.init_transactions(60)
        written(producer, "kept")
        producer.commit_transaction(30)
        written(producer, "dropped")
        producer.abort_transaction(30)
        written(producer, "open")
        for node in cluster.nodes:
            with node.peer(30) as peer:
                topic = Topic(peer, "orders")
                cluster.until(
                    f"the open transaction at {node.node_id}",
                    lambda topic=topic: (
                        state(topic.fetch(0, isolation_level=READ_COMMITTED))  # type: ignore[misc]
                        == (5, 4, [2])
                    ),
                )
        cluster.leader("orders").kill()
        producer.commit_transaction(60)
        assert read_committed(cluster, 2) == ["kept", "open"]

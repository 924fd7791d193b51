"""Groups can use every partition of `__consumer_offsets`, from the first request on."""

from pathlib import Path

import confluent_kafka
from harness.brokers.broker import RunningBroker

GROUPS = 60


def test_every_group_can_commit_while_the_offsets_topic_is_created(tmp_path: Path) -> None:
    """The first request creates the topic, and its 50 logs take several event loop iterations."""
    settings = {"offsets.topic.num.partitions": "50"}
    with RunningBroker(tmp_path / "broker", settings) as broker:
        with broker.connect() as wire:
            wire.create_topic("orders")
        topic_partition = confluent_kafka.TopicPartition("orders", 0, 7)
        for number in range(GROUPS):
            consumer = confluent_kafka.Consumer(
                {"bootstrap.servers": broker.bootstrap, "group.id": f"group-{number}"}
            )
            consumer.commit(offsets=[topic_partition], asynchronous=False)
            (committed,) = consumer.committed([topic_partition], timeout=30)
            assert committed.offset == 7
            consumer.close()

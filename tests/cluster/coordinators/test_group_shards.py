"""Groups can use every partition of `__consumer_offsets`, however early they ask for it."""

from functools import partial
from pathlib import Path

import confluent_kafka
from harness.brokers.broker import RunningBroker
from harness.waiting import wait_until

GROUPS = 60


def has_committed(consumer, topic_partition) -> bool:
    """librdkafka retries only twice, which can be over before a busy broker has created the log."""
    try:
        consumer.commit(offsets=[topic_partition], asynchronous=False)
    except confluent_kafka.KafkaException as error:
        if error.args[0].code() != confluent_kafka.KafkaError.NOT_COORDINATOR:
            raise
        return False
    return True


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
            wait_until(partial(has_committed, consumer, topic_partition))
            (committed,) = consumer.committed([topic_partition], timeout=30)
            assert committed.offset == 7
            consumer.close()

"""Tests a running broker whose disk fills up and is freed again, on a small real file system.

Apache Kafka takes a full directory offline. minikafka only rejects writes with KAFKA_STORAGE_ERROR
until there is free space again. The reserve is turned off, so that the writes themselves fail.
"""

import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import confluent_kafka
import pytest
from harness.brokers.broker import RunningBroker, Software, target
from harness.hosts.small_disk import SmallDisk, small_disk
from harness.protocol.peer import Peer, Topic, batch_of, batch_of_size, records_of
from harness.waiting import TIMEOUT_S, wait_until

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.create_topics import CreatableTopic, CreateTopicsRequest

BATCH_BYTES = 50_000
NO_RESERVE = {"minikafka.disk.reserve.bytes": "0"}

pytestmark = pytest.mark.skipif(
    target() is Software.APACHE, reason="Apache Kafka takes the directory offline"
)


@pytest.fixture
def disk(tmp_path: Path) -> Iterator[SmallDisk]:
    with small_disk(tmp_path / "small", 12 << 20) as mounted:
        yield mounted


@pytest.fixture
def broker(tmp_path: Path, disk: SmallDisk) -> Iterator[RunningBroker]:
    """A broker with its data on the small disk and its metadata log elsewhere."""
    settings = {
        **NO_RESERVE,
        "log.dirs": str(disk.path / "data"),
        "metadata.log.dir": str(tmp_path / "metadata"),
        "replica.high.watermark.checkpoint.interval.ms": "100",
        "log.flush.offset.checkpoint.interval.ms": "100",
    }
    with RunningBroker(tmp_path / "broker", settings) as running:
        yield running
        running.kill()


def produce_until_full(topic: Topic, batch: bytes) -> int:
    """Produce until the disk is full, and return the number of accepted batches."""
    for count in range(1000):
        answer = topic.produce(batch)
        if answer.error_code:
            assert answer.error_code == ErrorCode.KAFKA_STORAGE_ERROR
            assert (answer.base_offset, answer.log_start_offset) == (-1, -1)
            return count
    raise AssertionError("the disk never filled up")


def values_of(topic: Topic, end_offset: int) -> list[bytes | None]:
    values: list[bytes | None] = []
    while len(values) < end_offset:
        answer = topic.fetch(len(values))
        assert answer.error_code == ErrorCode.NONE
        assert answer.high_watermark == end_offset
        values += [record.value for record in records_of(_whole(answer.records))]
    return values


def _whole(records: Any) -> Any:
    return records[: len(records) // BATCH_BYTES * BATCH_BYTES or len(records)]


def test_produce_is_rejected_while_the_disk_is_full(
    broker: RunningBroker, peer: Peer, disk: SmallDisk
) -> None:
    topic = Topic.create(peer, "filled")
    batch = batch_of_size(BATCH_BYTES)
    disk.fill(leave_bytes=7 * BATCH_BYTES)
    taken = produce_until_full(topic, batch)
    assert taken >= 5
    expected = [record.value for record in records_of(batch)] * taken
    for version in (7, 12):
        assert topic.produce(batch, version).error_code == ErrorCode.KAFKA_STORAGE_ERROR
    # Reads continue, and the checkpoints that fail meanwhile do no harm.
    for _ in range(5):
        assert values_of(topic, taken) == expected
        time.sleep(0.1)
    disk.empty()
    wait_until(lambda: topic.produce(batch_of(b"again")).error_code == ErrorCode.NONE)
    wait_until(lambda: " is writable again" in broker.output_file.read_text())
    broker.kill()
    broker.start()
    with Peer(broker.host, broker.port) as again:
        topic.peer = again
        answer = produce_when_served(topic, batch_of(b"restarted"))
        assert answer.error_code == ErrorCode.NONE
        assert answer.base_offset == taken + 1
        assert values_of(topic, taken + 2)[:taken] == expected
    log = broker.output_file.read_text()
    assert log.count(" has run out of disk space; ") == 1
    assert "offline" not in log
    assert "Traceback" not in log


def produce_when_served(topic: Topic, batch: bytes) -> Any:
    """Produce, repeating the request until the broker knows and leads the partition."""
    not_yet = (ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
    return wait_until(lambda: topic.produce(batch), lambda answer: answer.error_code not in not_yet)


def test_an_idempotent_producer_loses_and_repeats_nothing(
    broker: RunningBroker, peer: Peer, disk: SmallDisk
) -> None:
    topic = Topic.create(peer, "patient")
    disk.fill(leave_bytes=3 * BATCH_BYTES)
    producer = confluent_kafka.Producer(
        {
            "bootstrap.servers": broker.bootstrap,
            "enable.idempotence": True,
            "linger.ms": 1,
            "batch.num.messages": 100,
            "retry.backoff.ms": 50,
            "retry.backoff.max.ms": 100,
        }
    )
    failures: list[Any] = []
    for number in range(1_000):
        producer.produce(
            topic.name,
            b"%d " % number + b"x" * 1000,
            on_delivery=lambda error, _: failures.append(error) if error else None,
        )
    wait_until(
        lambda: (
            producer.poll(0.05) >= 0
            and "has run out of disk space" in broker.output_file.read_text()
        )
    )
    assert len(producer) > 0
    disk.empty()
    assert producer.flush(TIMEOUT_S) == 0
    assert failures == []
    read: list[bytes | None] = []
    while len(read) < 1_000:
        read += [record.value for record in records_of(topic.fetch(len(read)).records)]
    assert [int((value or b"").split()[0]) for value in read] == list(range(1_000))


def test_topic_created_on_a_full_disk_works_once_space_is_freed(
    broker: RunningBroker, peer: Peer, disk: SmallDisk
) -> None:
    disk.fill()
    peer.call(_creation("late"), 7)
    topic = Topic(peer, "late")
    answer = produce_when_served(topic, batch_of(b"x"))
    assert answer.error_code == ErrorCode.KAFKA_STORAGE_ERROR
    disk.empty()
    wait_until(lambda: topic.produce(batch_of(b"y")).error_code == ErrorCode.NONE)
    assert [record.value for record in records_of(topic.fetch(0).records)] == [b"y"]


def test_metadata_changes_are_rejected_while_the_disk_is_full(
    tmp_path: Path, disk: SmallDisk
) -> None:
    settings = {**NO_RESERVE, "log.dirs": str(disk.path / "data")}
    with RunningBroker(tmp_path / "broker", settings) as broker:
        with Peer(broker.host, broker.port) as peer:
            topic = Topic.create(peer, "early")
            assert topic.produce(batch_of(b"x")).error_code == ErrorCode.NONE
            disk.fill()
            (refused,) = peer.call(_creation("late"), 7).topics
            assert refused.error_code == ErrorCode.KAFKA_STORAGE_ERROR
            assert "disk space for the metadata log" in refused.error_message
            assert records_of(topic.fetch(0).records)[0].value == b"x"
            disk.empty()
            (created,) = peer.call(_creation("late"), 7).topics
            assert created.error_code == ErrorCode.NONE
        assert broker.stop() == 0
        broker.start()
        with Peer(broker.host, broker.port) as peer:
            assert peer.describe_topic("late").error_code == ErrorCode.NONE


def _creation(name: str) -> CreateTopicsRequest:
    topic = CreatableTopic(name=name, num_partitions=1, replication_factor=1)
    return CreateTopicsRequest(topics=[topic], timeout_ms=30_000)

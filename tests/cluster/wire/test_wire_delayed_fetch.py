"""Tests delayed fetches on a real socket: which events complete them, and how quickly.

Every test here also passes against Apache Kafka (MINIKAFKA_INTEROP_TARGET=kafka).
"""

import select
import statistics
import time
from collections.abc import Callable, Iterator
from typing import Any

import pytest
from harness.brokers.broker import RunningBroker
from harness.protocol.peer import Peer, Topic, batch_of, batch_of_size, fetch_request, records_of
from harness.waiting import wait_until

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.delete_records import (
    DeleteRecordsPartition,
    DeleteRecordsRequest,
    DeleteRecordsTopic,
)
from minikafka.protocol.messages.fetch import FetchRequest
from minikafka.protocol.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
)

LONG_MS = 60_000
VERSIONS = [4, 12, 13, 18]
# Kafka may report the first even when the fetch names the topic by id.
GONE = {ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, ErrorCode.UNKNOWN_TOPIC_ID}
TOPIC_RESOURCE = 2


@pytest.fixture
def waiter(shared_broker: RunningBroker) -> Iterator[Peer]:
    """A second connection, for the fetch that waits."""
    with Peer(shared_broker.host, shared_broker.port) as connected:
        yield connected


@pytest.fixture
def make_topic(make_topic: Callable[..., Topic]) -> Callable[..., Topic]:
    """Extends the shared fixture: each partition of the new topic has one record."""

    def make(partitions: int = 1, **configs: str) -> Topic:
        topic = make_topic(partitions, **configs)
        for index in range(partitions):
            topic.produce(batch_of(b"first"), partition=index)
        return topic

    return make


def park(waiter: Peer, request: FetchRequest, version: int) -> None:
    """Send a fetch and check that the broker neither responds nor disconnects for 50 ms."""
    waiter.send(request, version)
    assert not select.select([waiter.socket], [], [], 0.05)[0], "the fetch did not wait"


def fetch_during(
    action: Callable[[Topic], object], make_topic: Callable[..., Topic], waiter: Peer, offset: int
) -> tuple[Any, bool]:
    """Run `action` while a fetch waits for more bytes than will arrive.

    Return the response, and whether it took the full wait. If the machine is so busy that the wait
    ends before the action does, try again with a longer wait.
    """
    for wait_s in (0.3, 3, 30):
        topic = make_topic()
        wanted = topic.fetch_topic({0: offset})
        started = time.perf_counter()
        waiter.send(fetch_request(wanted, min_bytes=5000, max_wait_ms=int(wait_s * 1000)), 12)
        select.select([waiter.socket], [], [], 0.05)
        action(topic)
        is_in_time = time.perf_counter() - started < wait_s - 0.01
        response = waiter.receive()
        if is_in_time:
            return response, time.perf_counter() - started >= wait_s - 0.01
    raise AssertionError("the action took longer than the longest wait")


def codes(response: Any) -> dict[int, int]:
    return {p.partition_index: p.error_code for t in response.responses for p in t.partitions}


@pytest.mark.parametrize("version", VERSIONS)
@pytest.mark.parametrize("isolation", [0, 1])
def test_a_produce_wakes_a_fetch(
    make_topic: Callable[..., Topic], waiter: Peer, version: int, isolation: int
) -> None:
    topic = make_topic(2)
    wanted = topic.fetch_topic({0: 1, 1: 1}, version)
    request = fetch_request(wanted, max_wait_ms=LONG_MS, isolation_level=isolation)
    park(waiter, request, version)
    topic.produce(batch_of(b"second"), partition=1, acks=1)
    response = waiter.receive()
    found = {p.partition_index: p for p in response.responses[0].partitions}
    assert [record.value for record in records_of(found[1].records)] == [b"second"]
    assert (found[0].error_code, len(found[0].records)) == (ErrorCode.NONE, 0)


def test_waiting_fetch_completes_within_milliseconds_of_a_produce(
    make_topic: Callable[..., Topic], waiter: Peer
) -> None:
    def median_wait_ms() -> float:
        topic = make_topic()
        waits_ms = []
        for offset in range(1, 21):
            request = fetch_request(topic.fetch_topic({0: offset}), max_wait_ms=LONG_MS)
            waiter.send(request, 12)
            topic.produce(batch_of(b"x"))
            produced = time.perf_counter()
            assert len(waiter.receive().responses[0].partitions[0].records) == len(batch_of(b"x"))
            waits_ms.append((time.perf_counter() - produced) * 1000)
        return statistics.median(waits_ms)

    # A busy machine can slow down any one round.
    wait_until(median_wait_ms, lambda median: median < 5)


def test_waiting_incremental_fetch_returns_only_changed_partitions(
    make_topic: Callable[..., Topic], waiter: Peer
) -> None:
    topic = make_topic(3)
    wanted = topic.fetch_topic(dict.fromkeys(range(3), 1))
    session_id = waiter.call(fetch_request(wanted, session_epoch=0), 12).session_id
    for epoch, index in ((1, 2), (2, 0)):
        request = fetch_request(
            topic.fetch_topic({2: 2}) if epoch == 2 else topic.fetch_topic({}),
            session_id=session_id,
            session_epoch=epoch,
            max_wait_ms=LONG_MS,
        )
        park(waiter, request, 12)
        topic.produce(batch_of(b"second"), partition=index)
        assert codes(waiter.receive()) == {index: ErrorCode.NONE}


def test_fetch_keeps_waiting_until_min_bytes_is_reached(
    make_topic: Callable[..., Topic], waiter: Peer
) -> None:
    topic = make_topic()
    request = fetch_request(topic.fetch_topic({0: 1}), min_bytes=500, max_wait_ms=LONG_MS)
    park(waiter, request, 12)
    batch = batch_of_size(200)
    for _ in range(3):
        topic.produce(batch)
    (partition,) = waiter.receive().responses[0].partitions
    assert len(partition.records) == 600


def test_fetch_returns_the_available_records_at_its_timeout(
    make_topic: Callable[..., Topic], waiter: Peer
) -> None:
    response, has_waited = fetch_during(
        lambda topic: topic.produce(batch_of_size(200)), make_topic, waiter, offset=1
    )
    (partition,) = response.responses[0].partitions
    assert has_waited
    assert (len(partition.records), partition.high_watermark) == (200, 2)


def test_request_behind_a_waiting_fetch_also_waits(
    make_topic: Callable[..., Topic], waiter: Peer
) -> None:
    topic = make_topic()
    waiter.send(fetch_request(topic.fetch_topic({0: 1}), max_wait_ms=200), 12)
    waiter.send(fetch_request(topic.fetch_topic({0: 0})), 12)
    sizes = [len(waiter.receive().responses[0].partitions[0].records) for _ in range(2)]
    assert sizes[0] == 0 < sizes[1]


def test_closing_connections_with_waiting_fetches_is_harmless(
    make_topic: Callable[..., Topic], shared_broker: RunningBroker
) -> None:
    topic = make_topic()
    for _ in range(50):
        with Peer(shared_broker.host, shared_broker.port) as gone:
            gone.send(fetch_request(topic.fetch_topic({0: 1}), max_wait_ms=LONG_MS), 12)
    assert topic.produce(batch_of(b"x")).error_code == ErrorCode.NONE


# --- topics that are deleted during a fetch or a session


@pytest.mark.parametrize("version", VERSIONS)
def test_deleting_the_topic_completes_a_waiting_fetch(
    make_topic: Callable[..., Topic], waiter: Peer, version: int
) -> None:
    topic, other = make_topic(), make_topic()
    alone = fetch_request(topic.fetch_topic({0: 1}, version), max_wait_ms=LONG_MS)
    park(waiter, alone, version)
    topic.peer.delete_topic(topic.name)
    (partition,) = waiter.receive().responses[0].partitions
    assert partition.error_code in GONE
    assert (partition.high_watermark, len(partition.records)) == (-1, 0)
    third = make_topic()
    beside = fetch_request(
        third.fetch_topic({0: 1}, version),
        other.fetch_topic({0: 1}, version),
        max_wait_ms=LONG_MS,
    )
    park(waiter, beside, version)
    other.peer.delete_topic(other.name)
    answered = waiter.receive().responses
    assert [t.partitions[0].error_code in GONE for t in answered] == [False, True]


@pytest.mark.parametrize("version", [12, 13, 18])
def test_session_survives_topic_deletion_and_recreation(
    make_topic: Callable[..., Topic], waiter: Peer, version: int
) -> None:
    topic, other = make_topic(), make_topic()
    wanted = [each.fetch_topic({0: 1}, version) for each in (topic, other)]
    session_id = waiter.call(fetch_request(*wanted, session_epoch=0), version).session_id
    incremental = {"session_id": session_id, "max_wait_ms": LONG_MS}
    park(waiter, fetch_request(session_epoch=1, **incremental), version)
    topic.peer.delete_topic(topic.name)
    assert codes(waiter.receive())[0] in GONE
    # The error is repeated, but only after the wait, because the other partition is fine.
    brief = {"session_id": session_id, "max_wait_ms": 50}
    assert codes(waiter.call(fetch_request(session_epoch=2, **brief), version))[0] in GONE
    again = Topic.create(topic.peer, topic.name)
    again.produce(batch_of(b"anew"))
    found = codes(waiter.call(fetch_request(session_epoch=3, **brief), version))
    # By name, the new topic is found. The old id never returns, and Kafka may report
    # INCONSISTENT_TOPIC_ID.
    assert found == {0: ErrorCode.NONE} or found[0] in GONE | {ErrorCode.INCONSISTENT_TOPIC_ID}
    forgotten = [topic.forgotten(0, version=version)] if version >= 13 else []
    request = fetch_request(
        again.fetch_topic({0: 0}, version),
        session_id=session_id,
        session_epoch=4,
        forgotten_topics_data=forgotten,
    )
    (answered,) = waiter.call(request, version).responses
    assert [r.value for r in records_of(answered.partitions[0].records)] == [b"anew"]


def test_recreated_topic_wakes_a_fetch_by_name(
    make_topic: Callable[..., Topic], waiter: Peer
) -> None:
    topic = make_topic()
    session_id = waiter.call(
        fetch_request(topic.fetch_topic({0: 0}), session_epoch=0), 12
    ).session_id
    topic.peer.delete_topic(topic.name)
    again = Topic.create(topic.peer, topic.name)
    # This fetch tells the session that the new partition is empty.
    park_or_news = fetch_request(session_id=session_id, session_epoch=1, max_wait_ms=300)
    waiter.call(park_or_news, 12)
    park(waiter, fetch_request(session_id=session_id, session_epoch=2, max_wait_ms=LONG_MS), 12)
    again.produce(batch_of(b"anew"))
    (partition,) = waiter.receive().responses[0].partitions
    assert [r.value for r in records_of(partition.records)] == [b"anew"]


def test_a_deleted_topic_can_be_created_again_and_written(make_topic: Callable[..., Topic]) -> None:
    topic = make_topic()
    old_id = topic.topic_id
    for life in range(3):
        topic.peer.delete_topic(topic.name)
        assert topic.produce(batch_of(b"x")).error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
        topic.topic_id = old_id
        assert topic.produce(batch_of(b"x"), 13).error_code == ErrorCode.UNKNOWN_TOPIC_ID
        topic = Topic.create(topic.peer, topic.name)
        assert topic.produce(batch_of(b"%d" % life), 12).base_offset == 0
        assert topic.produce(batch_of(b"%d" % life), 13).base_offset == 1
        assert [r.value for r in records_of(topic.fetch(0).records)] == [b"%d" % life] * 2


# --- deleted records


def delete_records(topic: Topic, offset: int) -> None:
    partition = DeleteRecordsPartition(partition_index=0, offset=offset)
    wanted = DeleteRecordsTopic(name=topic.name, partitions=[partition])
    response = topic.peer.call(DeleteRecordsRequest(topics=[wanted], timeout_ms=5000), 2)
    assert response.topics[0].partitions[0].error_code == ErrorCode.NONE


def test_deleting_records_under_a_waiting_fetch_is_out_of_range(
    make_topic: Callable[..., Topic], waiter: Peer
) -> None:
    response, _ = fetch_during(lambda topic: delete_records(topic, 1), make_topic, waiter, offset=0)
    assert codes(response) == {0: ErrorCode.OFFSET_OUT_OF_RANGE}


def test_session_reports_the_new_log_start_offset(
    make_topic: Callable[..., Topic], waiter: Peer
) -> None:
    topic = make_topic()
    session_id = waiter.call(
        fetch_request(topic.fetch_topic({0: 1}), session_epoch=0), 12
    ).session_id
    assert waiter.call(fetch_request(session_id=session_id, session_epoch=1), 12).responses == []
    delete_records(topic, 1)
    response = waiter.call(fetch_request(session_id=session_id, session_epoch=2), 12)
    (partition,) = response.responses[0].partitions
    assert (partition.log_start_offset, len(partition.records)) == (1, 0)
    assert waiter.call(fetch_request(session_id=session_id, session_epoch=3), 12).responses == []


def test_produce_reports_the_new_log_start_offset(make_topic: Callable[..., Topic]) -> None:
    topic = make_topic()
    delete_records(topic, 1)
    assert topic.produce(batch_of(b"x")).log_start_offset == 1


# --- dynamic config changes


def configure(topic: Topic, key: str, value: str) -> None:
    resource = AlterConfigsResource(
        resource_type=TOPIC_RESOURCE,
        resource_name=topic.name,
        configs=[AlterableConfig(name=key, config_operation=0, value=value)],
    )
    response = topic.peer.call(IncrementalAlterConfigsRequest(resources=[resource]), 1)
    assert response.responses[0].error_code == ErrorCode.NONE


def test_new_max_message_bytes_takes_effect(make_topic: Callable[..., Topic]) -> None:
    topic = make_topic()
    batch = batch_of_size(2000)
    assert topic.produce(batch).error_code == ErrorCode.NONE
    configure(topic, "max.message.bytes", "1999")
    wait_until(lambda: topic.produce(batch).error_code == ErrorCode.MESSAGE_TOO_LARGE)
    configure(topic, "max.message.bytes", "2000")
    wait_until(lambda: topic.produce(batch).error_code == ErrorCode.NONE)


def test_new_timestamp_type_takes_effect(make_topic: Callable[..., Topic]) -> None:
    topic = make_topic()
    configure(topic, "message.timestamp.type", "LogAppendTime")
    wait_until(lambda: topic.produce(batch_of(b"x")).log_append_time_ms != -1)
    configure(topic, "message.timestamp.type", "CreateTime")
    wait_until(lambda: topic.produce(batch_of(b"x")).log_append_time_ms == -1)


def test_a_new_codec_takes_effect(make_topic: Callable[..., Topic]) -> None:
    topic = make_topic()
    configure(topic, "compression.type", "gzip")

    def compressed() -> bool:
        offset = topic.produce(batch_of(b"x" * 1000)).base_offset
        return len(topic.fetch(offset).records) < 500

    wait_until(compressed)


def test_new_timestamp_bound_takes_effect(make_topic: Callable[..., Topic]) -> None:
    topic = make_topic()
    old = batch_of(b"x", timestamp=1)
    assert topic.produce(old).error_code == ErrorCode.NONE
    configure(topic, "message.timestamp.before.max.ms", "1000")
    wait_until(lambda: topic.produce(old).error_code == ErrorCode.INVALID_TIMESTAMP)


def test_new_cleanup_policy_takes_effect(make_topic: Callable[..., Topic]) -> None:
    topic = make_topic()
    configure(topic, "cleanup.policy", "compact")
    wait_until(lambda: topic.produce(batch_of(b"x")).error_code == ErrorCode.INVALID_RECORD)

"""Tests Fetch without sessions on a real socket: size limits, errors and waiting.

Every test here also passes against Apache Kafka (MINIKAFKA_INTEROP_TARGET=kafka).
"""

import time
import uuid
from typing import Any

import pytest
from harness.protocol.peer import (
    Peer,
    Topic,
    batch_of,
    batch_of_size,
    batches_of,
    fetch_request,
    framed,
    records_of,
)
from harness.waiting import wait_until

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.delete_records import (
    DeleteRecordsPartition,
    DeleteRecordsRequest,
    DeleteRecordsTopic,
)
from minikafka.protocol.messages.fetch import FetchRequest, ReplicaState
from minikafka.records.batch import INT16, read_header
from minikafka.records.compression import Codec

BATCH_BYTES = 3151
TICK_S = 0.001
"""A wait may end this much early, because the broker's clock counts whole milliseconds."""


@pytest.fixture
def topic(peer: Peer) -> Topic:
    """A topic with three partitions, each with ten batches of 3151 bytes."""
    topic = Topic.create(peer, f"fetch-{uuid.uuid4()}", 3)
    batch = batch_of_size(BATCH_BYTES)
    for _ in range(10):
        peer.send(topic.produce_request(dict.fromkeys(range(3), batch), acks=1), 12)
        peer.receive()
    return topic


def sizes(peer: Peer, request: FetchRequest, version: int = 12) -> dict[int, int]:
    """Fetch one topic, and return the bytes received for each partition, in response order."""
    (answered,) = peer.call(request, version).responses
    return {p.partition_index: len(p.records) for p in answered.partitions}


# --- size limits


@pytest.mark.parametrize("limit", [5000, 7000, 10000, 3151, 6302, 31510])
@pytest.mark.parametrize("version", [4, 12, 18])
def test_response_is_truncated_at_partition_max_bytes(
    topic: Topic, limit: int, version: int
) -> None:
    wanted = topic.fetch_topic({0: 0}, version, partition_max_bytes=limit)
    assert sizes(topic.peer, fetch_request(wanted), version) == {0: limit}


@pytest.mark.parametrize("limit", [0, 1, 100, 3150])
def test_first_batch_is_returned_even_if_it_exceeds_the_limit(topic: Topic, limit: int) -> None:
    by_partition = fetch_request(topic.fetch_topic({0: 0, 1: 0}, partition_max_bytes=limit))
    by_request = fetch_request(topic.fetch_topic({0: 0, 1: 0}), max_bytes=limit)
    for request in (by_partition, by_request):
        assert sizes(topic.peer, request) == {0: BATCH_BYTES, 1: 0}


@pytest.mark.parametrize(
    ("limit", "expected"),
    [
        (3151, [3151, 0, 0]),
        (6301, [6301, 0, 0]),
        (31510, [31510, 0, 0]),
        (31511, [31510, 0, 0]),
        (34660, [31510, 0, 0]),
        (34661, [31510, 3151, 0]),
        (40000, [31510, 8490, 0]),
        (94530, [31510, 31510, 31510]),
    ],
)
def test_a_later_partition_gets_nothing_if_its_first_batch_does_not_fit(
    topic: Topic, limit: int, expected: list[int]
) -> None:
    wanted = topic.fetch_topic({0: 0, 1: 0, 2: 0})
    answered = sizes(topic.peer, fetch_request(wanted, max_bytes=limit))
    assert [answered[index] for index in range(3)] == expected


def test_empty_partition_does_not_use_up_the_first_batch_exception(topic: Topic) -> None:
    wanted = topic.fetch_topic({0: 10, 1: 0, 2: 0}, partition_max_bytes=1)
    answered = sizes(topic.peer, fetch_request(wanted))
    assert [answered[index] for index in range(3)] == [0, BATCH_BYTES, 0]


@pytest.mark.parametrize("version", [4, 11, 12, 18])
def test_offset_inside_a_batch_returns_the_whole_batch(peer: Peer, version: int) -> None:
    topic = Topic.create(peer, f"fetch-{uuid.uuid4()}")
    for values in ((b"a", b"b", b"c"), (b"d",)):
        topic.produce(batch_of(*values))
    for offset, first in ((0, 0), (1, 0), (2, 0), (3, 3)):
        answer = topic.fetch(offset, version)
        assert records_of(answer.records)[0].offset == first
        assert read_header(batches_of(answer.records)[-1]).next_offset == 4


def test_response_of_several_megabytes_arrives_intact(topic: Topic) -> None:
    big = batch_of_size(1_000_000)
    offsets = [topic.produce(big).base_offset for _ in range(5)]
    records = topic.fetch(offsets[0], partition_max_bytes=50 << 20).records
    assert [bytes(batch[61:]) for batch in batches_of(records)] == [big[61:]] * 5


# --- fields


def test_fetch_at_the_log_end_returns_only_offsets(topic: Topic) -> None:
    answer = topic.fetch(10)
    assert answer.error_code == ErrorCode.NONE
    assert len(answer.records) == 0
    assert answer.records is not None
    assert (answer.high_watermark, answer.last_stable_offset, answer.log_start_offset) == (
        10,
        10,
        0,
    )
    assert answer.preferred_read_replica == -1
    assert answer.diverging_epoch is None or answer.diverging_epoch.epoch == -1


@pytest.mark.parametrize(("isolation", "aborted"), [(0, None), (1, [])])
@pytest.mark.parametrize("offset", [0, 10])
def test_only_read_committed_lists_aborted_transactions(
    topic: Topic, isolation: int, aborted: list[Any] | None, offset: int
) -> None:
    request = fetch_request(topic.fetch_topic({0: offset}), isolation_level=isolation)
    (partition,) = topic.peer.call(request, 12).responses[0].partitions
    assert partition.aborted_transactions == aborted
    assert partition.last_stable_offset == 10


@pytest.mark.parametrize("version", [0, 1, 2, 3, 19, -1])
def test_unsupported_versions_close_the_connection(peer: Peer, version: int) -> None:
    frame = bytearray(framed(fetch_request(), 4))
    frame[6:8] = INT16.pack(version)
    peer.socket.sendall(frame)
    assert peer.is_closed()


# --- errors


@pytest.mark.parametrize("version", [4, 12, 13, 18])
@pytest.mark.parametrize("offset", [-1, -5, 11, 2**62])
def test_out_of_range_response_has_no_offsets(topic: Topic, version: int, offset: int) -> None:
    # An error is returned without waiting.
    answer = topic.fetch(offset, version, max_wait_ms=60_000)
    assert answer.error_code == ErrorCode.OFFSET_OUT_OF_RANGE
    assert (answer.high_watermark, answer.last_stable_offset) == (-1, -1)
    assert answer.log_start_offset == -1
    assert len(answer.records) == 0
    assert answer.aborted_transactions is None


def test_an_offset_below_the_log_start_is_out_of_range(topic: Topic) -> None:
    delete_records(topic, 4)
    assert topic.fetch(3).error_code == ErrorCode.OFFSET_OUT_OF_RANGE
    answer = topic.fetch(4)
    assert (answer.error_code, answer.log_start_offset) == (ErrorCode.NONE, 4)
    assert batches_of(answer.records)[0][:8] == bytes([0, 0, 0, 0, 0, 0, 0, 4])


def test_log_start_inside_a_batch_still_returns_the_whole_batch(peer: Peer) -> None:
    topic = Topic.create(peer, f"fetch-{uuid.uuid4()}")
    topic.produce(batch_of(b"a", b"b", b"c"))
    delete_records(topic, 2)
    assert topic.fetch(1).error_code == ErrorCode.OFFSET_OUT_OF_RANGE
    answer = topic.fetch(2)
    assert records_of(answer.records)[0].offset == 0
    assert answer.log_start_offset == 2


def delete_records(topic: Topic, offset: int) -> None:
    partition = DeleteRecordsPartition(partition_index=0, offset=offset)
    request = DeleteRecordsRequest(
        topics=[DeleteRecordsTopic(name=topic.name, partitions=[partition])], timeout_ms=5000
    )
    (answered,) = topic.peer.call(request, 2).topics
    assert answered.partitions[0].error_code == ErrorCode.NONE
    assert answered.partitions[0].low_watermark == offset


@pytest.mark.parametrize("isolation", [0, 1])
def test_unknown_topics_ids_and_partitions(topic: Topic, isolation: int) -> None:
    unknown = Topic(topic.peer, f"unknown-{uuid.uuid4()}", uuid.UUID(int=9 << 64))
    unnamed = Topic(topic.peer, "", uuid.UUID(int=0))
    for version, asked, partition, code in (
        (4, unknown, 0, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION),
        (12, unknown, 0, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION),
        (12, unnamed, 0, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION),
        (13, unknown, 0, ErrorCode.UNKNOWN_TOPIC_ID),
        (18, unnamed, 0, ErrorCode.UNKNOWN_TOPIC_ID),
        (12, topic, 99, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION),
        (13, topic, 99, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION),
        (12, topic, -1, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION),
    ):
        answer = asked.fetch(
            0, version, partition=partition, isolation_level=isolation, max_wait_ms=60_000
        )
        assert answer.error_code == code, (version, asked.name, partition)
        assert (answer.high_watermark, answer.log_start_offset) == (-1, -1)
        assert len(answer.records) == 0
        assert answer.aborted_transactions == []


@pytest.mark.parametrize(
    ("epoch", "code"),
    [
        (-1, ErrorCode.NONE),
        (0, ErrorCode.NONE),
        (1, ErrorCode.UNKNOWN_LEADER_EPOCH),
        (7, ErrorCode.UNKNOWN_LEADER_EPOCH),
        (-2, ErrorCode.NONE),
    ],
)
def test_the_clients_leader_epoch_is_checked(topic: Topic, epoch: int, code: int) -> None:
    for version in (9, 12, 13):
        answer = topic.fetch(0, version, current_leader_epoch=epoch, max_wait_ms=60_000)
        assert answer.error_code == code
        assert bool(answer.records) == (code == ErrorCode.NONE)


@pytest.mark.parametrize("version", [12, 13, 18])
def test_last_fetched_epoch_detects_divergence(topic: Topic, version: int) -> None:
    """This log has only epoch 0, which ends at offset 10 (KIP-595)."""
    agrees = topic.fetch(5, version, last_fetched_epoch=0)
    assert (agrees.error_code, bool(agrees.records)) == (ErrorCode.NONE, True)
    beyond = topic.fetch(15, version, last_fetched_epoch=0, max_wait_ms=60_000)
    assert (beyond.error_code, len(beyond.records), beyond.high_watermark) == (
        ErrorCode.NONE,
        0,
        10,
    )
    assert (beyond.diverging_epoch.epoch, beyond.diverging_epoch.end_offset) == (0, 10)
    never_had = topic.fetch(5, version, last_fetched_epoch=5)
    assert never_had.error_code == ErrorCode.OFFSET_OUT_OF_RANGE


def test_a_deleted_offset_is_out_of_range_whatever_epoch_it_had(topic: Topic) -> None:
    delete_records(topic, 4)
    assert topic.fetch(3, last_fetched_epoch=0).error_code == ErrorCode.OFFSET_OUT_OF_RANGE


@pytest.mark.parametrize("replica_id", [0, 1, 99])
@pytest.mark.parametrize("version", [11, 14, 15, 18])
def test_replica_fetch_from_a_non_follower_is_rejected(
    topic: Topic, replica_id: int, version: int
) -> None:
    request = fetch_request(topic.fetch_topic({0: 0}, version), max_wait_ms=60_000)
    if version >= 15:
        request.replica_state = ReplicaState(replica_id=replica_id, replica_epoch=-1)
    else:
        request.replica_id = replica_id
    response = topic.peer.call(request, version)
    assert response.error_code == ErrorCode.NONE
    (partition,) = response.responses[0].partitions
    assert (partition.error_code, len(partition.records)) == (ErrorCode.NOT_LEADER_OR_FOLLOWER, 0)
    request.topics = [topic.fetch_topic({0: 0}, version, current_leader_epoch=0)]
    (partition,) = topic.peer.call(request, version).responses[0].partitions
    assert (partition.error_code, len(partition.records)) == (ErrorCode.UNKNOWN_LEADER_EPOCH, 0)


def test_last_entry_for_a_repeated_partition_wins(topic: Topic) -> None:
    wanted = topic.fetch_topic({0: 9})
    wanted.partitions += topic.fetch_topic({0: 8}).partitions
    assert sizes(topic.peer, fetch_request(wanted)) == {0: 2 * BATCH_BYTES}
    response = topic.peer.call(
        fetch_request(topic.fetch_topic({0: 9, 1: 9}), topic.fetch_topic({0: 8})), 12
    )
    answered = [(p.partition_index, len(p.records)) for p in response.responses[0].partitions]
    assert answered == [(0, 2 * BATCH_BYTES), (1, BATCH_BYTES)]


@pytest.mark.parametrize("version", [4, 7, 12, 13])
@pytest.mark.parametrize("isolation", [-1, 2])
def test_an_unknown_isolation_is_an_unknown_error(
    topic: Topic, version: int, isolation: int
) -> None:
    request = fetch_request(topic.fetch_topic({0: 0}, version), isolation_level=isolation)
    response = topic.peer.call(request, version)
    assert response.error_code == (
        ErrorCode.UNKNOWN_SERVER_ERROR if version >= 7 else ErrorCode.NONE
    )
    codes = [p.error_code for answered in response.responses for p in answered.partitions]
    assert codes == ([ErrorCode.UNKNOWN_SERVER_ERROR] if version < 13 else [])


@pytest.mark.parametrize("version", [4, 9, 10])
@pytest.mark.parametrize("configs", [{}, {"compression.type": "zstd"}], ids=["batch", "topic"])
def test_zstd_is_served_in_every_version(peer: Peer, version: int, configs: dict[str, str]) -> None:
    """Before version 10, older brokers returned UNSUPPORTED_COMPRESSION_TYPE. Kafka 4 does not."""
    topic = Topic.create(peer, f"zstd-{uuid.uuid4()}", 1, configs)
    topic.produce(batch_of(b"x" * 500, codec=Codec.ZSTD))
    answer = topic.fetch(0, version)
    assert answer.error_code == ErrorCode.NONE
    assert [record.value for record in records_of(answer.records)] == [b"x" * 500]


# --- waiting


def assert_waits_its_full_time(peer: Peer, request: FetchRequest, version: int = 12) -> None:
    """Check that the response comes after `max_wait_ms`, and not much later.

    A busy machine can delay any one response, so a late response leads to another attempt.
    """

    def seconds() -> float:
        started = time.perf_counter()
        peer.call(request, version)
        elapsed = time.perf_counter() - started
        assert elapsed >= request.max_wait_ms / 1000 - TICK_S
        return elapsed

    wait_until(seconds, lambda elapsed: elapsed < 2, what="a response within 2 s")


def test_fetch_waits_only_while_below_min_bytes(topic: Topic) -> None:
    wanted = topic.fetch_topic({0: 9, 1: 10})
    assert_waits_its_full_time(topic.peer, fetch_request(wanted, min_bytes=3152, max_wait_ms=200))
    for min_bytes in (3151, 1, 0, -1):
        request = fetch_request(wanted, min_bytes=min_bytes, max_wait_ms=60_000)
        topic.peer.call(request, 12)
    at_the_end = topic.fetch_topic({0: 10, 1: 10})
    for min_bytes in (0, -1):
        request = fetch_request(at_the_end, min_bytes=min_bytes, max_wait_ms=60_000)
        topic.peer.call(request, 12)
    assert_waits_its_full_time(topic.peer, fetch_request(at_the_end, max_wait_ms=100))


def test_fetch_with_max_bytes_below_min_bytes_waits_until_its_timeout(topic: Topic) -> None:
    wanted = topic.fetch_topic({0: 0}, partition_max_bytes=5000)
    assert_waits_its_full_time(topic.peer, fetch_request(wanted, min_bytes=5001, max_wait_ms=100))


def test_fetch_without_partitions_returns_immediately(peer: Peer) -> None:
    assert peer.call(fetch_request(max_wait_ms=60_000), 12).responses == []


@pytest.mark.parametrize("max_wait_ms", [0, -1])
def test_fetch_without_max_wait_returns_immediately(topic: Topic, max_wait_ms: int) -> None:
    answer = topic.fetch(10, max_wait_ms=max_wait_ms, min_bytes=100)
    assert answer.high_watermark == 10


def test_an_error_found_while_reading_does_not_wait(topic: Topic) -> None:
    wanted = topic.fetch_topic({0: 10, 1: 99})
    (answered,) = topic.peer.call(fetch_request(wanted, max_wait_ms=60_000), 12).responses
    codes = {p.partition_index: p.error_code for p in answered.partitions}
    assert codes == {0: ErrorCode.NONE, 1: ErrorCode.OFFSET_OUT_OF_RANGE}


def test_unknown_partitions_come_last_in_the_response(topic: Topic) -> None:
    unknown = Topic(topic.peer, "unknown").fetch_topic({0: 0})
    known = topic.fetch_topic({7: 0, 0: 0})
    topics = topic.peer.call(fetch_request(unknown, known), 12).responses
    found = [(each.topic, p.partition_index) for each in topics for p in each.partitions]
    assert found == [(topic.name, 0), ("unknown", 0), (topic.name, 7)]


@pytest.mark.parametrize("version", [12, 13])
def test_unknown_topic_waits_if_a_known_topic_is_also_fetched(topic: Topic, version: int) -> None:
    known = topic.fetch_topic({0: 10}, version)
    unknown = Topic(topic.peer, "unknown", uuid.UUID(int=9 << 64)).fetch_topic({0: 0}, version)
    request = fetch_request(known, unknown, max_wait_ms=150)
    assert_waits_its_full_time(topic.peer, request, version)
    alone = fetch_request(unknown, max_wait_ms=60_000)
    topic.peer.call(alone, version)


def test_partitions_keep_their_order_across_topics(peer: Peer) -> None:
    one, two = Topic.create(peer, "order-one", 20), Topic.create(peer, "order-two")
    request = fetch_request(
        one.fetch_topic({1: 0}),
        two.fetch_topic({0: 0}),
        one.fetch_topic(dict.fromkeys(range(2, 20), 0)),
    )
    for _ in range(3):
        topics = peer.call(request, 12).responses
        found = [
            (topic.topic, each.partition_index) for topic in topics for each in topic.partitions
        ]
        assert found == [(one.name, 1), (two.name, 0), *((one.name, n) for n in range(2, 20))]


def test_incremental_response_lists_each_topic_once(peer: Peer) -> None:
    one, two = Topic.create(peer, "once-one", 2), Topic.create(peer, "once-two", 2)
    session_id = peer.call(fetch_request(two.fetch_topic({1: 0}), session_epoch=0), 12).session_id
    added = one.fetch_topic({0: 0}), two.fetch_topic({0: 0}), one.fetch_topic({1: 0})
    response = peer.call(fetch_request(*added, session_id=session_id, session_epoch=1), 12)
    assert sorted(each.topic for each in response.responses) == [one.name, two.name]

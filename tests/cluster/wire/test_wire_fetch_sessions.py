"""Tests incremental fetch sessions (KIP-227) on a real socket.

Unless it says otherwise, every test here also passes against Apache Kafka
(MINIKAFKA_INTEROP_TARGET=kafka).
"""

import time
import uuid
from typing import Any

import pytest
from harness.brokers.broker import RunningBroker, Software, target
from harness.protocol.peer import Peer, Topic, batch_of, batch_of_size, fetch_request

from minikafka.protocol.errors import ErrorCode

BATCH_BYTES = 3151
MAX_EPOCH = 2**31 - 1
VERSIONS = [7, 12, 13, 18]


@pytest.fixture
def topic(peer: Peer) -> Topic:
    """A topic with four partitions, each with two batches of 3151 bytes."""
    topic = Topic.create(peer, f"sessions-{uuid.uuid4()}", 4)
    for _ in range(2):
        peer.call(topic.produce_request(dict.fromkeys(range(4), batch_of_size(BATCH_BYTES))), 12)
    return topic


class Session:
    """The client's side of a fetch session."""

    def __init__(self, topic: Topic, offsets: dict[int, int], version: int = 12) -> None:
        self.topic = topic
        self.version = version
        self.epoch = 1
        wanted = [topic.fetch_topic(offsets, version)] if offsets else []
        response = topic.peer.call(fetch_request(*wanted, session_epoch=0), version)
        assert response.error_code == ErrorCode.NONE
        self.id = response.session_id
        self.first = answered(response)

    def ask(
        self, offsets: dict[int, int] | None = None, *, forget: tuple[int, ...] = (), **fields: Any
    ) -> Any:
        """Send the next incremental fetch and return the response."""
        wanted = [self.topic.fetch_topic(offsets, self.version)] if offsets else []
        forgotten = [self.topic.forgotten(*forget, version=self.version)] if forget else []
        named = {"session_id": self.id, "session_epoch": self.epoch} | fields
        request = fetch_request(*wanted, forgotten_topics_data=forgotten, **named)
        self.epoch += 1
        return self.topic.peer.call(request, self.version)

    def fetch(self, offsets: dict[int, int] | None = None, **options: Any) -> dict[int, Any]:
        """Send the next incremental fetch, and return each partition's error code and
        byte count.
        """
        response = self.ask(offsets, **options)
        assert (response.error_code, response.session_id) == (ErrorCode.NONE, self.id)
        return answered(response)


def answered(response: Any) -> dict[int, tuple[int, int]]:
    return {
        p.partition_index: (p.error_code, len(p.records))
        for found in response.responses
        for p in found.partitions
    }


DATA = (ErrorCode.NONE, BATCH_BYTES)
TWICE = (ErrorCode.NONE, 2 * BATCH_BYTES)
NOTHING = (ErrorCode.NONE, 0)
OUT_OF_RANGE = (ErrorCode.OFFSET_OUT_OF_RANGE, 0)
UNKNOWN = (ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, 0)


@pytest.mark.parametrize("version", VERSIONS)
def test_response_contains_only_changed_partitions(topic: Topic, version: int) -> None:
    session = Session(topic, {0: 0, 1: 1, 2: 2, 3: 2}, version)
    assert session.id > 0
    assert session.first == {0: TWICE, 1: DATA, 2: NOTHING, 3: NOTHING}
    assert session.fetch({0: 2, 1: 2}) == {}
    assert session.fetch() == {}
    topic.produce(batch_of_size(BATCH_BYTES), partition=2)
    assert session.fetch() == {2: DATA}
    assert session.fetch({2: 3}) == {}


def test_records_are_resent_until_the_fetch_offset_advances(topic: Topic) -> None:
    session = Session(topic, {0: 0, 1: 2})
    for _ in range(3):
        assert session.fetch() == {0: TWICE}
    assert session.fetch({0: 1}) == {0: DATA}
    assert session.fetch() == {0: DATA}
    assert session.fetch({0: 2}) == {}


def test_new_high_watermark_is_reported_once(topic: Topic) -> None:
    session = Session(topic, {0: 2})
    topic.produce(batch_of(b"x"))
    response = session.ask({0: 3})
    (partition,) = response.responses[0].partitions
    assert (partition.high_watermark, len(partition.records)) == UNKNOWN
    assert session.fetch() == {}


def test_partitions_can_be_added_and_removed(topic: Topic) -> None:
    session = Session(topic, {0: 0})
    assert session.fetch({1: 1, 2: 2}) == {0: TWICE, 1: DATA, 2: NOTHING}
    assert session.fetch(forget=(0,)) == {1: DATA}
    assert session.fetch(forget=(1, 3)) == {}
    assert session.fetch({0: 1}) == {0: DATA}


def test_a_partition_both_named_and_forgotten_is_forgotten(topic: Topic) -> None:
    session = Session(topic, {0: 0, 1: 2})
    assert session.fetch({0: 1}, forget=(0,)) == {}
    assert session.fetch() == {}


@pytest.mark.parametrize("version", VERSIONS)
def test_a_session_without_partitions_ends(topic: Topic, version: int) -> None:
    session = Session(topic, {0: 0}, version)
    response = session.ask(forget=(0,), max_wait_ms=60_000)
    assert (response.error_code, response.session_id, response.responses) == (ErrorCode.NONE, 0, [])
    assert session.ask().error_code == ErrorCode.FETCH_SESSION_ID_NOT_FOUND


def test_a_session_that_becomes_empty_still_fetches_what_the_request_names(topic: Topic) -> None:
    session = Session(topic, {0: 0})
    response = session.ask({0: 1}, forget=(0,))
    assert (response.session_id, answered(response)) == (0, {0: DATA})


def test_a_session_may_begin_empty(topic: Topic) -> None:
    session = Session(topic, {})
    assert session.id > 0
    assert session.fetch({1: 0}) == {1: TWICE}


def test_last_entry_for_a_repeated_partition_wins(topic: Topic) -> None:
    wanted = topic.fetch_topic({0: 0})
    wanted.partitions += topic.fetch_topic({0: 1}).partitions
    response = topic.peer.call(fetch_request(wanted, session_epoch=0), 12)
    assert answered(response) == {0: DATA}
    again = fetch_request(session_id=response.session_id, session_epoch=1)
    assert answered(topic.peer.call(again, 12)) == {0: DATA}


def test_partitions_with_data_take_turns(topic: Topic) -> None:
    session = Session(topic, {0: 0, 1: 2, 2: 0, 3: 0})
    told = [session.fetch(max_bytes=1) for _ in range(6)]
    assert told == [{index: DATA} for index in (0, 2, 3, 0, 2, 3)]


def test_partition_that_did_not_fit_is_returned_by_the_next_fetch(topic: Topic) -> None:
    session = Session(topic, {0: 0, 1: 0})
    # The second partition's batch does not fit into this response, so the next must have it.
    assert session.fetch(max_bytes=BATCH_BYTES + 100)[0] == (ErrorCode.NONE, BATCH_BYTES + 100)
    assert session.fetch({0: 2}, max_bytes=BATCH_BYTES + 100) == {
        1: (ErrorCode.NONE, BATCH_BYTES + 100)
    }


def test_a_larger_limit_is_obeyed(topic: Topic) -> None:
    session = Session(topic, {0: 0})
    wanted = topic.fetch_topic({0: 0}, partition_max_bytes=4000)
    request = fetch_request(wanted, session_id=session.id, session_epoch=1)
    assert answered(topic.peer.call(request, 12)) == {0: (ErrorCode.NONE, 4000)}
    session.epoch = 2
    assert session.fetch() == {0: (ErrorCode.NONE, 4000)}


# --- partition errors


@pytest.mark.parametrize("version", VERSIONS)
def test_partition_errors_repeat_until_the_partition_is_removed(topic: Topic, version: int) -> None:
    session = Session(topic, {0: 2, 1: 99, 77: 0}, version)
    assert session.first == {0: NOTHING, 1: OUT_OF_RANGE, 77: UNKNOWN}
    for _ in range(2):
        assert session.fetch(max_wait_ms=60_000) == {1: OUT_OF_RANGE, 77: UNKNOWN}
    assert session.fetch({1: 2}) == {1: NOTHING, 77: UNKNOWN}
    assert session.fetch(forget=(77,)) == {}


def test_unknown_partition_waits_unless_it_is_the_only_one(topic: Topic) -> None:
    session = Session(topic, {0: 2, 77: 0})
    started = time.perf_counter()
    assert session.fetch(max_wait_ms=150) == {77: UNKNOWN}
    assert time.perf_counter() - started > 0.14
    assert session.fetch(forget=(0,), max_wait_ms=60_000) == {77: UNKNOWN}


# --- session errors


def refusal(peer: Peer, session_id: int, epoch: int, version: int = 12) -> int:
    response = peer.call(fetch_request(session_id=session_id, session_epoch=epoch), version)
    assert (response.session_id, response.responses) == (0, [])
    assert isinstance(response.error_code, int)
    return response.error_code


@pytest.mark.parametrize("version", VERSIONS)
def test_unknown_sessions(peer: Peer, topic: Topic, version: int) -> None:
    unknown = 1_234_567
    wanted = topic.fetch_topic({0: 1}, version)
    for session_id, epoch in ((unknown, 1), (unknown + 1, 3), (0, 1), (0, -2), (0, MAX_EPOCH)):
        request = fetch_request(wanted, session_id=session_id, session_epoch=epoch)
        response = peer.call(request, version)
        assert (response.error_code, response.session_id) == (
            ErrorCode.FETCH_SESSION_ID_NOT_FOUND,
            0,
        )
        assert response.responses == []
    request = fetch_request(wanted, session_id=unknown, session_epoch=-1)
    response = peer.call(request, version)
    assert (response.session_id, answered(response)) == (0, {0: DATA})
    request = fetch_request(wanted, session_id=unknown, session_epoch=0)
    response = peer.call(request, version)
    assert response.session_id not in (0, unknown)
    assert answered(response) == {0: DATA}


@pytest.mark.parametrize("epoch", [2, 3, -2, MAX_EPOCH])
def test_wrong_session_epoch_is_rejected_and_changes_nothing(
    peer: Peer, topic: Topic, epoch: int
) -> None:
    session = Session(topic, {0: 1})
    assert refusal(peer, session.id, epoch) == ErrorCode.INVALID_FETCH_SESSION_EPOCH
    assert session.fetch() == {0: DATA}
    assert (
        refusal(peer, session.id, 1) == ErrorCode.INVALID_FETCH_SESSION_EPOCH
    )  # a retry after a lost response
    assert session.fetch() == {0: DATA}


def test_names_and_ids_do_not_mix(peer: Peer, topic: Topic) -> None:
    by_name, by_id = Session(topic, {0: 1}, 12), Session(topic, {0: 1}, 13)
    assert refusal(peer, by_name.id, 1, 13) == ErrorCode.FETCH_SESSION_TOPIC_ID_ERROR
    assert refusal(peer, by_id.id, 1, 12) == ErrorCode.FETCH_SESSION_TOPIC_ID_ERROR
    assert by_name.fetch() == {0: DATA}
    assert by_id.fetch() == {0: DATA}


def test_epoch_minus_1_closes_and_fetches(peer: Peer, topic: Topic) -> None:
    session = Session(topic, {0: 0, 1: 0})
    wanted = topic.fetch_topic({2: 1})
    request = fetch_request(wanted, session_id=session.id, session_epoch=-1)
    response = peer.call(request, 12)
    assert (response.error_code, response.session_id) == (ErrorCode.NONE, 0)
    assert answered(response) == {2: DATA}
    assert refusal(peer, session.id, 1) == ErrorCode.FETCH_SESSION_ID_NOT_FOUND


def test_epoch_0_replaces_a_session(peer: Peer, topic: Topic) -> None:
    session = Session(topic, {0: 0, 1: 0})
    request = fetch_request(topic.fetch_topic({2: 1}), session_id=session.id, session_epoch=0)
    response = peer.call(request, 12)
    assert response.session_id not in (0, session.id)
    assert answered(response) == {2: DATA}
    assert refusal(peer, session.id, 1) == ErrorCode.FETCH_SESSION_ID_NOT_FOUND


def test_a_session_outlives_its_connection(shared_broker: RunningBroker, topic: Topic) -> None:
    session = Session(topic, {0: 1})
    with Peer(shared_broker.host, shared_broker.port) as other:
        topic.peer = other
        assert session.fetch() == {0: DATA}


def test_no_session_is_created_when_the_cache_is_full(tmp_path: Any) -> None:
    if target() is Software.APACHE:
        pytest.skip("Kafka shards its session cache, so one slot is rounded down to none")
    slots = "max.incremental.fetch.session.cache.slots"
    with (
        RunningBroker(tmp_path, {slots: "1"}) as broker,
        Peer(broker.host, broker.port) as peer,
    ):
        topic = Topic.create(peer, "narrow")
        topic.produce(batch_of_size(BATCH_BYTES))
        first = Session(topic, {0: 0})
        second = Session(topic, {0: 0})
        assert second.id == 0
        assert second.first == {0: DATA}
        assert first.fetch() == {0: DATA}

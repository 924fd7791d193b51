"""Tests the epochs, eviction and dirty partitions of fetch sessions (KIP-227)."""

import random
from uuid import UUID

import pytest

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.fetch import (
    FetchPartition,
    FetchRequest,
    FetchTopic,
    ForgottenTopic,
)
from minikafka.server.replication.fetch import fetch_session
from minikafka.server.replication.fetch.fetch_session import (
    IDLE_EVICTION_MS,
    FetchSessionCache,
)
from minikafka.server.replication.fetch.fetched_partitions import FetchedPartitions, PartitionFetch
from minikafka.server.replication.fetch.reading import FetchParams

TOPIC_ID = UUID(int=12345)


def fetch_of(index: int, *, topic: str = "orders", offset: int = 0) -> list[FetchTopic]:
    return [
        FetchTopic(topic=topic, partitions=[FetchPartition(partition=index, fetch_offset=offset)])
    ]


def cache(slots: int = 2) -> FetchSessionCache:
    return FetchSessionCache(slots, random.Random(1))


def test_epochs_count_up_and_wrap_over_the_reserved_ones() -> None:
    sessions = cache()
    session = sessions.create(uses_topic_ids=False, now_ms=0)
    assert session is not None
    assert session.session_id > 0
    for epoch in (1, 2, 3):
        used = sessions.use(session.session_id, epoch, uses_topic_ids=False, now_ms=0)
        assert used is session
    session.epoch = 2**31 - 1
    sessions.use(session.session_id, 2**31 - 1, uses_topic_ids=False, now_ms=0)
    assert session.epoch == 1


@pytest.mark.parametrize(
    ("epoch", "uses_topic_ids", "code"),
    [
        (2, False, ErrorCode.INVALID_FETCH_SESSION_EPOCH),
        (1, True, ErrorCode.FETCH_SESSION_TOPIC_ID_ERROR),
    ],
)
def test_a_wrong_epoch_or_a_mix_of_names_and_ids_is_refused(
    epoch: int, uses_topic_ids: bool, code: ErrorCode
) -> None:
    sessions = cache()
    session = sessions.create(uses_topic_ids=False, now_ms=0)
    assert session is not None
    with pytest.raises(KafkaError) as refused:
        sessions.use(session.session_id, epoch, uses_topic_ids=uses_topic_ids, now_ms=0)
    assert refused.value.code == code
    # The session itself stays as it was.
    sessions.use(session.session_id, 1, uses_topic_ids=False, now_ms=0)


def test_an_unknown_session_is_refused() -> None:
    with pytest.raises(KafkaError) as refused:
        cache().use(77, 1, uses_topic_ids=False, now_ms=0)
    assert refused.value.code == ErrorCode.FETCH_SESSION_ID_NOT_FOUND


def test_full_cache_evicts_only_idle_sessions_or_for_a_follower() -> None:
    sessions = cache(slots=1)
    first = sessions.create(uses_topic_ids=True, now_ms=0)
    assert first is not None
    assert sessions.create(uses_topic_ids=True, now_ms=1000) is None
    follower = sessions.create(replica_id=2, uses_topic_ids=True, now_ms=1000)
    assert follower is not None
    assert list(sessions) == [follower]
    assert sessions.create(replica_id=2, uses_topic_ids=True, now_ms=2000) is None
    later = 1000 + IDLE_EVICTION_MS + 1
    assert sessions.create(uses_topic_ids=True, now_ms=later) is not None
    assert len(sessions) == 1


def test_partition_key_prefers_the_topic_id() -> None:
    assert PartitionFetch(FetchTopic(topic_id=TOPIC_ID), FetchPartition(partition=3)).key == (
        TOPIC_ID.int,
        3,
    )
    assert PartitionFetch(FetchTopic(topic="orders"), FetchPartition(partition=3)).key == (
        "orders",
        3,
    )


def test_a_new_position_makes_a_known_partition_dirty_again() -> None:
    partitions = FetchedPartitions()
    partitions.update(fetch_of(0))
    partitions.update(fetch_of(1))
    partitions.dirty.clear()
    partitions.update(fetch_of(1, offset=42))
    assert list(partitions.dirty) == [("orders", 1)]
    assert partitions.entries["orders", 1].fetch_offset == 42
    assert len(partitions.entries) == 2


def test_partitions_with_data_move_to_the_end() -> None:
    partitions = FetchedPartitions()
    for index in range(3):
        partitions.update(fetch_of(index))
    partitions.move_to_end(partitions.entries["orders", 0])
    assert [key[1] for key in partitions.entries] == [1, 2, 0]  # type: ignore[index]
    assert [key[1] for key in partitions.dirty] == [1, 2, 0]  # type: ignore[index]


def test_a_forgotten_partition_is_neither_listed_nor_dirty() -> None:
    partitions = FetchedPartitions()
    partitions.update(fetch_of(0))
    partitions.forget(("orders", 0))
    partitions.forget(("orders", 7))
    assert not partitions.entries
    assert not partitions.dirty


class Clients:
    """Sends fetches to a cache whose sessions may hold 100 partitions, plus 10 for each replica."""

    def __init__(self) -> None:
        self.sessions = cache(slots=50)
        self.replica_count = 0

    def fetch(self, indexes, session=None, *, replica_id=-1, now_ms=0, topic="t", forget=()):
        request = FetchRequest(
            session_id=session.session_id if session else 0,
            session_epoch=session.epoch if session else 0,
            topics=[
                FetchTopic(topic=topic, partitions=[FetchPartition(partition=n) for n in indexes])
            ],
            forgotten_topics_data=[ForgottenTopic(topic=topic, partitions=list(forget))],
        )
        params = FetchParams(12, 0, 1, 1, replica_id, -1, False, "")
        found, _ = self.sessions.partitions_of(request, params, False, now_ms, self.replica_count)
        assert self.sessions.partition_count == sum(len(each.entries) for each in self.sessions)
        return found


@pytest.fixture
def clients(monkeypatch: pytest.MonkeyPatch) -> Clients:
    monkeypatch.setattr(fetch_session, "MAX_TOTAL_PARTITIONS", 100)
    return Clients()


def test_consumer_gets_no_session_beyond_the_total_limit(clients: Clients) -> None:
    first, second = clients.fetch(range(60)), clients.fetch(range(41))
    assert (list(clients.sessions), second.session_id, len(second.entries)) == ([first], 0, 41)
    clients.fetch([], first, forget=[0])
    assert clients.fetch(range(41)).session_id
    with pytest.raises(KafkaError, match="FETCH_SESSION_ID_NOT_FOUND"):
        clients.fetch([0], first)
    assert clients.sessions.partition_count == 41
    assert clients.fetch(range(100), now_ms=IDLE_EVICTION_MS + 1).session_id


def test_followers_evict_consumers_and_are_never_evicted(clients: Clients) -> None:
    clients.replica_count = 2
    follower = clients.fetch([0], replica_id=2)
    clients.fetch(range(119))
    other = clients.fetch(range(119), replica_id=3)
    assert not clients.fetch([0]).session_id
    assert not clients.fetch([0], replica_id=4).session_id
    assert list(clients.sessions) == [follower, other]
    assert clients.fetch([1], follower, replica_id=2) is follower


def test_idle_follower_is_neither_evicted_by_consumers_nor_in_their_way(clients: Clients) -> None:
    follower, later_ms = clients.fetch(range(90), replica_id=2), IDLE_EVICTION_MS + 1
    consumer = clients.fetch(range(100), now_ms=later_ms)
    assert not clients.fetch([0], now_ms=later_ms).session_id
    assert list(clients.sessions) == [follower, consumer]
    successor = clients.fetch(range(90), replica_id=2, now_ms=later_ms)
    assert list(clients.sessions) == [successor]


def test_session_does_not_keep_an_impossibly_long_name(clients: Clients) -> None:
    assert not clients.fetch([0], topic="x" * 250).session_id
    session = clients.fetch([0], topic="x" * 249)
    with pytest.raises(KafkaError, match="FETCH_SESSION_ID_NOT_FOUND"):
        clients.fetch([0], session, topic="x" * 250)
    assert not len(clients.sessions)


def test_flood_of_new_sessions_evicts_no_session_that_is_in_use(clients: Clients) -> None:
    """Sarama 1.26 opened a session with every fetch."""
    steady, follower = clients.fetch(range(10)), clients.fetch(range(10), replica_id=2)
    for now_ms in range(0, 3 * IDLE_EVICTION_MS, 5000):
        clients.fetch(range(10), now_ms=now_ms)
        assert clients.fetch([], steady, now_ms=now_ms) is steady
        assert clients.fetch([], follower, replica_id=2, now_ms=now_ms) is follower
        assert clients.sessions.partition_count <= 100


def test_share_of_memory_applies_to_implicit_sessions_too() -> None:
    implicit = FetchSessionCache(10, random.Random(1), share=1 / 64).implicit
    assert (implicit._make_room(1250, 0), implicit._make_room(1251, 0)) == (True, False)

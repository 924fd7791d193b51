"""Tests the epochs, eviction and dirty partitions of fetch sessions (KIP-227)."""

import random
from uuid import UUID

import pytest

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.fetch import FetchPartition, FetchTopic
from minikafka.server.replication.fetch_session import (
    IDLE_EVICTION_MS,
    FetchSessionCache,
)
from minikafka.server.replication.fetched_partitions import FetchedPartitions, PartitionFetch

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

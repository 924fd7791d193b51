"""Tests which partitions a follower lists in its fetches, and where it truncates its log."""

import uuid
from collections.abc import Iterator
from pathlib import Path

import pytest
from unit.log.making import NOW_MS, batch, open_log

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.fetch import FetchRequest, FetchResponse, ReplicaState
from minikafka.server.metadata.topic_image import PartitionImage
from minikafka.server.replication.follower.fetch_session_handler import FetchSessionHandler
from minikafka.server.replication.follower.partition_fetch_state import PartitionFetchState
from minikafka.server.replication.partition import Partition

TOPIC_ID = uuid.UUID(int=5 << 90)


@pytest.fixture
def fetch_states(tmp_path: Path) -> Iterator[list[PartitionFetchState]]:
    """The fetch states of two partitions that broker 2 leads."""
    made = []
    for index in range(2):
        partition = Partition(1, "orders", TOPIC_ID, index, open_log(tmp_path / str(index)))
        partition.apply(PartitionImage(replicas=[1, 2], isr=[1, 2], leader=2, leader_epoch=4))
        made.append(PartitionFetchState(partition))
    yield made
    for each in made:
        each.partition.log.close(clean=False)  # type: ignore[attr-defined]


def fetch_request() -> FetchRequest:
    replica = ReplicaState(replica_id=1, replica_epoch=9)
    return FetchRequest(replica_state=replica, topics=[], forgotten_topics_data=[])


def ask(session: FetchSessionHandler) -> FetchRequest:
    request = fetch_request()
    session.fill(request, 1000)
    return request


def named(request: FetchRequest) -> list[tuple[int, int, int]]:
    return [
        (wanted.partition, wanted.fetch_offset, wanted.last_fetched_epoch)
        for topic in request.topics
        for wanted in topic.partitions
    ]


def fill(fetch_state: PartitionFetchState, count: int, epoch: int) -> None:
    log = fetch_state.partition.log
    made = batch(count, base_offset=log.log_end_offset, leader_epoch=epoch)
    log.append_replicated(made, NOW_MS)  # type: ignore[attr-defined]


def test_incremental_request_lists_only_changed_partitions(
    fetch_states: list[PartitionFetchState],
) -> None:
    session = FetchSessionHandler()
    for each in fetch_states:
        session.add(each)
    first = ask(session)
    assert (first.session_id, first.session_epoch) == (0, 0)
    assert named(first) == [(0, 0, -1), (1, 0, -1)]
    session.handle_response(FetchResponse(session_id=7, responses=[]))
    second = ask(session)
    assert (second.session_id, second.session_epoch, second.topics) == (7, 1, [])
    session.handle_response(FetchResponse(session_id=7, responses=[]))
    fill(fetch_states[1], 3, 4)
    session.add(fetch_states[1])
    third = ask(session)
    assert (third.session_epoch, named(third)) == (2, [(1, 3, 4)])
    assert third.forgotten_topics_data == []


def test_removed_partition_is_listed_as_forgotten_once(
    fetch_states: list[PartitionFetchState],
) -> None:
    session = FetchSessionHandler()
    for each in fetch_states:
        session.add(each)
    ask(session)
    session.handle_response(FetchResponse(session_id=7, responses=[]))
    session.remove(fetch_states[0].key)
    gone = ask(session)
    assert [(t.topic_id, t.partitions) for t in gone.forgotten_topics_data] == [(TOPIC_ID, [0])]
    session.handle_response(FetchResponse(session_id=7, responses=[]))
    assert ask(session).forgotten_topics_data == []
    session.remove(fetch_states[1].key)
    session.add(fetch_states[1])
    back = ask(session)
    assert (named(back), back.forgotten_topics_data) == ([(1, 0, -1)], [])


@pytest.mark.parametrize(
    "answer",
    [
        FetchResponse(error_code=int(ErrorCode.FETCH_SESSION_ID_NOT_FOUND), responses=[]),
        FetchResponse(session_id=0, responses=[]),
    ],
)
def test_request_without_a_session_lists_all_partitions(
    fetch_states: list[PartitionFetchState], answer: FetchResponse
) -> None:
    session = FetchSessionHandler()
    for each in fetch_states:
        session.add(each)
    ask(session)
    session.handle_response(FetchResponse(session_id=7, responses=[]))
    ask(session)
    session.handle_response(answer)
    anew = ask(session)
    assert (anew.session_id, anew.session_epoch, len(named(anew))) == (0, 0, 2)


def test_truncation_offset(fetch_states: list[PartitionFetchState]) -> None:
    """In the follower's log, epoch 1 has offsets 0 to 3 and epoch 3 has offsets 4 to 9."""
    fill(fetch_states[0], 4, 1)
    fill(fetch_states[0], 6, 3)
    for epoch, end_offset, expected in (
        (3, 7, 7),  # The leader has fewer records of the follower's last epoch.
        (3, 99, 10),
        (1, 2, 2),
        (1, 6, 4),  # The leader has more of epoch 1, but the follower's ends at 4.
        (2, 9, 4),  # The follower lacks epoch 2, so it retries from the end of epoch 1.
        (0, 0, 0),
        (9, 8, 8),  # The epoch is newer than all of the follower's epochs.
    ):
        assert fetch_states[0].truncation_offset(epoch, end_offset) == expected, (epoch, end_offset)


def test_pauses_double_up_to_the_limit(fetch_states: list[PartitionFetchState]) -> None:
    one = fetch_states[0]
    pauses = []
    for _ in range(8):
        one.pause(0, 20, 1000)
        pauses.append(one.resume_ms)
    assert pauses == [20, 40, 80, 160, 320, 640, 1000, 1000]

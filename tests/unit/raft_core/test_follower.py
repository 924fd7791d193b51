"""Tests what a Raft follower stores of invalid batches and of interrupted snapshot downloads."""

import pytest
from unit.log.making import batch
from unit.raft_core.test_node import DIRECTORY, Log, make

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.fetch import FetchRequest
from minikafka.server.raft_core.effects import Request
from minikafka.server.raft_core.election_messages import begin_quorum_epoch_request
from minikafka.server.raft_core.election_state import ElectionState
from minikafka.server.raft_core.events import (
    Flushed,
    RequestReceived,
    ResponseReceived,
    Started,
    TimerFired,
    WriteFailed,
)
from minikafka.server.raft_core.fetch_messages import (
    fetch_response,
    fetch_snapshot_response,
    fetching_replica,
)
from minikafka.server.raft_core.leader_and_epoch import LeaderAndEpoch
from minikafka.server.raft_core.voters import Voter, VoterSet

LEADER = LeaderAndEpoch(2, 5)


class Following:
    """A follower of `LEADER` with an empty log. `request` is the last request that it sent."""

    def __init__(self):
        state = ElectionState(epoch=LEADER.epoch, leader_id=LEADER.leader_id)
        self.node = make(Log(), state=state, voters=VoterSet(map(Voter, (1, 2, 3))))
        self.step(Started())
        self.step(Flushed(LEADER.epoch, 0))

    def step(self, event, now_ms=0):
        """Process an event, and return what the follower writes to disk."""
        effects = self.node.step(event, now_ms)
        for sent in effects.send:
            if isinstance(sent, Request):
                self.request = sent.message
        return effects.persist

    def receive(self, response):
        return self.step(ResponseReceived(LEADER.leader_id, self.request, response))


def records(data):
    response = fetch_response(LEADER)
    response.responses[0].partitions[0].records = data
    return response


def chunk(position, data, end_offset=100, error=ErrorCode.NONE):
    """Return a response with part of a snapshot of four bytes."""
    response = fetch_snapshot_response(LEADER, error)
    part = response.topics[0].partitions[0]
    part.snapshot_id.end_offset, part.snapshot_id.epoch = end_offset, 4
    part.size, part.position, part.unaligned_records = 4, position, data
    return response


def batch_at(offset, epoch=4):
    return bytes(batch(base_offset=offset, leader_epoch=epoch))


INVALID = {
    "repeated offset": batch_at(0),
    "skipped offset": batch_at(2),
    "older epoch": batch_at(1, 3),
    "future epoch": batch_at(1, 6),
    "wrong CRC": batch_at(1)[:-1] + b"!",
    "zeros": bytes(100),
}


@pytest.mark.parametrize("fault", INVALID)
def test_only_the_batches_before_an_invalid_one_are_appended(fault):
    (appended,) = Following().receive(records(batch_at(0) + INVALID[fault] + batch_at(1))).batches
    assert (appended.data, appended.record_count) == (batch_at(0), 1)


def test_nothing_is_appended_if_the_first_batch_is_invalid():
    assert Following().receive(records(batch_at(1))).batches == ()


def test_follower_whose_flush_fails_tracks_the_leader_without_acknowledging():
    follower = Following()
    follower.receive(records(batch_at(0)))
    follower.node._quorum.log.log_end_offset = 1
    follower.step(WriteFailed())
    follower.step(TimerFired(), 100)
    assert follower.request.topics[0].partitions[0].fetch_offset == 1
    assert fetching_replica(follower.request)[0] == -1


def test_follower_is_current_from_catching_up_until_its_leader_is_silent():
    follower = Following()
    assert not follower.node.is_current(10)
    follower.receive(fetch_response(LEADER, high_watermark=10))
    follower.receive(fetch_response(LEADER, high_watermark=11))
    assert [follower.node.is_current(offset) for offset in (9, 10)] == [False, True]
    follower.step(TimerFired(), 60_000)
    assert not follower.node.is_current(11)


@pytest.fixture
def downloading():
    """A follower that has received the first half of a snapshot."""
    follower = Following()
    follower.receive(fetch_response(LEADER, snapshot=(100, 4)))
    assert not follower.receive(chunk(0, b"ab")).snapshot.is_last
    return follower


def test_snapshot_download_continues_after_the_previous_chunk(downloading):
    assert downloading.request.topics[0].partitions[0].position == 2
    written = downloading.receive(chunk(2, b"cd")).snapshot
    assert (written.position, written.data, written.is_last) == (2, b"cd", True)


@pytest.mark.parametrize(
    "response",
    [
        chunk(0, b"ab"),
        chunk(2, b""),
        chunk(2, b"cd", end_offset=200),
        chunk(2, b"cd", error=ErrorCode.SNAPSHOT_NOT_FOUND),
    ],
)
def test_unexpected_chunk_ends_the_download(downloading, response):
    assert downloading.receive(response) is None
    downloading.step(TimerFired(), 100)
    assert isinstance(downloading.request, FetchRequest)


def test_snapshot_is_not_assembled_from_the_files_of_two_leaders(downloading):
    late = ResponseReceived(LEADER.leader_id, downloading.request, chunk(2, b"cd"))
    elected = begin_quorum_epoch_request(None, LeaderAndEpoch(3, 6), (1, DIRECTORY), [])
    downloading.step(RequestReceived("token", elected))
    assert downloading.node.leader_id == 3
    assert downloading.step(late) is None
    assert isinstance(downloading.request, FetchRequest)

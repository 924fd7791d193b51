"""Tests Raft requests that fail, and responses that are incomplete, contradictory or late."""

from struct import pack

import pytest
from unit.raft_core.driven_node import DrivenNode
from unit.raft_core.test_follower import LEADER, Following, batch_at, chunk, records

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.fetch import (
    EpochEndOffset,
    FetchableTopicResponse,
    FetchRequest,
    FetchResponse,
    SnapshotId,
)
from minikafka.protocol.messages.fetch_snapshot import (
    FetchSnapshotResponse,
    FetchSnapshotResponseTopicSnapshot,
)
from minikafka.protocol.messages.vote import VoteRequest
from minikafka.records.builder import build_batch
from minikafka.server.raft_core.election_messages import vote_response
from minikafka.server.raft_core.events import (
    RequestFailed,
    ResponseReceived,
    TimerFired,
    WriteFailed,
)
from minikafka.server.raft_core.fetch_messages import fetch_response
from minikafka.server.raft_core.leader_and_epoch import LeaderAndEpoch

ERROR = ErrorCode.INCONSISTENT_CLUSTER_ID


@pytest.mark.parametrize(
    "spoil",
    [
        lambda response: setattr(response, "error_code", ERROR),
        lambda response: setattr(response.topics[0].partitions[0], "error_code", ERROR),
        lambda response: response.topics.clear(),
        lambda response: response.topics[0].partitions.clear(),
    ],
    ids=["error", "partition's error", "no topic", "no partition"],
)
def test_vote_in_an_invalid_response_does_not_count(spoil):
    candidate = DrivenNode().become("Candidate")
    response = vote_response(LeaderAndEpoch(-1, 4), granted=True)
    spoil(response)
    candidate.answer(candidate.last(VoteRequest), response)
    assert candidate.role == ("Candidate", 4)


# -- Fetch ----------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "response",
    [
        FetchResponse(),
        FetchResponse(responses=[FetchableTopicResponse()]),
        FetchResponse(error_code=ERROR, responses=records(batch_at(0)).responses),
    ],
)
def test_fetch_is_repeated_after_an_invalid_response(response):
    follower = Following()
    first = follower.request
    assert follower.receive(response) is None
    follower.step(TimerFired(), 100)
    assert follower.request is not first


@pytest.mark.parametrize(
    ("field", "value"),
    [
        ("current_leader", None),
        ("snapshot_id", SnapshotId(end_offset=-1, epoch=-1)),
        ("diverging_epoch", EpochEndOffset(epoch=-1, end_offset=-1)),
    ],
)
def test_optional_field_may_be_absent_or_have_its_default(field, value):
    response = records(batch_at(0))
    setattr(response.responses[0].partitions[0], field, value)
    follower = Following()
    follower.receive(fetch_response(LEADER))
    assert [each.data for each in follower.receive(response).batches] == [batch_at(0)]


def test_control_record_of_an_unknown_type_is_replicated():
    record = (0, pack(">hh", 0, 99), b"\0\0", ())
    data = bytes(build_batch([record], leader_epoch=4, control=True))
    assert [each.data for each in Following().receive(records(data)).batches] == [data]


def test_records_are_not_taken_from_a_node_that_names_no_leader():
    driven = DrivenNode()
    response = records(batch_at(4, 3))
    response.responses[0].partitions[0].current_leader = None
    driven.answer(driven.last(FetchRequest), response)
    assert (driven.role, driven.log.log_end_offset) == (("Unattached", 3), 4)


def test_failure_of_an_earlier_fetch_does_not_delay_the_next():
    follower = Following()
    earlier = follower.request
    follower.receive(records(batch_at(1)))
    follower.step(RequestFailed(LEADER.leader_id, earlier), 19)
    follower.step(TimerFired(), 20)
    assert follower.request is not earlier


@pytest.mark.parametrize(
    ("code", "is_earlier"),
    [(ErrorCode.NOT_LEADER_OR_FOLLOWER, True), (ErrorCode.UNKNOWN_LEADER_EPOCH, False)],
)
def test_only_a_voter_without_a_leader_brings_the_election_forward(code, is_earlier):
    driven = DrivenNode()
    deadline_ms = driven.node.state.deadline_ms
    driven.answer(driven.last(FetchRequest), fetch_response(LeaderAndEpoch(-1, 3), code))
    assert (driven.node.state.deadline_ms < deadline_ms) is is_earlier


def test_refused_connection_does_not_postpone_the_election():
    driven = DrivenNode().become("Follower")
    deadline_ms = driven.node.state.deadline_ms
    driven.now_ms = deadline_ms - 1
    driven.step(RequestFailed(2, driven.last(FetchRequest).message, refused=True))
    assert driven.node.state.deadline_ms == deadline_ms


def test_follower_that_cannot_write_does_not_fetch_in_a_tight_loop():
    driven = DrivenNode().become("Follower")
    driven.step(WriteFailed())
    driven.wait(100)
    sent = driven.last(FetchRequest)
    driven.answer(sent, fetch_response(LeaderAndEpoch(2, 3)))
    assert driven.last(FetchRequest) is sent


def test_node_that_knows_no_other_sends_nothing():
    assert DrivenNode(voter_ids=[]).requests == []


# -- FetchSnapshot --------------------------------------------------------------------------------


@pytest.fixture
def follower():
    """A follower that has asked for the first chunk of a snapshot."""
    made = Following()
    made.receive(fetch_response(LEADER, snapshot=(100, 4)))
    return made


def chunk_with(**fields):
    response = chunk(0, b"ab")
    for name, value in fields.items():
        setattr(response.topics[0].partitions[0], name, value)
    return response


@pytest.mark.parametrize(
    ("node_id", "response"),
    [
        (2, FetchSnapshotResponse()),
        (2, FetchSnapshotResponse(topics=[FetchSnapshotResponseTopicSnapshot()])),
        (2, FetchSnapshotResponse(error_code=ERROR, topics=chunk(0, b"ab").topics)),
        (3, chunk(0, b"ab")),
    ],
    ids=["no topic", "no partition", "error", "not the leader"],
)
def test_invalid_response_ends_the_download(follower, node_id, response):
    assert follower.step(ResponseReceived(node_id, follower.request, response)) is None
    follower.step(TimerFired(), 100)
    assert isinstance(follower.request, FetchRequest)


@pytest.mark.parametrize("leader_id", [-1, 3])
def test_chunk_that_names_a_later_epoch_ends_the_download(follower, leader_id):
    response = chunk(0, b"ab")
    named = response.topics[0].partitions[0].current_leader
    named.leader_id, named.leader_epoch = leader_id, 6
    written = follower.receive(response)
    assert (written.snapshot, written.election_state.epoch) == (None, 6)


def test_chunk_need_not_name_the_leader(follower):
    assert follower.receive(chunk_with(current_leader=None)).snapshot.data == b"ab"


def test_last_chunk_may_be_empty(follower):
    assert follower.receive(chunk_with(size=0, unaligned_records=b"")).snapshot.is_last


def test_response_to_an_earlier_request_does_not_end_the_download(follower):
    late = ResponseReceived(LEADER.leader_id, follower.request, chunk(0, b"ab"))
    follower.receive(chunk(0, b"ab"))
    assert follower.step(late) is None
    assert follower.receive(chunk(2, b"cd")).snapshot.is_last

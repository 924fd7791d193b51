"""Tests to whom a Raft node gives its vote, and which votes and leaders it believes."""

from typing import Any
from uuid import UUID

import pytest
from unit.raft_core.driven_node import DrivenNode, key

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.begin_quorum_epoch import BeginQuorumEpochRequest
from minikafka.protocol.messages.fetch import FetchRequest
from minikafka.protocol.messages.vote import VoteRequest
from minikafka.server.raft_core.effects import Deposed
from minikafka.server.raft_core.election_messages import (
    begin_quorum_epoch_response,
    end_quorum_epoch_request,
    vote_request,
    vote_response,
)
from minikafka.server.raft_core.election_state import ElectionState
from minikafka.server.raft_core.events import (
    RequestFailed,
    ResignRequested,
    WriteFailed,
    WritesResumed,
)
from minikafka.server.raft_core.fetch_messages import fetch_response
from minikafka.server.raft_core.leader_and_epoch import LeaderAndEpoch
from minikafka.server.raft_core.timeouts import Timeouts
from minikafka.server.raft_core.voters import NO_DIRECTORY


def ask_for_vote(driven: DrivenNode, candidate: Any, epoch: int, **fields: Any) -> Any:
    """Request a vote, by default for a log that equals the node's. Return the result or error."""
    log = {"last_epoch": 3, "end_offset": 4, "pre_vote": False}
    result = driven.ask(vote_request(None, candidate, key(1), epoch=epoch, **log | fields))
    return ErrorCode(result.error_code) if result.error_code else result.vote_granted


def resign(driven: DrivenNode, leader_id: int, epoch: int, successor_id: int = 3) -> int:
    leader = LeaderAndEpoch(leader_id, epoch)
    return driven.ask(end_quorum_epoch_request(None, leader, [key(successor_id)])).error_code


# -- voting ---------------------------------------------------------------------------------------


def test_one_replica_gets_the_vote_of_an_epoch_even_across_a_restart() -> None:
    driven = DrivenNode()
    assert ask_for_vote(driven, key(2), 4) is True
    for each in (driven, DrivenNode(stored=driven.stored)):
        assert ask_for_vote(each, key(3), 4) is False
        assert ask_for_vote(each, (2, UUID(int=999)), 4) is False
        assert ask_for_vote(each, key(2), 4) is True
        assert ask_for_vote(each, (2, NO_DIRECTORY), 4) is True
        assert ask_for_vote(each, key(3), 5) is True


@pytest.mark.parametrize("role", ["Candidate", "Leader"])
def test_node_that_has_run_for_an_epoch_gives_no_other_vote_in_it(role: str) -> None:
    driven = DrivenNode().become(role)
    assert ask_for_vote(driven, key(2), 4) is False
    driven.step(WriteFailed())
    driven.step(WritesResumed())
    assert ask_for_vote(driven, key(2), 4) is False


@pytest.mark.parametrize("restarts", [False, True])
def test_following_a_leader_uses_up_the_vote_of_its_epoch(restarts: bool) -> None:
    driven = DrivenNode()
    driven.announce(2, 4)
    if restarts:
        driven = DrivenNode(stored=driven.stored)
    else:
        resign(driven, 2, 4)
    assert driven.role == ("Unattached", 4)
    assert ask_for_vote(driven, key(3), 4) is False


def test_stored_vote_belongs_to_its_epoch() -> None:
    driven = DrivenNode()
    ask_for_vote(driven, key(3), 4)
    driven.announce(2, 4)
    assert driven.stored == ElectionState(4, 2, *key(3))
    driven.announce(2, 5)
    assert driven.stored == ElectionState(5, 2)


def test_invalid_or_outdated_request_gets_no_vote() -> None:
    driven = DrivenNode(stored=ElectionState(5))
    assert ask_for_vote(driven, key(2), 4) is ErrorCode.FENCED_LEADER_EPOCH
    assert ask_for_vote(driven, key(2), 6, end_offset=-1) is ErrorCode.INVALID_REQUEST
    assert ask_for_vote(driven, key(2), 6, last_epoch=6) is ErrorCode.INVALID_REQUEST
    assert driven.stored == ElectionState(5)


def test_node_that_has_lost_records_elects_only_a_node_that_has_them() -> None:
    driven = DrivenNode(voter_ids=[1], lost_position=(3, 6))
    driven.time_out()
    assert driven.role == ("Unattached", 3)
    assert ask_for_vote(driven, key(2), 4, end_offset=5) is False
    assert ask_for_vote(driven, key(2), 4, end_offset=6) is True


def test_pre_vote_is_refused_only_while_the_leader_is_known_to_be_alive() -> None:
    driven = DrivenNode().become("Follower")
    assert ask_for_vote(driven, key(3), 3, pre_vote=True) is True
    driven.answer(driven.last(FetchRequest), fetch_response(LeaderAndEpoch(2, 3), high_watermark=4))
    assert ask_for_vote(driven, key(3), 3, pre_vote=True) is False
    driven.step(RequestFailed(3, driven.last(FetchRequest).message, refused=True))
    assert ask_for_vote(driven, key(3), 3, pre_vote=True) is False
    driven.step(RequestFailed(2, driven.last(FetchRequest).message, refused=True))
    assert not driven.node.is_current(4)
    assert ask_for_vote(driven, key(3), 3, pre_vote=True) is True


def test_leader_refuses_a_pre_vote() -> None:
    driven = DrivenNode().become("Leader")
    assert ask_for_vote(driven, key(3), 4, pre_vote=True, last_epoch=4, end_offset=5) is False


# -- counting votes -------------------------------------------------------------------------------


@pytest.mark.parametrize("unsupported", [True, False])
def test_only_an_unsupported_pre_vote_counts_as_granted(unsupported: bool) -> None:
    driven = DrivenNode().become("Prospective")
    epoch = driven.node.epoch
    for _ in range(2):  # The second request is for a real vote if the first was granted.
        driven.step(RequestFailed(3, driven.last(VoteRequest).message, unsupported=unsupported))
        assert driven.node.epoch == epoch + unsupported
        assert driven.node.leader_id != 1


def test_vote_from_an_earlier_election_does_not_count() -> None:
    driven = DrivenNode().become("Candidate")
    earlier = driven.last(VoteRequest)
    for _ in range(2):  # The election times out, and then the backoff.
        driven.time_out()
    driven.receive_vote(3, sent=earlier)
    assert driven.role == ("Prospective", 4)
    driven.receive_vote(2)
    driven.receive_vote(3, sent=earlier)
    assert driven.role == ("Candidate", 5)


def test_candidate_backs_off_when_it_can_no_longer_win() -> None:
    driven = DrivenNode(voter_ids=[1, 2, 3, 4]).become("Prospective")
    for node_id in (2, 3):
        driven.receive_vote(node_id)
    deadlines_ms = []
    for node_id in (2, 3, 4):
        driven.receive_vote(node_id, granted=False)
        deadlines_ms.append(driven.node.state.deadline_ms - driven.now_ms)
    assert deadlines_ms == [1500, 75, 75]


def test_backoff_grows_up_to_its_limit() -> None:
    backoffs_ms = [Timeouts().random_election_backoff_ms(n, lambda: 0) for n in (1, 2, 5, 99)]
    assert backoffs_ms == [50, 100, 500, 500]


@pytest.mark.parametrize(("epoch", "role"), [(3, "Prospective"), (4, "Follower")])
def test_vote_response_reveals_only_the_leader_of_a_later_epoch(epoch: int, role: str) -> None:
    """The responder may not have noticed yet that the leader of the node's own epoch is gone."""
    driven = DrivenNode().become("Prospective")
    driven.answer(driven.last(VoteRequest), vote_response(LeaderAndEpoch(2, epoch)))
    assert driven.role == (role, epoch)


@pytest.mark.parametrize(
    ("role", "then"),
    [
        ("Follower", "Follower"),
        ("Prospective", "Unattached"),
        ("Candidate", "Unattached"),
        ("Leader", "Resigned"),
    ],
)
def test_node_with_a_full_disk_neither_leads_nor_runs_for_leader(role: str, then: str) -> None:
    driven = DrivenNode().become(role)
    driven.step(WriteFailed())
    assert driven.role[0] == then
    driven.time_out()
    assert driven.role[0] == "Unattached"
    driven.step(WritesResumed())
    driven.time_out()
    assert driven.role[0] == "Prospective"


def test_only_voter_keeps_leading_with_a_full_disk() -> None:
    driven = DrivenNode(voter_ids=[1])
    driven.step(WriteFailed())
    assert driven.role == ("Leader", 4)


# -- learning of leaders --------------------------------------------------------------------------


def test_leader_of_an_earlier_epoch_is_fenced() -> None:
    driven = DrivenNode().become("Follower")
    assert driven.announce(3, 2).error_code == ErrorCode.FENCED_LEADER_EPOCH
    assert resign(driven, 2, 2) == ErrorCode.FENCED_LEADER_EPOCH
    assert (driven.role, driven.node.leader_id) == (("Follower", 3), 2)


def test_epoch_keeps_its_leader() -> None:
    driven = DrivenNode().become("Follower")
    driven.announce(3, 3)
    resign(driven, 3, 3)
    assert driven.node.leader_id == 2


@pytest.mark.parametrize("leader", [LeaderAndEpoch(2, 2), LeaderAndEpoch(1, 3)])
def test_node_follows_neither_an_earlier_leader_nor_itself(leader: LeaderAndEpoch) -> None:
    driven = DrivenNode()
    response = fetch_response(leader, ErrorCode.NOT_LEADER_OR_FOLLOWER)
    driven.answer(driven.last(FetchRequest), response)
    assert driven.role == ("Unattached", 3)


def test_leader_that_has_resigned_is_not_followed_again() -> None:
    driven = DrivenNode().become("Follower")
    resign(driven, 2, 3)
    driven.announce(2, 3)
    assert driven.role == ("Unattached", 3)


def test_observer_does_not_run_although_it_is_named_as_the_successor() -> None:
    driven = DrivenNode(voter_ids=[2, 3]).become("Follower")
    resign(driven, 2, 3, successor_id=1)
    assert driven.role == ("Unattached", 3)


def test_leader_is_deposed_by_a_voter_in_a_later_epoch() -> None:
    driven = DrivenNode().become("Leader")
    response = begin_quorum_epoch_response(LeaderAndEpoch(2, 5), ErrorCode.FENCED_LEADER_EPOCH)
    effects = driven.answer(driven.last(BeginQuorumEpochRequest), response)
    assert [type(each) for each in effects.apply] == [Deposed]
    assert driven.role == ("Follower", 5)


def test_former_leader_follows_nobody_in_its_epoch() -> None:
    driven = DrivenNode().become("Leader")
    driven.announce(2, 4)
    assert driven.role == ("Leader", 4)
    driven.step(ResignRequested())
    driven.announce(2, 4)
    assert driven.role == ("Resigned", 4)


def test_pre_vote_continues_although_another_node_still_names_the_silent_leader() -> None:
    driven = DrivenNode().become("Follower").become("Prospective")
    response = fetch_response(LeaderAndEpoch(2, 3), ErrorCode.NOT_LEADER_OR_FOLLOWER)
    driven.answer(driven.last(FetchRequest), response)
    assert driven.role == ("Prospective", 3)

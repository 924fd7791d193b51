"""Tests whose fetches and flushes a Raft leader counts, and two rare cases of elections."""

from unit.raft_core.driven_node import DrivenNode, key, voters
from unit.raft_core.test_replication import fetch, fetch_snapshot

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.fetch import FetchRequest, ReplicaState
from minikafka.protocol.messages.vote import VoteRequest
from minikafka.server.raft_core.events import Flushed
from minikafka.server.raft_core.fetch_messages import fetch_response, fetching_replica
from minikafka.server.raft_core.leader_and_epoch import LeaderAndEpoch
from minikafka.server.raft_core.leader_state import OBSERVER_SESSION_TIMEOUT_MS
from minikafka.server.raft_core.voters import NO_DIRECTORY, VoterSetHistory


def test_fetch_without_a_directory_id_counts_for_its_voter():
    leader = DrivenNode().become("Leader")
    leader.flush()
    leader.ask(fetch(5, 4, (2, NO_DIRECTORY)))
    assert leader.node.high_watermark == 5


def test_default_replica_state_does_not_hide_the_id_in_an_old_fetch():
    request = fetch(5, 4)
    request.replica_id, request.replica_state = 2, ReplicaState()
    assert fetching_replica(request) == key(2)


def test_flush_of_an_earlier_epoch_commits_nothing():
    leader = DrivenNode().become("Leader")
    leader.ask(fetch(5, 4))
    leader.step(Flushed(3, 5))
    assert leader.node.high_watermark == -1


def test_removed_leader_does_not_list_itself_as_a_replica():
    history = VoterSetHistory(voters(1, 2, 3), 0)
    leader = DrivenNode(history=history).become("Leader")
    history.reset(voters(2, 3), 1)
    leader.flush()
    assert key(1) not in leader.node.leader_state.replica_states


def test_consumer_that_fetches_a_snapshot_is_no_observer():
    leader, request = DrivenNode().become("Leader"), fetch_snapshot()
    request.replica_id = -1
    leader.ask(request)
    assert not leader.node.leader_state.replica_states


def test_silent_observer_is_forgotten_but_a_silent_voter_is_not():
    leader = DrivenNode().become("Leader")
    for node_id in (2, 9):
        leader.ask(fetch(5, 4, key(node_id)))
    state = leader.node.leader_state
    state.remove_inactive_observers(
        leader.now_ms + OBSERVER_SESSION_TIMEOUT_MS + 1, voters(1, 2, 3)
    )
    assert list(state.replica_states) == [key(2)]


def test_voter_that_has_not_fetched_yet_has_the_whole_timeout():
    state = DrivenNode().become("Leader").node.leader_state
    state.replica_state(key(2))
    assert state.resignation_ms(100, voters(1, 2)) == state.start_ms + 101


def test_removed_leader_is_not_part_of_the_majority_that_keeps_it_in_office():
    state = DrivenNode().become("Leader").node.leader_state
    state.replica_state(key(2)).last_fetch_ms = state.start_ms + 50
    assert state.resignation_ms(100, voters(2, 3)) == state.start_ms + 101


def test_invalid_vote_request_is_invalid_even_in_an_old_epoch():
    request = DrivenNode().become("Candidate").last(VoteRequest).message
    request.topics[0].partitions[0].last_offset = -1
    voter = DrivenNode()
    voter.announce(2, 9)
    assert voter.ask(request).error_code == ErrorCode.INVALID_REQUEST


def test_node_that_cannot_run_keeps_its_deadline_if_nobody_leads():
    driven = DrivenNode(is_controller=False)
    deadline_ms = driven.node.state.deadline_ms
    response = fetch_response(LeaderAndEpoch(-1, 3), ErrorCode.NOT_LEADER_OR_FOLLOWER)
    driven.answer(driven.last(FetchRequest), response)
    assert driven.node.state.deadline_ms == deadline_ms

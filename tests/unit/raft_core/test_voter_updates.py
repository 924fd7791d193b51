"""Tests the single messages with which a voter's entry is added or brought up to date."""

import pytest
from unit.raft_core.driven_node import DrivenNode, key
from unit.raft_core.test_replication import fetch

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.add_raft_voter import AddRaftVoterRequest, AddRaftVoterResponse
from minikafka.protocol.messages.begin_quorum_epoch import BeginQuorumEpochRequest
from minikafka.protocol.messages.fetch import FetchRequest
from minikafka.protocol.messages.update_raft_voter import UpdateRaftVoterRequest
from minikafka.server.raft_core.effects import ProbeVoter
from minikafka.server.raft_core.events import RequestReceived, VoterProbed
from minikafka.server.raft_core.fetch_messages import fetch_response
from minikafka.server.raft_core.leader_and_epoch import LeaderAndEpoch
from minikafka.server.raft_core.timeouts import Timeouts
from minikafka.server.raft_core.voter_messages import (
    add_raft_voter_request,
    remove_raft_voter_request,
    update_raft_voter_request,
    update_raft_voter_response,
)
from minikafka.server.raft_core.voters import KRAFT_VERSIONS, Voter, VoterSet, VoterSetHistory

OK, TIMED_OUT = ErrorCode.NONE, ErrorCode.REQUEST_TIMED_OUT
STATIC, DYNAMIC = 0, 1
TIMEOUTS = Timeouts()
LEADER = LeaderAndEpoch(2, 3)


def entry(node_id, host="stored"):
    return Voter(*key(node_id), [("CONTROLLER", host, 9093)], KRAFT_VERSIONS)


class Controller(DrivenNode):
    """A node with an address. `responses` has its responses by token, and `probes` its probes."""

    def __init__(self, kraft_version=DYNAMIC, voter_ids=(1, 2, 3), host="stored", **options):
        self.responses, self.probes = {}, []
        history = VoterSetHistory(VoterSet(map(entry, voter_ids)), kraft_version)
        endpoints = entry(1, host).endpoints
        super().__init__(history=history, own_endpoints=endpoints, cluster_id="c", **options)

    def step(self, event):
        effects = super().step(event)
        for sent in effects.send:
            if isinstance(sent, ProbeVoter):
                self.probes.append(sent)
            elif hasattr(sent, "token"):
                self.responses[sent.token] = sent.message
        return effects

    def lead(self):
        """Win an election and commit the first record of the epoch."""
        if self.role[0] != "Leader":
            self.become("Leader")
        self.flush()
        self.ask(fetch(self.log.log_end_offset, self.node.epoch))
        return self

    def update(self, voter, token="update"):
        self.step(RequestReceived(token, update_raft_voter_request(None, self.node.epoch, voter)))
        return self.code(token)

    def add(self, node_id):
        self.step(RequestReceived("add", add_raft_voter_request("c", entry(node_id), 1000)))

    def code(self, token):
        return self.responses[token].error_code if token in self.responses else None

    def host_of(self, node_id):
        return self.node.voters.endpoints_of(node_id)[0][1]

    def receive_fetch(self, **fields):
        self.answer(self.last(FetchRequest), fetch_response(LEADER, **fields))

    def count(self, kind):
        return sum(isinstance(sent.message, kind) for sent in self.requests)


# -- the leader -----------------------------------------------------------------------------------


@pytest.mark.parametrize("kraft_version", [STATIC, DYNAMIC])
@pytest.mark.parametrize(
    ("node_id", "code"), [(2, OK), (4, ErrorCode.VOTER_NOT_FOUND), (-1, ErrorCode.INVALID_REQUEST)]
)
def test_only_a_voter_is_updated(kraft_version, node_id, code):
    assert Controller(kraft_version).lead().update(entry(node_id)) == code


def test_response_waits_for_the_probe_as_long_as_a_fetch_may_wait():
    leader = Controller().lead()
    leader.update(entry(2, "new"))
    leader.wait(TIMEOUTS.max_fetch_wait_ms - 1)
    assert leader.code("update") is None
    leader.wait(1)
    assert leader.code("update") == TIMED_OUT


def test_repeated_update_shares_the_probe_and_does_not_wait_again():
    leader = Controller().lead()
    leader.update(entry(2, "new"))
    assert leader.update(entry(2, "new"), "again") == TIMED_OUT
    (probe,) = leader.probes
    leader.step(VoterProbed(probe, KRAFT_VERSIONS))
    assert leader.host_of(2) == "new"


def test_probe_of_one_address_does_not_confirm_another():
    leader = Controller().lead()
    leader.update(entry(2, "first"), "first")
    leader.update(entry(2, "second"), "second")
    first, second = leader.probes
    leader.step(VoterProbed(first, KRAFT_VERSIONS))
    assert (leader.code("first"), leader.code("second")) == (TIMED_OUT, None)
    assert leader.host_of(2) == "stored"
    leader.step(VoterProbed(second, KRAFT_VERSIONS))
    assert (leader.code("second"), leader.host_of(2)) == (OK, "second")


def test_static_voters_update_succeeds_once_its_address_is_confirmed():
    leader = Controller(STATIC).lead()
    assert leader.update(entry(2, "new")) == TIMED_OUT
    leader.step(VoterProbed(leader.probes[0], KRAFT_VERSIONS))
    assert leader.update(entry(2, "new"), "again") == OK


def test_leader_probes_its_own_wrong_address_once_per_fetch_timeout():
    leader = Controller(host="wrong").lead()
    for wait_ms, count in ((0, 1), (TIMEOUTS.fetch_timeout_ms - 1, 1), (1, 2)):
        leader.wait(wait_ms)
        assert len(leader.probes) == count
        leader.step(VoterProbed(leader.probes[-1], None))


@pytest.mark.parametrize(("kraft_version", "host"), [(STATIC, "stored"), (DYNAMIC, "advertised")])
def test_leader_announces_one_address_for_each_listener(kraft_version, host):
    leader = Controller(kraft_version, host="advertised").lead()
    announced = leader.last(BeginQuorumEpochRequest).message.leader_endpoints
    assert [each.host for each in announced] == [host]
    assert leader.node.address_of(1) == (host, 9093)


@pytest.mark.parametrize(
    ("offset", "versions", "code"),
    [(5, (0, 0), ErrorCode.INVALID_REQUEST), (4, KRAFT_VERSIONS, TIMED_OUT)],
    ids=["old software", "never caught up"],
)
def test_unfit_observer_is_not_added(offset, versions, code):
    leader = Controller().lead()
    leader.ask(fetch(offset, leader.log.epochs[offset - 1], key(4)))
    leader.add(4)
    leader.step(VoterProbed(leader.probes[0], versions))
    assert type(leader.responses["add"]) is AddRaftVoterResponse
    assert (leader.code("add"), leader.node.voters.ids) == (code, (1, 2, 3))


def test_static_quorum_refuses_a_change_before_it_looks_at_the_voter():
    leader = Controller(STATIC, voter_ids=[1]).lead()
    leader.add(1)
    leader.step(RequestReceived("remove", remove_raft_voter_request("c", key(1))))
    assert leader.code("add") == leader.code("remove") == ErrorCode.UNSUPPORTED_VERSION


# -- the follower ---------------------------------------------------------------------------------


@pytest.mark.parametrize(("code", "count"), [(OK, 1), (TIMED_OUT, 2)])
def test_static_voter_repeats_its_update_until_it_succeeds(code, count):
    voter = Controller(STATIC).become("Follower")
    voter.receive_fetch()
    voter.answer(voter.last(UpdateRaftVoterRequest), update_raft_voter_response(LEADER, code))
    for _ in range(2):
        voter.wait(TIMEOUTS.fetch_timeout_ms // 2)
        voter.receive_fetch()
    assert voter.count(UpdateRaftVoterRequest) == count


def test_observer_of_a_static_quorum_only_fetches():
    observer = Controller(STATIC, voter_ids=[2, 3], auto_join=True)
    for _ in range(3):
        observer.receive_fetch()
    assert observer.node.leader_id == 2
    assert observer.count(FetchRequest) == len(observer.requests)


def test_observer_joins_only_after_it_has_caught_up():
    observer = Controller(voter_ids=[2], auto_join=True)
    observer.receive_fetch(diverging=(1, 2))
    assert (observer.log.log_end_offset, observer.count(AddRaftVoterRequest)) == (2, 0)
    observer.flush()
    observer.receive_fetch()
    assert observer.count(AddRaftVoterRequest) == 1

"""Tests which address a node tries next after a single report, response or failure."""

import pytest
from unit.raft_core.driven_node import DrivenNode, key
from unit.raft_core.test_addresses import AFTER_SWAP, BEFORE_SWAP, NEW, OLD, book_with, turns

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.fetch import FetchRequest, FetchResponse, NodeEndpoint
from minikafka.protocol.messages.vote import VoteRequest
from minikafka.server.raft_core.addresses import AddressBook, QuorumAddresses
from minikafka.server.raft_core.election_messages import vote_response
from minikafka.server.raft_core.events import RequestFailed, ResponseReceived
from minikafka.server.raft_core.fetch_messages import fetch_response
from minikafka.server.raft_core.leader_and_epoch import LeaderAndEpoch
from minikafka.server.raft_core.voters import Voter, VoterSet, VoterSetHistory

# -- the address book -----------------------------------------------------------------------------


def book_with_server(server, *voters):
    history = VoterSetHistory(VoterSet(voters), 1)
    return AddressBook(QuorumAddresses("SECURE", bootstrap_servers=[server]), history)


def test_report_counts_although_the_first_endpoint_is_another_listeners():
    book = book_with(("CONTROLLER", "h", 3), *BEFORE_SWAP)
    book.reported(1, NEW)
    assert turns(book) == [OLD, NEW, OLD, NEW]


@pytest.mark.parametrize(("reported", "expected"), [(OLD, [NEW, OLD] * 2), (NEW, [NEW] * 4)])
def test_former_address_returns_only_if_a_later_report_names_it(reported, expected):
    book = book_with(*BEFORE_SWAP)
    book.announced(1, AFTER_SWAP)
    book.reported(1, reported)
    assert turns(book) == expected


def test_reported_address_is_only_for_the_nodes_own_listener():
    book = book_with(("SECURE", *OLD))
    book.reported(1, NEW)
    assert book.find(1, "OTHER") is None


def test_configured_address_is_only_for_the_nodes_own_listener():
    book = book_with_server(OLD, Voter(1, endpoints=[("OTHER", *OLD)]))
    book.announced(1, [("SECURE", *OLD)])
    assert book.find(1, "OTHER") is None


def test_configured_address_is_used_if_the_listener_has_no_other():
    book = book_with_server(OLD, Voter(1, endpoints=[("SECURE", *OLD)]))
    book.announced(1, [("OTHER", *OLD)])
    assert book.find(1, "SECURE") == OLD


def test_every_address_counts_as_configured_if_the_settings_name_none():
    book = book_with_server(OLD)
    assert (book.is_configured(OLD), book.is_configured(NEW)) == (True, False)
    assert book_with().is_configured(NEW)


def test_missing_voter_is_sought_at_another_voters_former_address():
    book = book_with_server(NEW, Voter(1, endpoints=BEFORE_SWAP), Voter(2))
    assert (book.unidentified_servers([1]), book.unidentified_servers([1, 2])) == ([], [-2])


def test_registration_without_endpoints_changes_nothing():
    book = book_with(*BEFORE_SWAP)
    book.registered(1, AFTER_SWAP)
    book.registered(1, [])
    assert turns(book) == [NEW] * 4


def test_bootstrap_server_is_not_remembered_for_a_node_that_is_reachable():
    book = book_with(("SECURE", *OLD))
    book.reached(1, NEW)
    assert book.find_all(1, "SECURE") == [OLD]


# -- responses ------------------------------------------------------------------------------------

STORED, CONFIGURED = ("stored", 1), ("configured", 1)


def node_with_two_addresses():
    """Return a node that knows node 2 at `STORED` and at `CONFIGURED`."""

    def voters(address):
        return VoterSet(Voter(*key(n), [("CONTROLLER", *address)] * (n == 2)) for n in (1, 2, 3))

    configured = QuorumAddresses(voters=voters(CONFIGURED))
    return DrivenNode(history=VoterSetHistory(voters(STORED), 1), configured=configured)


@pytest.mark.parametrize(
    ("response", "expected"),
    [
        (FetchResponse(error_code=ErrorCode.INCONSISTENT_CLUSTER_ID), CONFIGURED),
        (fetch_response(LeaderAndEpoch(2, 3), ErrorCode.NOT_LEADER_OR_FOLLOWER), CONFIGURED),
        (fetch_response(LeaderAndEpoch(2, 4), ErrorCode.FENCED_LEADER_EPOCH), STORED),
    ],
)
def test_address_is_given_up_if_another_node_responds_there(response, expected):
    driven = node_with_two_addresses().become("Follower")
    request = driven.last(FetchRequest).message
    driven.step(ResponseReceived(2, request, response, address=STORED))
    assert driven.node.address_of(2) == expected


@pytest.mark.parametrize(
    ("code", "expected"), [(ErrorCode.NONE, CONFIGURED), (ErrorCode.INVALID_REQUEST, STORED)]
)
def test_valid_vote_response_clears_the_failure_of_its_address(code, expected):
    driven = node_with_two_addresses().become("Prospective")
    (request,) = [
        sent.message
        for sent in driven.requests
        if sent.node_id == 2 and isinstance(sent.message, VoteRequest)
    ]
    for address in (STORED, CONFIGURED):
        driven.step(RequestFailed(2, request, address=address))
    response = vote_response(LeaderAndEpoch(-1, 3), code)
    driven.step(ResponseReceived(2, request, response, address=CONFIGURED))
    assert driven.node.address_of(2) == expected


@pytest.mark.parametrize(
    ("epoch", "hosts", "expected"),
    [(3, {3: "other", 2: "new"}, "new"), (2, {2: "outdated"}, "known"), (3, {}, "known")],
)
def test_leaders_address_is_taken_only_from_a_current_report(epoch, hosts, expected):
    def report(epoch, hosts):
        response = fetch_response(LeaderAndEpoch(2, epoch), ErrorCode.NOT_LEADER_OR_FOLLOWER)
        response.node_endpoints = [NodeEndpoint(node_id=n, host=hosts[n], port=1) for n in hosts]
        driven.answer(driven.last(FetchRequest), response, 3)

    driven = DrivenNode()
    report(3, {2: "known"})
    report(epoch, hosts)
    assert driven.node.address_of(2) == (expected, 1)

"""Nodes find each other after their addresses or listeners have changed."""

from typing import Any

import pytest
from harness.quorum.raft_cluster import Member, RaftCluster, settle

from minikafka.protocol.errors import ErrorCode
from minikafka.server.raft_core.addresses import AddressBook, QuorumAddresses
from minikafka.server.raft_core.events import RequestReceived
from minikafka.server.raft_core.voter_messages import update_raft_voter_request
from minikafka.server.raft_core.voters import KRAFT_VERSIONS, Voter, VoterSet, VoterSetHistory

WRONG_PORT = 6666


@pytest.fixture(params=[True, False], ids=["refused", "timed out"])
def cluster(request: pytest.FixtureRequest) -> RaftCluster:
    """Return three dynamic voters and an observer, whose bootstrap servers are the voters."""
    made = RaftCluster(3, 4, voters=3)
    made.is_refusing = request.param
    restart(made, made.members)
    return made


def restart(cluster: RaftCluster, members: list[Member], wait_ms: int = 3000) -> None:
    """Restart the members with the voters' current addresses as their bootstrap servers."""
    for member in members:
        cluster.crash(member.node_id, power=False)
    for member in members:
        member.bootstrap_ports = [voter.ports[member.listener] for voter in cluster.members[:3]]
        member.start()
    cluster.run(cluster.now_ms + wait_ms)


def leader_of(cluster: RaftCluster) -> Member:
    leader = cluster.leader()
    assert leader is not None
    return leader


def followers_of(cluster: RaftCluster) -> list[Member]:
    return [member for member in cluster.members[:3] if not member.leads]


def stored_ports(member: Member) -> dict[int, dict[str, int]]:
    return {v.node_id: {name: port for name, _, port in v.endpoints} for v in member.node.voters}


def assert_healthy(cluster: RaftCluster) -> None:
    """Assert that all nodes commit records, and store the voters' real addresses."""
    settle(cluster)
    for member in cluster.members:
        assert stored_ports(member) == {m.node_id: m.ports for m in cluster.members[:3]}


@pytest.mark.parametrize("moved", [1, 2, 3])
def test_stopped_voters_return_at_new_addresses(cluster: RaftCluster, moved: int) -> None:
    for member in cluster.members[:moved]:
        member.ports["CONTROLLER"] += 100
    restart(cluster, cluster.members, 8000)
    assert_healthy(cluster)


def test_two_voters_move_while_the_other_nodes_keep_their_settings(cluster: RaftCluster) -> None:
    moved = followers_of(cluster)
    for member in moved:
        member.ports["CONTROLLER"] += 100
        cluster.crash(member.node_id, power=False)
    cluster.run(cluster.now_ms + 5000)
    restart(cluster, moved, 8000)
    assert_healthy(cluster)


def test_voters_take_over_each_others_addresses(cluster: RaftCluster) -> None:
    for member in cluster.members[:3]:
        member.ports["CONTROLLER"] = 9000 + (member.node_id + 1) % 3
    restart(cluster, cluster.members)
    assert_healthy(cluster)


@pytest.mark.parametrize("taken", ["CONTROLLER", "OTHER"])
def test_two_voters_take_each_others_ports_while_the_third_is_down(
    cluster: RaftCluster, taken: str
) -> None:
    for member in cluster.members[:3]:
        member.ports["OTHER"] = member.port + 100
    restart(cluster, cluster.members, 8000)
    assert_healthy(cluster)
    first, second, third, _ = cluster.members
    cluster.crash(third.node_id, power=False)
    ports = first.ports[taken], second.ports[taken]
    first.ports, second.ports = {"CONTROLLER": ports[1]}, {"CONTROLLER": ports[0]}
    restart(cluster, [first, second], 10_000)
    assert cluster.leader() is not None


@pytest.mark.parametrize("port", [WRONG_PORT, 9003], ids=["nowhere", "another node"])
def test_wrong_advertised_addresses_are_not_stored(cluster: RaftCluster, port: int) -> None:
    for member in cluster.members[:3]:
        member.advertised_ports = {"CONTROLLER": port}
    restart(cluster, cluster.members, 8000)
    assert_healthy(cluster)


def test_slow_probe_delays_neither_the_voter_nor_its_removal(cluster: RaftCluster) -> None:
    leader, voter = leader_of(cluster), followers_of(cluster)[0]
    entry = Voter(
        voter.node_id, voter.directory_id, [("CONTROLLER", "h", WRONG_PORT)], KRAFT_VERSIONS
    )
    responses: list[Any] = []
    update = update_raft_voter_request("cluster", leader.node.epoch, entry)
    leader.step(RequestReceived(responses.append, update))
    leader.step(RequestReceived(responses.append, cluster.remove_request(voter.node_id)))
    cluster.run(cluster.now_ms + 600)
    assert {each.error_code for each in responses} == {ErrorCode.NONE, ErrorCode.REQUEST_TIMED_OUT}
    assert voter.node_id not in leader.node.voters


def test_node_is_not_added_at_the_address_of_another_node(cluster: RaftCluster) -> None:
    request = cluster.add_request(3)
    request.listeners[0].port = 9001
    cluster.change_voters(request)
    assert_healthy(cluster)


def test_observer_finds_the_quorum_after_all_voters_were_replaced() -> None:
    cluster = RaftCluster(1, 3, voters=1)
    old, new, observer = cluster.members
    restart(cluster, cluster.members)
    cluster.crash(observer.node_id, power=False)
    for request in (cluster.add_request(new.node_id), cluster.remove_request(old.node_id)):
        cluster.change_voters(request)
        cluster.run(cluster.now_ms + 1000)
    cluster.crash(old.node_id, power=False)
    observer.bootstrap_ports = [new.port]
    observer.start()
    cluster.run(cluster.now_ms + 1000)
    assert observer.node.voters.ids == (new.node_id,)


@pytest.mark.parametrize("is_refusing", [True, False])
def test_observer_uses_its_bootstrap_server_if_the_leader_advertises_a_wrong_address(
    is_refusing: bool,
) -> None:
    cluster = RaftCluster(1, 2, voters=1)
    cluster.is_refusing = is_refusing
    cluster.members[0].advertised_ports = {"CONTROLLER": WRONG_PORT}
    cluster.members[0].ports["CONTROLLER"] += 100
    restart(cluster, cluster.members)
    settle(cluster)


def test_static_quorum_works_with_wrong_advertised_addresses_but_is_not_upgraded() -> None:
    cluster = RaftCluster(1, 3)
    cluster.is_refusing = False
    for member in cluster.members:
        member.advertised_ports = {"CONTROLLER": WRONG_PORT}
    restart(cluster, cluster.members)
    leader = leader_of(cluster)
    assert leader.node.address_of(leader.node_id) == ("h", leader.port)
    for _ in range(50):
        assert cluster.append(b"record")
        cluster.run(cluster.now_ms + 100)
        assert cluster.committed_end == leader.log.log_end_offset
    assert not cluster.raise_kraft_version()


@pytest.mark.parametrize("size", [1, 3])
def test_first_leader_records_its_own_listeners(size: int) -> None:
    cluster = RaftCluster(1, size, voters=size)
    for member in cluster.members:
        member.ports["SECURE"] = member.port + 100
    restart(cluster, cluster.members)
    assert cluster.elections == 1
    assert_healthy(cluster)


def test_leaders_own_update_never_shares_a_step_with_the_controllers_records() -> None:
    """The controller takes the end of the log after such a step as the offset of its records."""
    cluster = RaftCluster(1, 1, voters=1)
    (only,) = cluster.members
    restart(cluster, [only], 5000)
    only.node.set_own_endpoints([("CONTROLLER", "h", 7777)])
    before = only.log.log_end_offset
    assert cluster.append(b"record")
    assert only.log.log_end_offset == before + 1
    cluster.run(cluster.now_ms + 100)
    assert stored_ports(only) == {0: {"CONTROLLER": 7777}}


def test_quorum_moves_to_another_listener_by_rolling_restarts(cluster: RaftCluster) -> None:
    """The harness fails if a node connects to a listener other than its first."""
    for names in (["CONTROLLER", "SECURE"], ["SECURE", "CONTROLLER"], ["SECURE"]):
        for member in cluster.members:
            ports = {"CONTROLLER": 9000 + member.node_id, "SECURE": 9100 + member.node_id}
            member.ports = {name: ports[name] for name in names}
            restart(cluster, [member], 4000)
            assert cluster.append(b"record")
            cluster.run(cluster.now_ms + 100)
            assert member.high_watermark == leader_of(cluster).log.log_end_offset
    assert_healthy(cluster)


def test_new_observer_learns_the_leaders_address_on_its_own_listener(cluster: RaftCluster) -> None:
    for member in cluster.members[:3]:
        member.ports["SECURE"] = member.port + 100
    restart(cluster, cluster.members[:3], 5000)
    observer = cluster.members[3]
    observer.ports = {"SECURE": 9103}
    observer.bootstrap_ports = [followers_of(cluster)[0].ports["SECURE"]]
    cluster.wipe(observer.node_id)
    assert_healthy(cluster)


def book_with(*endpoints: tuple[str, str, int], static: VoterSet | None = None) -> AddressBook:
    history = VoterSetHistory(VoterSet([Voter(1, endpoints=endpoints)]), 1)
    return AddressBook(QuorumAddresses("SECURE", static or VoterSet(())), history)


def test_every_source_gets_its_turn_again_and_again() -> None:
    static = VoterSet([Voter(1, endpoints=[("SECURE", "configured", 1)])])
    book = book_with(("SECURE", "stored", 1), static=static)
    book.announced(1, [("CONTROLLER", "other listener", 1), ("SECURE", "announced", 1)])
    book.reported(1, ("reported", 1))
    hosts = []
    for _ in range(8):
        address = book.find(1, "SECURE")
        assert address is not None
        hosts.append(address[0])
        book.failed(1, address)
    assert hosts == ["stored", "announced", "reported", "configured"] * 2


def test_reported_address_of_another_listener_is_never_used() -> None:
    book = book_with(("CONTROLLER", "h", 1))
    book.reported(1, ("h", 1))
    assert book.find(1, "SECURE") is None


OLD, NEW = ("h", 1), ("h", 2)
BEFORE_SWAP = [("SECURE", *OLD), ("OTHER", *NEW)]
AFTER_SWAP = [("SECURE", *NEW), ("OTHER", *OLD)]


def turns(book: AddressBook) -> list[Any]:
    """Return the addresses of node 1 that four failing attempts use."""
    addresses = []
    for _ in range(4):
        addresses.append(address := book.find(1, "SECURE"))
        if address is not None:
            book.failed(1, address)
    return addresses


@pytest.mark.parametrize("learn", [AddressBook.announced, AddressBook.registered])
def test_stored_address_that_now_belongs_to_another_listener_is_not_used(learn: Any) -> None:
    book = book_with(*BEFORE_SWAP)
    book.reported(1, OLD)
    learn(book, 1, AFTER_SWAP)
    assert turns(book) == [NEW] * 4
    assert book.find(1, "OTHER") == OLD
    learn(book, 1, [("OTHER", *OLD)])
    assert OLD not in turns(book)


def test_newer_voter_set_outdates_an_announcement() -> None:
    history = VoterSetHistory(VoterSet([Voter(1, endpoints=BEFORE_SWAP)]), 1)
    book = AddressBook(QuorumAddresses("SECURE"), history)
    book.announced(1, BEFORE_SWAP)
    history.add(5, VoterSet([Voter(1, endpoints=AFTER_SWAP)]), None)
    assert turns(book) == [NEW] * 4


def test_configured_address_of_another_listener_is_only_the_last_resort() -> None:
    """The ports may have been swapped back, which only the settings can show."""
    history = VoterSetHistory(VoterSet([Voter(1, endpoints=BEFORE_SWAP)]), 1)
    book = AddressBook(QuorumAddresses("SECURE", bootstrap_servers=[OLD]), history)
    book.announced(1, AFTER_SWAP)
    assert [book.find(n, "SECURE") for n in book.contact_ids(0)] == [NEW]
    assert turns(book) == [NEW, OLD, NEW, OLD]


def test_registered_address_that_leads_nowhere_does_not_bar_a_bootstrap_server() -> None:
    history = VoterSetHistory(VoterSet([Voter(1, endpoints=[("SECURE", "stored", 1)])]), 1)
    book = AddressBook(QuorumAddresses("SECURE", bootstrap_servers=[OLD]), history)
    book.registered(1, AFTER_SWAP)
    turns(book)
    assert book.unidentified_servers([1]) == [-2]


def test_later_report_of_another_listeners_address_is_the_last_resort() -> None:
    """A broker whose settings do not list the leader has no other source of its address."""
    book = book_with(*BEFORE_SWAP)
    book.reported(1, NEW)
    assert turns(book) == [OLD, NEW, OLD, NEW]


def test_name_for_several_nodes_does_not_replace_a_working_address() -> None:
    book, own, shared = book_with(("SECURE", "own", 1)), ("own", 1), ("shared", 1)
    book.failed(1, own)
    book.reached(1, shared)
    assert book.find(1, "SECURE") == own
    book.failed(1, own)
    assert book.find(1, "SECURE") == shared
    book.failed(1, shared)
    book.failed(1, own)
    assert book.find(1, "SECURE") == own


def test_order_of_stored_endpoints_needs_no_update(cluster: RaftCluster) -> None:
    """Apache Kafka's leader stores them in any order, and appends a record for every request."""
    for member in cluster.members[:3]:
        member.ports["SECURE"] = member.port + 100
    restart(cluster, cluster.members[:3], 5000)
    before = cluster.committed_end
    for member in cluster.members[:3]:
        endpoints = member.node.voters.endpoints_of(member.node_id)
        member.node.set_own_endpoints(endpoints[::-1])
    cluster.run(cluster.now_ms + 5000)
    assert cluster.committed_end == before


def test_probes_do_not_delay_the_first_commits_of_a_static_quorums_leader() -> None:
    """Each voter reports its address to each leader, and its next fetch waits behind that."""
    cluster = RaftCluster(1, 3)
    cluster.is_refusing = False
    restart(cluster, cluster.members)
    leader, voter = leader_of(cluster), followers_of(cluster)[0]
    endpoints = [("CONTROLLER", "h", WRONG_PORT)]
    entry = Voter(voter.node_id, voter.directory_id, endpoints, KRAFT_VERSIONS)
    responses: list[Any] = []
    update = update_raft_voter_request("cluster", leader.node.epoch, entry)
    leader.step(RequestReceived(responses.append, update))
    assert [each.error_code for each in responses] == [ErrorCode.REQUEST_TIMED_OUT]


def test_new_observer_uses_a_bootstrap_server_as_soon_as_it_proves_to_be_the_leader() -> None:
    cluster = RaftCluster(1, 2, voters=1)
    leader, observer = cluster.members
    leader.advertised_ports = {"CONTROLLER": WRONG_PORT}
    restart(cluster, cluster.members)
    cluster.voters = VoterSet(())
    cluster.wipe(observer.node_id)
    cluster.run(cluster.now_ms + 500)
    assert observer.high_watermark == cluster.committed_end

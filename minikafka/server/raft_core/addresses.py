"""Finds the address of another node of the quorum, by node id and listener name.

Every source of addresses can be out of date, and the record that corrects the voter set can only be
fetched from the leader. No source therefore outranks another for long: an address that fails moves
behind all the others. Addresses only say where to connect. Votes and commits count by the
identities in the voter set.

An outdated address that drops packets costs one request timeout per turn. Connections for
heartbeats and forwarded requests also count as failures if they do not open or if they reach
another node, because the Raft connection can outlive a change of its host name. That connection
stays in use, but its responses no longer clear the failure. Closing it would let an outage of the
name service break up a working quorum.

An address that is known to belong to another listener is not used, because a listener with the same
security protocol and mechanism would receive the PLAIN password or the OAuth token. The newest
endpoints that a node has announced, registered or stored determine which listener has which
address. No handshake names the listener. A node therefore cannot know that a port has gone to
another listener of the same kind until the new endpoints reach it, nor whether its settings are
outdated while the peer is unreachable.

Treating each bootstrap server as a missing voter in turn would let one foreign or outdated node
count as a majority in the history check.

See docs/design/quorum.md#controller-addresses.
"""

from __future__ import annotations

from itertools import count
from typing import TYPE_CHECKING, NamedTuple

from minikafka.server.raft_core.voters import VoterSet, address_on

if TYPE_CHECKING:
    from collections.abc import Sequence

    from minikafka.server.raft_core.voters import Address, Voter, VoterEndpoint, VoterSetHistory


class QuorumAddresses(NamedTuple):
    """What a node's settings say about how to reach the quorum.

    Attributes:
        listener_name: The node's first controller listener, which it uses for all its requests.
            The other two settings hold addresses of that listener.
        voters: The voters in `controller.quorum.voters`.
        bootstrap_servers: The addresses in `controller.quorum.bootstrap.servers`.
    """

    listener_name: str = "CONTROLLER"
    voters: VoterSet = VoterSet(())
    bootstrap_servers: Sequence[Address] = ()


class _Learned:
    """What messages have revealed about the addresses of one node.

    Attributes:
        announced: The endpoints in the node's latest BeginQuorumEpoch request.
        stored: The node's endpoints in the voter set, as of the last time that they were read.
        newest: The endpoints that were announced, registered or stored last.
        reported: The address that the latest response to name this node as the leader gave for it.
        is_report_newer: Whether `reported` has arrived after `newest`.
        found: A bootstrap server that has proved to be this node.
        failures: The addresses that have failed, each with the number of its latest failure.
    """

    __slots__ = (
        "announced",
        "failures",
        "found",
        "is_report_newer",
        "newest",
        "reported",
        "stored",
    )

    def __init__(self) -> None:
        self.announced: Sequence[VoterEndpoint] = ()
        self.stored: Sequence[VoterEndpoint] = ()
        self.newest: Sequence[VoterEndpoint] = ()
        self.reported: Address | None = None
        self.is_report_newer = False
        self.found: Address | None = None
        self.failures: dict[Address, int] = {}

    def update(self, endpoints: Sequence[VoterEndpoint]) -> None:
        self.newest, self.is_report_newer = endpoints, False

    def may_have_moved_to(self, address: Address, listener_name: str) -> bool:
        """Return whether a report says that the listener has moved to `address` since `newest`.

        An older peer may report a leader's first endpoint on any listener, so that proves nothing.
        """
        firsts = (*self.newest[:1], *self.stored[:1], *self.announced[:1])
        is_first = any(each[1:] == address and each[0] != listener_name for each in firsts)
        return self.is_report_newer and address == self.reported and not is_first

    def gives_to_another(self, address: Address, listener_name: str) -> bool:
        """Return whether the newest endpoints that have `address` give it to another listener."""
        for endpoints in (self.newest, self.stored, self.announced):
            if names := [name for name, host, port in endpoints if (host, port) == address]:
                return listener_name not in names
        return False


class AddressBook:
    """Chooses among the stored, announced and configured addresses of the other nodes.

    A bootstrap server may be any node, so it has a placeholder node id (-2, -3 and so on).
    """

    def __init__(self, configured: QuorumAddresses, history: VoterSetHistory) -> None:
        self.listener_name = configured.listener_name
        self._static_voters = configured.voters
        self._history = history
        self._bootstrap_servers = {
            -2 - index: address for index, address in enumerate(configured.bootstrap_servers)
        }
        static = (address_on(voter.endpoints, self.listener_name) for voter in configured.voters)
        self._configured = {*static, *configured.bootstrap_servers} - {None}
        self._learned: dict[int, _Learned] = {}
        self._failure_numbers = count(1)

    def find(self, node_id: int, listener_name: str) -> Address | None:
        """Return the address to try next for a node's listener, or None if none is known."""
        if node_id < 0:
            return self._bootstrap_servers.get(node_id)
        return next(iter(self.find_all(node_id, listener_name)), None)

    def find_all(self, node_id: int, listener_name: str) -> list[Address]:
        """Return the known addresses of a node's listener, in the order in which to try them.

        Addresses that have not failed come first, followed by the one that failed longest ago.
        """
        failures = self._of(node_id).failures
        candidates = dict.fromkeys(self._candidates(node_id, listener_name))
        return sorted(candidates, key=lambda address: failures.get(address, 0))

    def _candidates(self, node_id: int, listener_name: str) -> list[Address]:
        learned = self._of(node_id)
        found = [address_on(each, listener_name) for each in (learned.stored, learned.announced)]
        if listener_name == self.listener_name:
            static = self._static_voters.endpoints_of(node_id)
            found += [learned.reported, address_on(static, listener_name), learned.found]
        found.append(address_on(learned.newest, listener_name))
        known = (address for address in found if address is not None)
        return [each for each in known if not self._is_barred(node_id, each, listener_name)]

    def _is_barred(self, node_id: int, address: Address, listener_name: str) -> bool:
        """Return whether `address` is known to belong to another listener of the node.

        The settings or a report may be newer than all known endpoints of the node. An address that
        they name therefore gets its turn if the node cannot be reached at its newest address.
        """
        learned = self._of(node_id)
        if not learned.gives_to_another(address, listener_name):
            return False
        is_named = address in self._configured or learned.may_have_moved_to(address, listener_name)
        if listener_name != self.listener_name or not is_named:
            return True
        newest = address_on(learned.newest, listener_name)
        return newest is not None and newest not in learned.failures

    def _of(self, node_id: int) -> _Learned:
        if node_id not in self._learned:
            self._learned[node_id] = _Learned()
        learned, stored = self._learned[node_id], self._history.voters.endpoints_of(node_id)
        if set(stored) != set(learned.stored):
            learned.stored = stored
            learned.update(stored)
        return learned

    def is_configured(self, address: Address | None) -> bool:
        """Return whether the settings name `address`, or name no controller at all."""
        return address in self._configured or not self._configured

    def has_failed(self, node_id: int, address: Address | None) -> bool:
        """Return whether a known address of the node has failed since it last worked."""
        return address in self._of(node_id).failures

    def is_missing(self, node_id: int) -> bool:
        """Return whether every known address of the node has failed."""
        failures = self._of(node_id).failures
        return all(each in failures for each in self._candidates(node_id, self.listener_name))

    def unidentified_servers(self, voter_ids: Sequence[int]) -> list[int]:
        """Return the ids of the bootstrap servers that are not the working address of a voter.

        Addresses of other listeners are left out too, unless a missing voter may have moved there.
        """
        working = [n for n in voter_ids if not self.is_missing(n)]
        name, servers = self.listener_name, self._bootstrap_servers
        taken = {self.find(node_id, name) for node_id in working}
        if len(working) == len(voter_ids):
            taken |= {a for a in servers.values() for n in working if self._is_barred(n, a, name)}
        return [server_id for server_id, address in servers.items() if address not in taken]

    def contact_ids(self, own_id: int) -> list[int]:
        """Return the other voters and the bootstrap servers, which a node asks for the leader."""
        voter_ids = self._history.voters.ids
        return [n for n in voter_ids if n != own_id] + self.unidentified_servers(voter_ids)

    def needs_probe(self, voter: Voter) -> bool:
        """Return whether the leader must reach `voter` before it stores that entry.

        The only voter need not reach itself, because no election depends on its address.
        """
        voters, name = self._history.voters, self.listener_name
        stored = address_on(voters.endpoints_of(voter.node_id), name)
        return len(voters) > 1 and address_on(voter.endpoints, name) != stored

    # --- learning

    def announced(self, node_id: int, endpoints: Sequence[VoterEndpoint]) -> None:
        """Remember the endpoints that a leader has announced for itself."""
        self._of(node_id).announced = endpoints
        self.registered(node_id, endpoints)

    def registered(self, node_id: int, endpoints: Sequence[VoterEndpoint]) -> None:
        """Remember which listener has which address in a controller's running process."""
        if endpoints:
            self._of(node_id).update(endpoints)

    def reported(self, node_id: int, address: Address) -> None:
        """Remember the address that a response has given for the leader."""
        learned = self._of(node_id)
        learned.reported, learned.is_report_newer = address, True

    def reached(self, node_id: int, address: Address) -> None:
        """Record that a response from `address` has proved to come from the node."""
        learned = self._of(node_id)
        if address in self._candidates(node_id, self.listener_name):
            learned.failures.pop(address, None)
        elif self.is_missing(node_id):
            # A bootstrap server's name may stand for several nodes. The node's own addresses
            # therefore get another try first, and `failed` forgets this address.
            learned.found = address
            learned.failures[address] = next(self._failure_numbers)

    def failed(self, node_id: int, address: Address) -> None:
        """Record that `address` has led nowhere, or to another node."""
        learned = self._of(node_id)
        if address == learned.found:
            learned.found = None
        learned.failures[address] = next(self._failure_numbers)
        candidates = self._candidates(node_id, self.listener_name)
        learned.failures = {a: number for a, number in learned.failures.items() if a in candidates}

"""Finds the address of another node of the quorum, by node id and listener name.

Every source of addresses can be out of date, and the record that corrects the voter set can only be
fetched from the leader. No source therefore outranks another for long: an address that fails moves
behind all the others. Addresses only say where to connect. Votes and commits count by the
identities in the voter set.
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
        reported: The address that the latest response to name this node as the leader gave for it.
        found: A bootstrap server that has proved to be this node.
        failures: The addresses that have failed, each with the number of its latest failure.
    """

    __slots__ = ("announced", "failures", "found", "reported")

    def __init__(self) -> None:
        self.announced: Sequence[VoterEndpoint] = ()
        self.reported: Address | None = None
        self.found: Address | None = None
        self.failures: dict[Address, int] = {}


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
        self._learned: dict[int, _Learned] = {}
        self._failure_numbers = count(1)

    def find(self, node_id: int, listener_name: str) -> Address | None:
        """Return the address to try next for a node's listener, or None if none is known.

        That is the first address that has not failed, or else the one that failed longest ago.
        """
        if node_id < 0:
            return self._bootstrap_servers.get(node_id)
        failures = self._of(node_id).failures
        candidates = self._candidates(node_id, listener_name)
        return min(candidates, key=lambda address: failures.get(address, 0), default=None)

    def _candidates(self, node_id: int, listener_name: str) -> list[Address]:
        learned, stored = self._of(node_id), self._history.voters.endpoints_of(node_id)
        found = [address_on(stored, listener_name), address_on(learned.announced, listener_name)]
        if listener_name == self.listener_name:
            # A response does not name the listener, and minikafka 0.5.0 reports the leader's first
            # endpoint on every listener. That endpoint must not get this listener's credentials.
            if all(learned.reported != each[1:] for each in (*stored, *learned.announced)):
                found.append(learned.reported)
            static = self._static_voters.endpoints_of(node_id)
            found += [address_on(static, listener_name), learned.found]
        return [address for address in found if address is not None]

    def _of(self, node_id: int) -> _Learned:
        if node_id not in self._learned:
            self._learned[node_id] = _Learned()
        return self._learned[node_id]

    def is_configured(self, address: Address | None) -> bool:
        """Return whether the settings name `address`, or name no controller at all."""
        static = (address_on(voter.endpoints, self.listener_name) for voter in self._static_voters)
        configured = {*static, *self._bootstrap_servers.values()} - {None}
        return address in configured or not configured

    def has_failed(self, node_id: int, address: Address | None) -> bool:
        """Return whether a known address of the node has failed since it last worked."""
        return address in self._of(node_id).failures

    def is_missing(self, node_id: int) -> bool:
        """Return whether every known address of the node has failed."""
        failures = self._of(node_id).failures
        return all(each in failures for each in self._candidates(node_id, self.listener_name))

    def unidentified_servers(self, voter_ids: Sequence[int]) -> list[int]:
        """Return the ids of the bootstrap servers that are not the working address of a voter."""
        working = (n for n in voter_ids if not self.is_missing(n))
        taken = {self.find(node_id, self.listener_name) for node_id in working}
        return [n for n, address in self._bootstrap_servers.items() if address not in taken]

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

    def reported(self, node_id: int, address: Address) -> None:
        """Remember the address that a response has given for the leader."""
        self._of(node_id).reported = address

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

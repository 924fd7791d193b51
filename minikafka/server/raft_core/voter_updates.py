"""Lets the leader record a voter's new endpoints and kraft.version range (UpdateRaftVoter).

A wrong address in the voter set goes unnoticed until the next election needs it. Before the leader
stores a new address for the listener that it uses itself, it therefore reaches the voter there
(KAFKA-20661). It checks its own new address in the same way. A probe changes nothing, so it does
not hold up other voter changes.

The probe is a BeginQuorumEpoch request, because another node or a broker listener could answer
Kafka's ApiVersions too. It cannot detect an address that works only on the leader's own machine,
such as `localhost`. The others then find the leader through their bootstrap servers.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from minikafka.protocol.errors import ErrorCode
from minikafka.server.raft_core.leader_state import LeaderState
from minikafka.server.raft_core.timeouts import NEVER
from minikafka.server.raft_core.voter_messages import update_raft_voter_response
from minikafka.server.raft_core.voters import NO_DIRECTORY, Voter, address_on

if TYPE_CHECKING:
    from minikafka.protocol.messages.update_raft_voter import UpdateRaftVoterRequest
    from minikafka.server.raft_core.effects import ProbeVoter
    from minikafka.server.raft_core.events import VoterProbed
    from minikafka.server.raft_core.quorum_state import QuorumState
    from minikafka.server.raft_core.voter_changes import VoterChanges


@dataclass(slots=True)
class _Update:
    """A voter's new entry that is not stored yet.

    `probe` is None if the last probe has failed, and `token` is None if no response is owed.
    """

    voter: Voter
    probe: ProbeVoter | None
    token: object | None
    respond_by_ms: int


class VoterUpdates:
    """Keeps the entries of the voter set up to date while this node is the leader."""

    def __init__(self, quorum: QuorumState, changes: VoterChanges) -> None:
        self._quorum = quorum
        self._changes = changes
        self._updates: dict[int, _Update] = {}
        self._next_own_update_ms = 0

    def handle_update_voter(self, token: object, request: UpdateRaftVoterRequest) -> None:
        feature = request.kraft_version_feature
        voter = Voter(
            request.voter_id,
            request.voter_directory_id,
            [(e.name, e.host, e.port) for e in request.listeners],
            (feature.min_supported_version, feature.max_supported_version),
        )
        if error := self._request_error(request) or self._error(voter):
            self._respond(token, error)
        else:
            self._update(voter, token)

    def _request_error(self, request: UpdateRaftVoterRequest) -> ErrorCode:
        quorum = self._quorum
        if request.cluster_id is not None and quorum.cluster_id not in (None, request.cluster_id):
            return ErrorCode.INCONSISTENT_CLUSTER_ID
        if request.current_leader_epoch < quorum.epoch:
            return ErrorCode.FENCED_LEADER_EPOCH
        if request.current_leader_epoch > quorum.epoch:
            return ErrorCode.UNKNOWN_LEADER_EPOCH
        return ErrorCode.NONE

    def _error(self, voter: Voter) -> ErrorCode:
        """Return the error that keeps this node from storing the voter's entry right now."""
        quorum = self._quorum
        version = quorum.voter_set_history.kraft_version
        if not isinstance(quorum.state, LeaderState):
            return ErrorCode.NOT_LEADER_OR_FOLLOWER
        if voter.node_id < 0 or voter.directory_id == NO_DIRECTORY:
            return ErrorCode.INVALID_REQUEST
        if address_on(voter.endpoints, quorum.addresses.listener_name) is None:
            return ErrorCode.INVALID_REQUEST
        if not voter.kraft_versions[0] <= version <= voter.kraft_versions[1]:
            return ErrorCode.INVALID_REQUEST
        if version == 0:
            # With static voters nothing is appended, so earlier changes need not be committed.
            return ErrorCode.NONE if voter.node_id in quorum.voters else ErrorCode.VOTER_NOT_FOUND
        refusal, _ = self._changes.refusal(quorum.state, "updating")
        if refusal:
            return refusal
        key = (voter.node_id, voter.directory_id)
        return ErrorCode.NONE if quorum.voters.has_replica_key(key) else ErrorCode.VOTER_NOT_FOUND

    def _update(self, voter: Voter, token: object | None) -> None:
        quorum = self._quorum
        earlier = self._updates.pop(voter.node_id, None)
        if earlier is not None:
            self._respond(earlier.token, ErrorCode.REQUEST_TIMED_OUT)
        if self._is_stored(voter) or not quorum.addresses.needs_probe(voter):
            self._store(voter)
            self._respond(token, ErrorCode.NONE)
            return
        # The voter's next fetch waits behind this request, so the response cannot wait for long.
        # It does not wait at all for an address that has already been slow or wrong, nor with
        # static voters, whose requests would delay the first commit after every election.
        probe, respond_by_ms = None, quorum.now_ms
        if earlier is not None and earlier.voter == voter:
            probe = earlier.probe
        elif quorum.voter_set_history.kraft_version > 0:
            respond_by_ms += quorum.timeouts.max_fetch_wait_ms
        probe = probe or self._changes.probe(voter)
        self._updates[voter.node_id] = _Update(voter, probe, token, respond_by_ms)

    def handle_probe(self, event: VoterProbed) -> None:
        """Store a voter's new entry if the voter has responded at its new address."""
        update = self._updates.get(event.probe.voter_id)
        if update is None or update.probe is not event.probe:
            return
        is_reached = event.kraft_versions is not None
        error = self._error(update.voter) if is_reached else ErrorCode.REQUEST_TIMED_OUT
        self._respond(update.token, error)
        update.probe = update.token = None
        if not error:
            del self._updates[event.probe.voter_id]
            self._store(update.voter)

    def _is_stored(self, voter: Voter) -> bool:
        quorum = self._quorum
        assert isinstance(quorum.state, LeaderState), "only the leader updates voters"
        if quorum.voter_set_history.kraft_version == 0:
            return quorum.state.updated_voters.get(voter.node_id) == voter
        return any(each == voter for each in quorum.voters)

    def _store(self, voter: Voter) -> None:
        quorum = self._quorum
        assert isinstance(quorum.state, LeaderState), "only the leader updates voters"
        if quorum.voter_set_history.kraft_version == 0:
            quorum.state.updated_voters[voter.node_id] = voter
        elif not self._is_stored(voter):
            self._changes.append(quorum.voters.with_voter(voter))

    def _respond(self, token: object | None, error: ErrorCode) -> None:
        if token is not None:
            response = update_raft_voter_response(self._quorum.leader_and_epoch(), error)
            self._quorum.effects.respond(token, response)

    # --- time

    def deadline_ms(self) -> int:
        owed = (update for update in self._updates.values() if update.token is not None)
        return min((update.respond_by_ms for update in owed), default=NEVER)

    def tick(self) -> None:
        """Respond to the requests whose probe is slow."""
        for update in self._updates.values():
            if update.respond_by_ms <= self._quorum.now_ms:
                self._respond(update.token, ErrorCode.REQUEST_TIMED_OUT)
                update.token = None

    def update_own_entry(self) -> None:
        """If this node leads, bring its own entry up to date, at most once per fetch timeout."""
        quorum = self._quorum
        if quorum.now_ms >= self._next_own_update_ms and not self._error(own := quorum.own_voter):
            self._next_own_update_ms = quorum.now_ms + quorum.timeouts.fetch_timeout_ms
            self._update(own, None)

    def deposed(self) -> None:
        updates, self._updates = self._updates, {}
        self._next_own_update_ms = 0
        for update in updates.values():
            self._respond(update.token, ErrorCode.NOT_LEADER_OR_FOLLOWER)

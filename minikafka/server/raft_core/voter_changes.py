"""Lets the leader add and remove voters (KIP-853), and upgrade kraft.version to 1.

Each change is a KRaftVoters record, which takes effect as soon as it is appended. The majorities of
consecutive voter sets must therefore overlap, so each change affects only one voter. A change is
accepted only after the previous change and a record of the current epoch are committed. Otherwise
it could build on an earlier leader's change that is later truncated.

A new voter must have caught up with the log, because commits would otherwise have to wait for it.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.ids import uuid_text
from minikafka.protocol.messages.add_raft_voter import AddRaftVoterRequest, AddRaftVoterResponse
from minikafka.protocol.messages.remove_raft_voter import (
    RemoveRaftVoterRequest,
    RemoveRaftVoterResponse,
)
from minikafka.server.raft_core.control_records import kraft_version_record, voters_record
from minikafka.server.raft_core.effects import ControlBatch, ProbeVoter
from minikafka.server.raft_core.election_messages import begin_quorum_epoch_request
from minikafka.server.raft_core.leader_state import UNKNOWN_MS, UNKNOWN_OFFSET, LeaderState
from minikafka.server.raft_core.timeouts import NEVER
from minikafka.server.raft_core.voters import NO_DIRECTORY, Voter, VoterSet, address_on

if TYPE_CHECKING:
    from minikafka.server.raft_core.events import VoterProbed
    from minikafka.server.raft_core.quorum_state import QuorumState
    from minikafka.server.raft_core.voters import ReplicaKey

# These error messages match Apache Kafka's exactly.
_NOT_SUPPORTED: Final = "Cluster doesn't support {} voter because the kraft.version feature is {}"
_PREVIOUS: Final = "Request timed out waiting for leader to handle previous voter change request"
_NO_HIGH_WATERMARK: Final = (
    "Request timed out waiting for leader to establish HWM and fence previous voter changes"
)


class _PendingChange:
    """A request to add or remove a Raft voter that the leader is still processing. `offset` is the
    offset of the new voter set's record, or UNKNOWN_OFFSET until that record is appended.
    """

    __slots__ = ("deadline_ms", "offset", "probe", "request", "token")

    def __init__(
        self,
        token: object | None,
        request: AddRaftVoterRequest | RemoveRaftVoterRequest,
        deadline_ms: int,
    ) -> None:
        self.token = token
        self.request = request
        self.deadline_ms = deadline_ms
        self.offset = UNKNOWN_OFFSET
        self.probe: ProbeVoter | None = None


class VoterChanges:
    """Handles requests to add or remove Raft voters, one at a time. It rejects them while
    this node is not the leader.
    """

    def __init__(self, quorum: QuorumState) -> None:
        self._quorum = quorum
        self._pending: _PendingChange | None = None

    # --- adding

    def handle_add_voter(self, token: object, request: AddRaftVoterRequest) -> None:
        """Validate an AddRaftVoter request, then probe the new voter."""
        quorum = self._quorum
        key = (request.voter_id, request.voter_directory_id)
        voter, listener_name = _voter_of(request), quorum.addresses.listener_name
        if not isinstance(quorum.state, LeaderState):
            refusal = ErrorCode.NOT_LEADER_OR_FOLLOWER, ""
        elif request.voter_id < 0 or request.voter_directory_id == NO_DIRECTORY:
            text = "Add voter request didn't include a valid voter"
            refusal = ErrorCode.INVALID_REQUEST, text
        elif address_on(voter.endpoints, listener_name) is None:
            refusal = (
                ErrorCode.INVALID_REQUEST,
                f"Add voter request didn't include the endpoint ({_endpoints(request)}) for the "
                f"default listener ListenerName({listener_name})",
            )
        else:
            refusal = self.refusal(quorum.state, "adding")
            if not refusal[0] and request.voter_id in quorum.voters:
                refusal = (
                    ErrorCode.DUPLICATE_VOTER,
                    f"The voter id for {_replica_key(key)} is already part of the set of voters "
                    f"{_replica_keys(quorum.voters)}.",
                )
        if refusal[0]:
            quorum.effects.respond(token, _response(request, *refusal))
            return
        self._pending = _PendingChange(
            token, request, quorum.now_ms + quorum.timeouts.request_timeout_ms
        )
        self._pending.probe = self.probe(voter)

    def probe(self, voter: Voter) -> ProbeVoter:
        """Start checking that `voter` is at its address for the leader's listener."""
        quorum = self._quorum
        address = address_on(voter.endpoints, quorum.addresses.listener_name)
        assert address is not None, "a voter without that listener must already have been rejected"
        key = voter.node_id, quorum.voters.directory_of(voter.node_id)
        message = begin_quorum_epoch_request(
            quorum.cluster_id, quorum.leader_and_epoch(), key, quorum.announced_endpoints
        )
        probe = ProbeVoter(voter.node_id, address, message)
        quorum.effects.send(probe)
        return probe

    def handle_probe(self, event: VoterProbed) -> None:
        """Continue adding a voter after it has been probed.

        The new voter set is appended if the voter supports the cluster's kraft.version and has
        caught up with the log.
        """
        quorum, pending = self._quorum, self._pending
        if (
            pending is None
            or pending.probe is not event.probe
            or not isinstance(quorum.state, LeaderState)
        ):
            return
        request = pending.request
        assert isinstance(request, AddRaftVoterRequest), "only a new voter is probed"
        key = (request.voter_id, request.voter_directory_id)
        version = quorum.voter_set_history.kraft_version
        supported = event.kraft_versions
        if supported is None:
            text = (
                "Aborted add voter operation for since API_VERSIONS returned an error "
                "BROKER_NOT_AVAILABLE"
            )
            self._finish(ErrorCode.REQUEST_TIMED_OUT, text)
        elif not supported[0] <= version <= supported[1]:
            text = (
                f"Aborted add voter operation for {_replica_key(key)} since the kraft.version "
                f"range (min: {supported[0]}, max: {supported[1]}) doesn't support the finalized "
                f"version {version}"
            )
            self._finish(ErrorCode.INVALID_REQUEST, text)
        elif not self._is_caught_up(quorum.state, key):
            text = f"Aborted add voter operation for {_replica_key(key)} since it is lagging behind"
            self._finish(ErrorCode.REQUEST_TIMED_OUT, text)
        else:
            pending.offset = self.append(VoterSet([*quorum.voters, _voter_of(request, supported)]))
            if not request.ack_when_committed:
                self._finish(ErrorCode.NONE, None)

    def _is_caught_up(self, state: LeaderState, key: ReplicaKey) -> bool:
        replica = state.replica_states.get(key)
        if replica is None or replica.last_caught_up_ms == UNKNOWN_MS:
            return False
        timeout_ms = self._quorum.timeouts.check_quorum_timeout_ms
        return self._quorum.now_ms - replica.last_caught_up_ms <= timeout_ms

    # --- removing

    def handle_remove_voter(self, token: object, request: RemoveRaftVoterRequest) -> None:
        """Handle a RemoveRaftVoter request. If the request is valid, append a voter set without the
        named voter to the metadata log.

        A leader that removes itself keeps leading until the change is committed.
        """
        quorum = self._quorum
        key = (request.voter_id, request.voter_directory_id)
        if not isinstance(quorum.state, LeaderState):
            refusal = ErrorCode.NOT_LEADER_OR_FOLLOWER, ""
        elif request.voter_id < 0 or request.voter_directory_id == NO_DIRECTORY:
            text = "Remove voter request didn't include a valid voter"
            refusal = ErrorCode.INVALID_REQUEST, text
        else:
            refusal = self.refusal(quorum.state, "removing")
            if not refusal[0] and quorum.voters.is_only_voter(*key):
                refusal = ErrorCode.INVALID_REQUEST, "Cannot remove the last voter"
            elif not refusal[0] and not quorum.voters.has_replica_key(key):
                refusal = (
                    ErrorCode.VOTER_NOT_FOUND,
                    f"Cannot remove voter {_replica_key(key)} from the set of voters "
                    f"{_replica_keys(quorum.voters)}",
                )
        if refusal[0]:
            quorum.effects.respond(token, _response(request, *refusal))
            return
        pending = _PendingChange(token, request, quorum.now_ms + quorum.timeouts.request_timeout_ms)
        self._pending = pending
        remaining = [voter for voter in quorum.voters if voter.node_id != request.voter_id]
        pending.offset = self.append(VoterSet(remaining))

    # --- upgrading kraft.version from 0 (static voters) to 1 (voters in the log)

    def voters_for_upgrade(self, level: int) -> VoterSet | None:
        """Return the voter set to record when upgrading to kraft.version `level`.

        Return None unless this node is the leader, and every voter supports `level` and has
        had its entry updated in this epoch.
        """
        quorum = self._quorum
        state = quorum.state
        if not isinstance(state, LeaderState):
            return None
        updated = state.updated_voters
        voters = VoterSet(updated[node_id] for node_id in quorum.voters.ids if node_id in updated)
        can_upgrade = len(voters) == len(quorum.voters) and all(
            v.endpoints and v.kraft_versions[0] <= level <= v.kraft_versions[1] for v in voters
        )
        return voters if can_upgrade else None

    def upgrade_kraft_version(self, level: int) -> None:
        """Upgrade kraft.version by appending the new level and the voter set to the metadata log in
        one batch.

        The membership stays the same, so earlier voter changes need not be committed first.
        """
        quorum = self._quorum
        voters = self.voters_for_upgrade(level)
        assert voters is not None, "the caller must check can_upgrade_kraft_version"
        offset = quorum.next_offset
        records = (kraft_version_record(level), voters_record(voters))
        quorum.append(ControlBatch(records, offset, quorum.epoch))
        quorum.voter_set_history.add(offset + 1, voters, level)

    # --- tracking the pending change

    def refusal(self, state: LeaderState, what: str) -> tuple[ErrorCode, str]:
        """Return the error code and message with which the Raft leader must reject a change of the
        voter set right now. Return (NONE, "") if a change is allowed.
        """
        history, high_watermark = self._quorum.voter_set_history, state.high_watermark
        if self._pending is not None:
            return ErrorCode.REQUEST_TIMED_OUT, _PREVIOUS
        if high_watermark == UNKNOWN_OFFSET:
            return ErrorCode.REQUEST_TIMED_OUT, _NO_HIGH_WATERMARK
        if history.kraft_version == 0:
            return ErrorCode.UNSUPPORTED_VERSION, _NOT_SUPPORTED.format(what, 0)
        if history.offset >= high_watermark:
            return (
                ErrorCode.REQUEST_TIMED_OUT,
                "Request timed out waiting for voters to commit the latest voter change at "
                f"{history.offset} with HWM {high_watermark}",
            )
        return ErrorCode.NONE, ""

    def append(self, voters: VoterSet) -> int:
        """Append a new voter set to the metadata log, and return its offset. It takes effect
        immediately, before it is committed.
        """
        quorum = self._quorum
        offset = quorum.next_offset
        quorum.append(ControlBatch((voters_record(voters),), offset, quorum.epoch))
        quorum.voter_set_history.add(offset, voters, None)
        return offset

    def handle_high_watermark(self, high_watermark: int) -> bool:
        """Respond to the pending AddRaftVoter or RemoveRaftVoter request if the high watermark
        shows that its change is committed.

        Return True if this leader's own removal is committed, in which case it must resign.
        """
        pending = self._pending
        if pending is not None and 0 <= pending.offset < high_watermark:
            self._finish(ErrorCode.NONE, None)
        return not self._quorum.is_voter and self._quorum.voter_set_history.offset < high_watermark

    def deadline_ms(self) -> int:
        return NEVER if self._pending is None else self._pending.deadline_ms

    def tick(self) -> None:
        """Fail the pending AddRaftVoter or RemoveRaftVoter request if it has timed out. The change
        of the voter set may still be committed later.
        """
        if self._quorum.now_ms >= self.deadline_ms():
            self._finish(ErrorCode.REQUEST_TIMED_OUT, ErrorCode.REQUEST_TIMED_OUT.message)

    def deposed(self) -> None:
        if self._pending is not None:
            code = ErrorCode.NOT_LEADER_OR_FOLLOWER
            self._finish(code, code.message)

    def _finish(self, error: ErrorCode, text: str | None) -> None:
        pending = self._pending
        assert pending is not None
        self._pending = None
        self._quorum.effects.respond(pending.token, _response(pending.request, error, text))


def _voter_of(request: AddRaftVoterRequest, kraft_versions: tuple[int, int] = (0, 0)) -> Voter:
    endpoints = [(e.name, e.host, e.port) for e in request.listeners]
    return Voter(request.voter_id, request.voter_directory_id, endpoints, kraft_versions)


def _response(
    request: AddRaftVoterRequest | RemoveRaftVoterRequest, error: ErrorCode, text: str | None
) -> AddRaftVoterResponse | RemoveRaftVoterResponse:
    if isinstance(request, AddRaftVoterRequest):
        return AddRaftVoterResponse(error_code=error, error_message=text)
    return RemoveRaftVoterResponse(error_code=error, error_message=text)


def _endpoints(request: AddRaftVoterRequest) -> str:
    """Format the endpoints in an AddRaftVoter request as Apache Kafka does in its error
    messages.
    """
    listed = [f"ListenerName({e.name})={e.host}/<unresolved>:{e.port}" for e in request.listeners]
    return f"Endpoints(endpoints={{{', '.join(listed)}}})"


def _replica_key(key: ReplicaKey) -> str:
    return f"ReplicaKey(id={key[0]}, directoryId={uuid_text(key[1])})"


def _replica_keys(voters: VoterSet) -> str:
    return f"[{', '.join(_replica_key((voter.node_id, voter.directory_id)) for voter in voters)}]"

"""Handles the vote and pre-vote requests of other nodes."""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.protocol.errors import ErrorCode
from minikafka.server.raft_core.election_messages import vote_response
from minikafka.server.raft_core.leader_state import LeaderState
from minikafka.server.raft_core.states import (
    FollowerState,
    ProspectiveState,
    UnattachedState,
    VotedKey,
)

if TYPE_CHECKING:
    from minikafka.protocol.messages.vote import VoteRequest, VoteRequestPartitionData
    from minikafka.server.raft_core.quorum_state import QuorumState


class VoteHandler:
    """Responds to other nodes' Raft Vote requests. It grants at most one vote per epoch. Pre-votes
    are not binding, so they are not limited.
    """

    def __init__(self, quorum: QuorumState) -> None:
        self._quorum = quorum

    def handle_vote_request(self, token: object, request: VoteRequest) -> None:
        """Grant or reject another node's request for a vote or a pre-vote."""
        quorum = self._quorum
        requested = request.topics[0].partitions[0]
        error = self._vote_request_error(request)
        if not error and requested.replica_epoch < quorum.epoch:
            error = ErrorCode.FENCED_LEADER_EPOCH
        if error:
            quorum.effects.respond(token, vote_response(quorum.leader_and_epoch(), error))
            return
        if requested.replica_epoch > quorum.epoch:
            quorum.transition_to_unattached(requested.replica_epoch)
        granted = quorum.can_write and (
            self._would_grant_vote(requested) if requested.pre_vote else self._grant_vote(requested)
        )
        response = vote_response(quorum.leader_and_epoch(), granted=granted)
        quorum.effects.respond(token, response)

    def _vote_request_error(self, request: VoteRequest) -> ErrorCode:
        requested = request.topics[0].partitions[0]
        epoch_limit = requested.replica_epoch + (1 if requested.pre_vote else 0)
        if requested.last_offset < 0 or not 0 <= requested.last_offset_epoch < max(epoch_limit, 1):
            return ErrorCode.INVALID_REQUEST
        if not self._quorum.is_own_key(request.voter_id, requested.voter_directory_id):
            return ErrorCode.INVALID_VOTER_KEY
        return ErrorCode.NONE

    def _would_grant_vote(self, requested: VoteRequestPartitionData) -> bool:
        """Return whether to grant a pre-vote. This does not change the node's state."""
        state = self._quorum.state
        if isinstance(state, LeaderState):
            return False
        if isinstance(state, FollowerState) and state.has_live_leader:
            return False
        return self._is_log_up_to_date(requested)

    def _grant_vote(self, requested: VoteRequestPartitionData) -> bool:
        quorum = self._quorum
        state = quorum.state
        if not isinstance(state, (UnattachedState, ProspectiveState)) or state.leader_id >= 0:
            return False
        if state.voted_key.matches(requested.replica_id, requested.replica_directory_id):
            return True
        if not state.voted_key.is_unset or not self._is_log_up_to_date(requested):
            return False
        voted_key = VotedKey(requested.replica_id, requested.replica_directory_id)
        deadline_ms = quorum.now_ms + quorum.timeouts.random_election_timeout_ms(quorum.random)
        quorum.transition_to(UnattachedState(quorum.epoch, voted_key, deadline_ms))
        return True

    def _is_log_up_to_date(self, requested: VoteRequestPartitionData) -> bool:
        return self._quorum.is_up_to_date(requested.last_offset_epoch, requested.last_offset)

"""Sends the requests that keep this node's own entry in the voter set up to date.

- A voter sends UpdateRaftVoter if its entry lacks its current endpoints or supported kraft.version
  range. With kraft.version 0 there are no entries, so it sends the request to every new leader,
  which needs the details to upgrade to kraft.version 1.
- With `controller.quorum.auto.join.enable`, a controller that is not a voter adds itself
  (KIP-1186). It first removes any entry that has its node id and an old directory id.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.server.raft_core.states import FollowerState
from minikafka.server.raft_core.voter_messages import (
    add_raft_voter_request,
    remove_raft_voter_request,
    update_raft_voter_request,
)

if TYPE_CHECKING:
    from minikafka.protocol.messages.update_raft_voter import (
        UpdateRaftVoterRequest,
        UpdateRaftVoterResponse,
    )
    from minikafka.protocol.types import Message
    from minikafka.server.raft_core.quorum_state import QuorumState


class OwnVoter:
    """Asks the Raft leader to add or update this node's entry in the voter set. Requests are sent
    only while this node is a follower.
    """

    def __init__(self, quorum: QuorumState, *, auto_join: bool) -> None:
        self._quorum = quorum
        self._auto_join = auto_join
        self._next_request_ms = 0
        self._updated_epoch = -1

    def maybe_send_request(self) -> None:
        """Send a request to add, remove or update this node's entry in the voter set, if one is
        needed.

        The request is repeated once per fetch timeout until it takes effect.
        """
        quorum = self._quorum
        state = quorum.state
        is_following = isinstance(state, FollowerState) and state.has_fetched_from_leader
        if not is_following or not quorum.own_endpoints or quorum.now_ms < self._next_request_ms:
            return
        assert isinstance(state, FollowerState)
        message = self._needed_request(is_caught_up=state.is_caught_up)
        if message is not None:
            self._next_request_ms = quorum.now_ms + quorum.timeouts.fetch_timeout_ms
            quorum.effects.request(state.leader_id, message)

    def _needed_request(self, *, is_caught_up: bool) -> Message | None:
        quorum = self._quorum
        voters, own = quorum.voters, quorum.own_voter
        is_static = quorum.voter_set_history.kraft_version == 0
        if is_static:
            needs_update = quorum.node_id in voters and self._updated_epoch != quorum.epoch
        else:
            needs_update = quorum.voters_with_own_update() != voters
        if needs_update:
            return update_raft_voter_request(quorum.cluster_id, quorum.epoch, own)
        if is_static or voters.has_replica_key(quorum.key):
            return None
        # The leader rejects a new voter that lags behind.
        if not self._auto_join or not is_caught_up:
            return None
        if quorum.node_id in voters:
            former = quorum.node_id, voters.directory_of(quorum.node_id)
            return remove_raft_voter_request(quorum.cluster_id, former)
        return add_raft_voter_request(quorum.cluster_id, own, quorum.timeouts.request_timeout_ms)

    def handle_update_response(
        self, request: UpdateRaftVoterRequest, response: UpdateRaftVoterResponse
    ) -> None:
        if not response.error_code:
            self._updated_epoch = request.current_leader_epoch

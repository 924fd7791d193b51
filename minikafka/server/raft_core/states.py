"""The Raft states of a node and the transitions between them.

    from          on                                                       to
    Unattached    election timeout (voters only)                           Prospective
                  startup as the only voter                                Candidate (epoch + 1)
                  the leader of the epoch becomes known                    Follower
    Prospective   a majority grants the pre-vote (KIP-996)                 Candidate (epoch + 1)
                  a majority rejects it, or election timeout               Follower or Unattached
    Candidate     a majority, including itself, grants the vote            Leader
                  a majority rejects it, or election timeout; then backoff Prospective
    Follower      fetch timeout (voters only)                              Prospective
                  the leader resigns                                       Unattached
    Leader        check-quorum timeout, or shutdown                        Resigned
    Resigned      election timeout                                         Unattached (epoch + 1)
                  startup as the only voter                                Candidate (epoch + 1)
    any           a higher epoch is seen                                   Unattached or Follower

A node starts as Resigned if the `quorum-state` file names it as the leader, and otherwise as
Unattached. It never leads the same epoch again, because it may have lost the end of its log.

Every state belongs to one epoch. A change of epoch, vote or leader is written to the file before
any resulting message is sent. An observer (a node that does not vote) is always Unattached or
Follower. `QuorumState` allows only the transitions in `TRANSITIONS`.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from minikafka.server.raft_core.election_state import NO_NODE, ElectionState
from minikafka.server.raft_core.leader_state import LeaderState
from minikafka.server.raft_core.timeouts import NEVER
from minikafka.server.raft_core.voters import NO_DIRECTORY

if TYPE_CHECKING:
    from uuid import UUID

    from minikafka.server.raft_core.voters import VoterSet


class VotedKey:
    """The replica that a node has voted for in an epoch, if any."""

    __slots__ = ("directory_id", "node_id")

    def __init__(self, node_id: int = NO_NODE, directory_id: UUID = NO_DIRECTORY) -> None:
        self.node_id = node_id
        self.directory_id = directory_id

    @property
    def is_unset(self) -> bool:
        return self.node_id == NO_NODE

    def matches(self, node_id: int, directory_id: UUID) -> bool:
        """Return whether this vote was given to the specified replica.

        The directory ids are compared only if both of them are known.
        """
        known = NO_DIRECTORY not in (self.directory_id, directory_id)
        return self.node_id == node_id and (not known or self.directory_id == directory_id)


NOT_VOTED: Final = VotedKey()


class UnattachedState:
    """The state of a node that knows of no leader in its epoch. It may already have voted.

    `voters_without_leader` holds the nodes that have reported that they know of no leader either.
    """

    def __init__(
        self, epoch: int, voted_key: VotedKey = NOT_VOTED, deadline_ms: int = NEVER
    ) -> None:
        self.epoch = epoch
        self.voted_key = voted_key
        self.deadline_ms = deadline_ms
        self.voters_without_leader: set[int] = set()

    @property
    def leader_id(self) -> int:
        return NO_NODE

    def election_state(self) -> ElectionState:
        voted = self.voted_key
        return ElectionState(self.epoch, NO_NODE, voted.node_id, voted.directory_id)


class ResignedState:
    """The state of a node that was the leader of its epoch and has resigned."""

    def __init__(self, epoch: int, node_id: int, deadline_ms: int = NEVER) -> None:
        self.epoch = epoch
        self.node_id = node_id
        self.deadline_ms = deadline_ms

    @property
    def leader_id(self) -> int:
        return NO_NODE

    def election_state(self) -> ElectionState:
        return ElectionState(self.epoch, self.node_id)


class _EpochElection:
    """Counts the votes or pre-votes that a node has received in one election."""

    def __init__(self, node_id: int, deadline_ms: int) -> None:
        # The dict keeps the order for the LeaderChange record.
        self.granting_voters = {node_id: None}
        self.rejecting_voters: set[int] = set()
        self.deadline_ms = deadline_ms

    def record_vote(self, node_id: int, *, granted: bool) -> None:
        if granted:
            self.granting_voters[node_id] = None
        else:
            self.rejecting_voters.add(node_id)

    def is_vote_granted(self, voters: VoterSet) -> bool:
        """Return whether a majority of the voters has granted its vote."""
        return sum(node_id in self.granting_voters for node_id in voters.ids) >= voters.majority

    def is_vote_rejected(self, voters: VoterSet) -> bool:
        """Return whether so many voters have rejected this node that it cannot win the election."""
        rejecting = sum(node_id in self.rejecting_voters for node_id in voters.ids)
        return len(voters) - rejecting < voters.majority


class ProspectiveState(_EpochElection):
    """The state of a node that is requesting pre-votes before it increments the epoch (KIP-996)."""

    def __init__(
        self, epoch: int, node_id: int, leader_id: int, voted_key: VotedKey, deadline_ms: int
    ) -> None:
        super().__init__(node_id, deadline_ms)
        self.epoch = epoch
        self.leader_id = leader_id
        self.voted_key = voted_key

    def election_state(self) -> ElectionState:
        voted = self.voted_key
        return ElectionState(self.epoch, self.leader_id, voted.node_id, voted.directory_id)


class CandidateState(_EpochElection):
    """The state of a node that has voted for itself in a new epoch and is requesting votes.

    If `is_backing_off` is true, the node has lost and starts the next pre-vote at `deadline_ms`.
    """

    def __init__(self, epoch: int, node_id: int, directory_id: UUID, deadline_ms: int) -> None:
        super().__init__(node_id, deadline_ms)
        self.epoch = epoch
        self.node_id = node_id
        self.directory_id = directory_id
        self.is_backing_off = False

    @property
    def leader_id(self) -> int:
        return NO_NODE

    @property
    def voted_key(self) -> VotedKey:
        return VotedKey(self.node_id, self.directory_id)

    def election_state(self) -> ElectionState:
        return ElectionState(self.epoch, NO_NODE, self.node_id, self.directory_id)


class FollowerState:
    """The state of a node that fetches from the leader of its epoch.

    Attributes:
        has_fetched_from_leader: Whether a fetch has succeeded in this epoch.
        leader_refused_connection: Whether the leader has refused a connection since the last
            successful fetch, which means that its process has exited.
        is_caught_up: Whether the last fetch returned no new records.
        first_high_watermark: The first high watermark that the leader has reported since this node
            began to follow it, or -1.
    """

    def __init__(self, epoch: int, leader_id: int, voted_key: VotedKey, deadline_ms: int) -> None:
        self.epoch = epoch
        self.leader_id = leader_id
        self.voted_key = voted_key
        self.deadline_ms = deadline_ms
        self.has_fetched_from_leader = False
        self.is_caught_up = False
        self.first_high_watermark = -1
        self.leader_refused_connection = False

    @property
    def has_live_leader(self) -> bool:
        """Whether the leader appears to be alive, in which case this node rejects pre-votes."""
        return self.has_fetched_from_leader and not self.leader_refused_connection

    def election_state(self) -> ElectionState:
        voted = self.voted_key
        return ElectionState(self.epoch, self.leader_id, voted.node_id, voted.directory_id)


type EpochState = (
    UnattachedState
    | ResignedState
    | ProspectiveState
    | CandidateState
    | LeaderState
    | FollowerState
)

TRANSITIONS: Final[dict[type[EpochState], tuple[type[EpochState], ...]]] = {
    UnattachedState: (UnattachedState, ProspectiveState, CandidateState, FollowerState),
    ProspectiveState: (CandidateState, FollowerState, UnattachedState, ProspectiveState),
    CandidateState: (LeaderState, ProspectiveState, FollowerState, UnattachedState),
    FollowerState: (ProspectiveState, UnattachedState, FollowerState),
    LeaderState: (ResignedState, UnattachedState, FollowerState),
    ResignedState: (CandidateState, UnattachedState, FollowerState),
}

"""The states of a node, and what leads from one to the next.

    from          on                                                       to
    Unattached    election timeout (a voter)                               Prospective
                  start as the only voter                                  Candidate (epoch + 1)
                  the leader of the epoch becomes known                    Follower
    Prospective   a majority would vote for it (pre-vote, KIP-996)         Candidate (epoch + 1)
                  a majority would not, or election timeout                Follower or Unattached
    Candidate     a majority has voted for it, itself included             Leader
                  a majority has not, or election timeout                  Prospective, after
                  backoff
    Follower      fetch timeout (a voter)                                  Prospective
                  its leader resigns                                       Unattached
    Leader        check-quorum timeout, or the node is about to stop       Resigned
    Resigned      election timeout                                         Unattached (epoch + 1)
                  start as the only voter                                  Candidate (epoch + 1)
    any           a higher epoch is seen                                   Unattached or Follower

A node starts as the file `quorum-state` says: Resigned if it was the leader of that epoch, else
Unattached. It does not lead the same epoch again, because the end of its log may have been lost.

Every state belongs to one epoch. A change of epoch, vote or leader is in the file before any
message that follows from it is sent. An observer (a node that does not vote) is Unattached or
Follower. `TRANSITIONS` is the table as data; `QuorumState` allows nothing else.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, TypeAlias

from minikafka.server.raft_core.election_state import NOBODY, ElectionState
from minikafka.server.raft_core.leader_state import LeaderState
from minikafka.server.raft_core.timeouts import NEVER
from minikafka.server.raft_core.voters import NO_DIRECTORY

if TYPE_CHECKING:
    from uuid import UUID

    from minikafka.server.raft_core.voters import VoterSet


class VotedKey:
    """The replica that a node has voted for in an epoch, if any."""

    __slots__ = ("directory_id", "node_id")

    def __init__(self, node_id: int = NOBODY, directory_id: UUID = NO_DIRECTORY) -> None:
        self.node_id = node_id
        self.directory_id = directory_id

    @property
    def is_nobody(self) -> bool:
        return self.node_id == NOBODY

    def matches(self, node_id: int, directory_id: UUID) -> bool:
        """Whether it is this replica, as far as both directories are known."""
        known = NO_DIRECTORY not in (self.directory_id, directory_id)
        return self.node_id == node_id and (not known or self.directory_id == directory_id)


NOT_VOTED: Final = VotedKey()


class UnattachedState:
    """Knows no leader of its epoch, and may have voted in it.

    `voters_without_leader` have answered that they know none either.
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
        return NOBODY

    def election_state(self) -> ElectionState:
        voted = self.voted_key
        return ElectionState(self.epoch, NOBODY, voted.node_id, voted.directory_id)


class ResignedState:
    """Has led this epoch and has stopped leading it."""

    def __init__(self, epoch: int, node_id: int, deadline_ms: int = NEVER) -> None:
        self.epoch = epoch
        self.node_id = node_id
        self.deadline_ms = deadline_ms

    @property
    def leader_id(self) -> int:
        return NOBODY

    def election_state(self) -> ElectionState:
        return ElectionState(self.epoch, self.node_id)


class _EpochElection:
    """The votes, or pre-votes, that a node has got so far."""

    def __init__(self, node_id: int, deadline_ms: int) -> None:
        self.granting_voters = {node_id: None}  # ordered: the LeaderChange record lists them
        self.rejecting_voters: set[int] = set()
        self.deadline_ms = deadline_ms

    def record_vote(self, node_id: int, *, granted: bool) -> None:
        if granted:
            self.granting_voters[node_id] = None
        else:
            self.rejecting_voters.add(node_id)

    def is_vote_granted(self, voters: VoterSet) -> bool:
        """By a majority."""
        return sum(node_id in self.granting_voters for node_id in voters.ids) >= voters.majority

    def is_vote_rejected(self, voters: VoterSet) -> bool:
        """By so many that the others are no majority."""
        rejecting = sum(node_id in self.rejecting_voters for node_id in voters.ids)
        return len(voters) - rejecting < voters.majority


class ProspectiveState(_EpochElection):
    """Asks who would vote for it, without raising the epoch yet (pre-vote, KIP-996)."""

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
    """Has voted for itself in a new epoch and asks for votes.

    `is_backing_off`: the election is lost, and the next pre-vote starts at `deadline_ms`.
    """

    def __init__(self, epoch: int, node_id: int, directory_id: UUID, deadline_ms: int) -> None:
        super().__init__(node_id, deadline_ms)
        self.epoch = epoch
        self.node_id = node_id
        self.directory_id = directory_id
        self.is_backing_off = False

    @property
    def leader_id(self) -> int:
        return NOBODY

    @property
    def voted_key(self) -> VotedKey:
        return VotedKey(self.node_id, self.directory_id)

    def election_state(self) -> ElectionState:
        return ElectionState(self.epoch, NOBODY, self.node_id, self.directory_id)


class FollowerState:
    """Fetches from the leader of its epoch.

    `has_fetched_from_leader`: in this epoch, so the leader was alive. `leader_refused_connection`:
    since then nobody listens at the leader's address, so its process is gone. `is_caught_up`: the
    last fetch brought no records.
    """

    def __init__(self, epoch: int, leader_id: int, voted_key: VotedKey, deadline_ms: int) -> None:
        self.epoch = epoch
        self.leader_id = leader_id
        self.voted_key = voted_key
        self.deadline_ms = deadline_ms
        self.has_fetched_from_leader = False
        self.is_caught_up = False
        self.leader_refused_connection = False

    @property
    def has_live_leader(self) -> bool:
        """Reason to refuse a pre-vote."""
        return self.has_fetched_from_leader and not self.leader_refused_connection

    def election_state(self) -> ElectionState:
        voted = self.voted_key
        return ElectionState(self.epoch, self.leader_id, voted.node_id, voted.directory_id)


EpochState: TypeAlias = (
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

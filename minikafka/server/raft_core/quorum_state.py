"""Holds a node's current Raft state and log position, and performs state transitions.

`Elections`, `Follower`, `Leader` and the other roles share one `QuorumState`. They change it
through its methods and add work for the driver to `effects`.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol

from minikafka.server.raft_core.addresses import AddressBook, QuorumAddresses
from minikafka.server.raft_core.effects import Committed, Deposed, EffectsBuilder
from minikafka.server.raft_core.election_state import NO_NODE, ElectionState
from minikafka.server.raft_core.leader_and_epoch import LeaderAndEpoch
from minikafka.server.raft_core.leader_state import UNKNOWN_OFFSET, LeaderState
from minikafka.server.raft_core.states import (
    NOT_VOTED,
    TRANSITIONS,
    CandidateState,
    EpochState,
    FollowerState,
    ProspectiveState,
    ResignedState,
    UnattachedState,
    VotedKey,
)
from minikafka.server.raft_core.timeouts import FetchSizes
from minikafka.server.raft_core.voters import KRAFT_VERSIONS, NO_DIRECTORY, Voter, address_on

if TYPE_CHECKING:
    from collections.abc import Sequence
    from uuid import UUID

    from minikafka.server.raft_core.effects import Batch
    from minikafka.server.raft_core.timeouts import Random, Timeouts
    from minikafka.server.raft_core.voters import (
        ReplicaKey,
        VoterEndpoint,
        VoterSet,
        VoterSetHistory,
    )


class ReplicatedLog(Protocol):
    """A read-only view of the metadata log for the Raft state machine. It does not include writes
    that result from the event that is being processed.
    """

    @property
    def log_start_offset(self) -> int:
        """The first offset in the log. Earlier records are covered by a snapshot."""
        ...

    @property
    def log_end_offset(self) -> int:
        """The offset that the next record will get."""
        ...

    @property
    def last_epoch(self) -> int:
        """The epoch of the last batch in the log.

        If the log is empty, this is the epoch of the latest snapshot, or 0 if there is no snapshot.
        """
        ...

    @property
    def latest_snapshot(self) -> tuple[int, int] | None:
        """The (end offset, epoch) of this node's newest snapshot, or None if it has no snapshot."""
        ...

    def end_offset_for_epoch(self, epoch: int) -> tuple[int, int]:
        """Return the largest epoch in the log that does not exceed `epoch`, and that epoch's end
        offset.

        The epoch of a snapshot that ends at the log start offset counts as part of the log. Return
        (-1, log start offset) if there is no such epoch.
        """
        ...


class QuorumState:
    """The state that all Raft roles of a node share.

    Attributes:
        random: Returns random numbers in [0, 1).
        next_offset: The log end offset after the current step's writes.
        flushed_offset: The offset up to which the log is on disk.
        is_controller: False on a node that is only a broker, even if it is still in the voter set.
        can_write: False while a full disk keeps the node from voting and storing records.
        lost_position: The (epoch, end offset) that the log had reached before it lost records.
        addresses: Where the other nodes can be reached.
    """

    def __init__(
        self,
        *,
        node_id: int,
        directory_id: UUID,
        cluster_id: str | None,
        voter_set_history: VoterSetHistory,
        election_state: ElectionState,
        log: ReplicatedLog,
        timeouts: Timeouts,
        random: Random,
        configured: QuorumAddresses | None = None,
        own_endpoints: Sequence[VoterEndpoint] = (),
        fetch_sizes: FetchSizes | None = None,
        lost_position: tuple[int, int] = (0, 0),
        is_controller: bool = True,
    ) -> None:
        self.node_id = node_id
        self.directory_id = directory_id
        self.cluster_id = cluster_id
        self.voter_set_history = voter_set_history
        self.log = log
        self.timeouts = timeouts
        self.random = random
        self.own_endpoints = tuple(own_endpoints)
        self.fetch_sizes = fetch_sizes or FetchSizes()
        self.now_ms = 0
        self.is_controller = is_controller
        self.can_write = True
        self.lost_position = lost_position
        self.next_offset = log.log_end_offset
        self.flushed_offset = -1  # The previous process may not have flushed its writes.
        self.high_watermark = UNKNOWN_OFFSET
        self.initial_high_watermark = UNKNOWN_OFFSET
        self.addresses = AddressBook(configured or QuorumAddresses(), voter_set_history)
        self.effects = EffectsBuilder(election_state)
        self.resigned_epoch = -1
        """The latest epoch whose leader has resigned. Messages naming that leader are stale."""
        self.state: EpochState = self._initial_state(election_state)

    def _initial_state(self, stored: ElectionState) -> EpochState:
        # If the file is missing or stale, the node must not return to an epoch older than its log.
        if self.log.last_epoch > stored.epoch:
            return UnattachedState(self.log.last_epoch)
        if stored.leader_id == self.node_id:
            return ResignedState(stored.epoch, self.node_id)
        voted_key = VotedKey(stored.voted_id, stored.voted_directory_id)
        if voted_key.is_unset and stored.leader_id != NO_NODE:
            voted_key = VotedKey(stored.leader_id)  # See `voted_key`.
        return UnattachedState(stored.epoch, voted_key)

    # --- this node and the others

    @property
    def key(self) -> ReplicaKey:
        return self.node_id, self.directory_id

    def is_own_key(self, voter_id: int, directory_id: UUID) -> bool:
        """Return whether the node id and directory id in a request refer to this replica.

        A node id or directory id that the request leaves unset matches any value.
        """
        is_own_directory = directory_id in (NO_DIRECTORY, self.directory_id)
        return voter_id in (-1, self.node_id) and is_own_directory

    @property
    def voters(self) -> VoterSet:
        return self.voter_set_history.voters

    @property
    def is_voter(self) -> bool:
        return self.voters.is_voter(self.node_id, self.directory_id)

    @property
    def can_become_candidate(self) -> bool:
        """Whether this node may start an election when there is no leader."""
        return (
            self.is_controller
            and self.can_write
            and self.is_up_to_date(self.log.last_epoch, self.log.log_end_offset)
            and self.voter_set_history.may_still_be_voter(self.key, self.high_watermark)
        )

    def is_up_to_date(self, last_epoch: int, end_offset: int) -> bool:
        """Return whether a log has all that this node's log has (Raft §5.4.1) or has lost.

        A damaged voter and an outdated one could otherwise elect a leader without those records.
        """
        own = self.log.last_epoch, self.log.log_end_offset
        return (last_epoch, end_offset) >= max(own, self.lost_position)

    @property
    def epoch(self) -> int:
        return self.state.epoch

    @property
    def committed_end_offset(self) -> int:
        """The offset below which all records are known to be committed.

        Records that a snapshot covers count as committed.
        """
        snapshot = self.log.latest_snapshot
        return max(self.high_watermark, UNKNOWN_OFFSET if snapshot is None else snapshot[0])

    @property
    def own_voter(self) -> Voter:
        """The entry that the voter set should contain for this node."""
        return Voter(self.node_id, self.directory_id, self.own_endpoints, KRAFT_VERSIONS)

    def voters_with_own_update(self) -> VoterSet:
        """Return the voter set, with this node's entry updated to its current endpoints and
        supported kraft.version range.

        Return the set unchanged if this node has no endpoints of its own, or if no entry has both
        its node id and its directory id.
        """
        if not self.own_endpoints or not self.voters.has_replica_key(self.key):
            return self.voters
        return self.voters.with_voter(self.own_voter)

    def other_voters(self) -> list[ReplicaKey]:
        return [
            (voter.node_id, voter.directory_id)
            for voter in self.voters
            if voter.node_id != self.node_id
        ]

    def leader_and_epoch(self) -> LeaderAndEpoch:
        return LeaderAndEpoch(self.state.leader_id, self.epoch)

    @property
    def announced_endpoints(self) -> tuple[VoterEndpoint, ...]:
        """The endpoints that this node gives to the others while it is the leader.

        A static voter's address in `controller.quorum.voters` takes precedence, because static
        quorums never needed a correct `advertised.listeners` (KAFKA-20380).
        """
        own, stored = self.own_endpoints, self.voters.endpoints_of(self.node_id)
        if self.voter_set_history.kraft_version > 0:
            return own or stored
        return (*stored, *(each for each in own if address_on(stored, each[0]) is None))

    # --- transitions

    def transition_to(self, state: EpochState) -> None:
        """Switch this node to a new Raft state. If the node was the leader, also emit a `Deposed`
        notification.
        """
        before = self.state
        assert type(state) in TRANSITIONS[type(before)], (
            f"no transition from {type(before).__name__} to {type(state).__name__}"
        )
        assert state.epoch >= before.epoch, "epochs never decrease"
        self.state = state
        if isinstance(before, LeaderState):
            self.effects.apply(Deposed(before.epoch))

    def transition_to_unattached(self, epoch: int, *, timeout_ms: int | None = None) -> None:
        """Move this node to the unattached Raft state, in which it knows of no leader in `epoch`.

        A voter starts an election after `timeout_ms`, which defaults to a random election timeout.
        """
        if timeout_ms is None:
            timeout_ms = self.timeouts.random_election_timeout_ms(self.random)
        voted_key = self.voted_key() if epoch == self.epoch else NOT_VOTED
        self.transition_to(UnattachedState(epoch, voted_key, self.now_ms + timeout_ms))

    def transition_to_follower(self, leader_id: int, epoch: int) -> None:
        voted_key = self.voted_key() if epoch == self.epoch else NOT_VOTED
        deadline_ms = self.now_ms + self.timeouts.random_fetch_timeout_ms(self.random)
        self.transition_to(FollowerState(epoch, leader_id, voted_key, deadline_ms))

    def voted_key(self) -> VotedKey:
        """Return the replica that this node has voted for in the current epoch.

        Following a leader counts as a vote for that leader, because no other node may be elected in
        the same epoch.
        """
        state = self.state
        if isinstance(state, (LeaderState, ResignedState)):
            return VotedKey(self.node_id, self.directory_id)
        if state.voted_key.is_unset and state.leader_id != NO_NODE:
            return VotedKey(state.leader_id)
        return state.voted_key

    def maybe_transition(self, leader_id: int, epoch: int) -> None:
        """Adopt the leader and epoch that another node reported, if they are new information.

        They are new if the epoch is higher, or if this node did not know the current epoch's leader
        and that leader has not resigned. `leader_id` is NO_NODE if the other node knows of no
        leader.
        """
        if leader_id == self.node_id:
            leader_id = NO_NODE  # This node led that epoch before it restarted.
        if epoch > self.epoch:
            if leader_id >= 0:
                self.transition_to_follower(leader_id, epoch)
            else:
                self.transition_to_unattached(epoch)
        elif epoch < self.epoch or epoch == self.resigned_epoch:
            return
        elif leader_id >= 0 and self._knows_no_leader():
            self.transition_to_follower(leader_id, epoch)

    def _knows_no_leader(self) -> bool:
        state = self.state
        is_electing = isinstance(state, (UnattachedState, ProspectiveState, CandidateState))
        return is_electing and state.leader_id < 0

    # --- the log

    def append(self, batch: Batch) -> None:
        assert batch.base_offset == self.next_offset
        self.effects.append(batch)
        self.next_offset += batch.record_count

    def truncate(self, end_offset: int) -> None:
        """Remove all records and voter set changes at or after `end_offset`."""
        assert end_offset >= self.committed_end_offset, "committed records are never truncated"
        self.effects.truncate(end_offset)
        self.next_offset = end_offset
        self.flushed_offset = min(self.flushed_offset, end_offset)
        self.voter_set_history.truncate(end_offset)

    def learn_leaders_high_watermark(self, high_watermark: int) -> None:
        """Remember the first high watermark that this node learns from a leader after startup.

        All records that were committed before this node started are below that offset.
        """
        if self.initial_high_watermark == UNKNOWN_OFFSET:
            self.initial_high_watermark = high_watermark

    def update_high_watermark(self, high_watermark: int) -> None:
        if high_watermark > self.high_watermark:
            self.high_watermark = high_watermark
            self.effects.apply(Committed(high_watermark))

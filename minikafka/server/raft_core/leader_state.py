"""The state of a leader: how far each replica has fetched, and the high watermark that follows.

An offset is committed once a majority of the *voters* has everything below it on disk. The high
watermark does not move before an entry of the leader's own epoch is committed: an older entry that
a majority has may still be overwritten by a leader that does not have it (Raft §5.4.2).
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.server.raft_core.election_state import ElectionState
from minikafka.server.raft_core.timeouts import NEVER

if TYPE_CHECKING:
    from collections.abc import Mapping

    from minikafka.server.raft_core.voters import ReplicaKey, Voter, VoterSet

UNKNOWN_OFFSET = -1
UNKNOWN_MS = -1
OBSERVER_SESSION_TIMEOUT_MS = 300_000
"""An observer that has not fetched for this long is forgotten (Kafka's value)."""


def majority_offset(end_offsets: Mapping[int, int], voters: VoterSet) -> int:
    """The largest offset that a majority of the voters has reached, UNKNOWN_OFFSET if none.

    `end_offsets` maps node id to flushed log end offset. Voters without one have reached nothing;
    nodes that do not vote are ignored.
    """
    reached = sorted(
        (end_offsets.get(node_id, UNKNOWN_OFFSET) for node_id in voters.ids), reverse=True
    )
    return reached[voters.majority - 1] if reached else UNKNOWN_OFFSET


class ReplicaFetchState:
    """What the leader knows of one replica. `end_offset` is the end of its log on disk.

    `last_caught_up_ms`: the last time at which it had all that the leader had when it fetched
    before that.
    """

    def __init__(self) -> None:
        self.end_offset = UNKNOWN_OFFSET
        self.last_fetch_ms = UNKNOWN_MS
        self.last_caught_up_ms = UNKNOWN_MS
        self._leader_end_offset_at_last_fetch = UNKNOWN_OFFSET

    def fetched(self, fetch_offset: int, leader_end_offset: int, now_ms: int) -> None:
        """A fetch from `fetch_offset` means that everything below is on the replica's disk."""
        if fetch_offset >= leader_end_offset:
            self.last_caught_up_ms = now_ms
        elif 0 <= self._leader_end_offset_at_last_fetch <= fetch_offset:
            self.last_caught_up_ms = self.last_fetch_ms
        self._leader_end_offset_at_last_fetch = leader_end_offset
        self.last_fetch_ms = now_ms
        self.end_offset = max(self.end_offset, fetch_offset)


class LeaderState:
    """This node leads `epoch`.

    `epoch_start_offset` is where the epoch's LeaderChange record is. `high_watermark` is exclusive,
    never decreases, and is UNKNOWN_OFFSET until that record is committed. `replica_states` has
    voters and observers that have fetched in this epoch, and this node.

    `updated_voters`: what voters have told of themselves by UpdateRaftVoter. While kraft.version is
    0 it is in no record, and an upgrade of kraft.version needs it.
    """

    def __init__(
        self,
        epoch: int,
        node_id: int,
        granting_voters: tuple[int, ...],
        epoch_start_offset: int,
        now_ms: int = 0,
    ) -> None:
        self.epoch = epoch
        self.node_id = node_id
        self.granting_voters = granting_voters
        self.epoch_start_offset = epoch_start_offset
        self.start_ms = now_ms
        self.high_watermark = UNKNOWN_OFFSET
        self.replica_states: dict[ReplicaKey, ReplicaFetchState] = {}
        self.updated_voters: dict[int, Voter] = {}

    @property
    def leader_id(self) -> int:
        return self.node_id

    def election_state(self) -> ElectionState:
        return ElectionState(self.epoch, self.node_id)

    def replica_state(self, key: ReplicaKey) -> ReplicaFetchState:
        """The state of a replica, a new one if it has not fetched in this epoch."""
        return self.replica_states.setdefault(key, ReplicaFetchState())

    def remove_inactive_observers(self, now_ms: int, voters: VoterSet) -> None:
        """Anybody may fetch under any replica id, so observers are not kept for ever."""
        oldest_ms = now_ms - OBSERVER_SESSION_TIMEOUT_MS
        for key, replica in list(self.replica_states.items()):
            if replica.last_fetch_ms < oldest_ms and not voters.is_voter(*key):
                del self.replica_states[key]

    def end_offsets(self, voters: VoterSet) -> dict[int, int]:
        """Flushed log end offset of each voter that has fetched in this epoch."""
        return {
            node_id: replica.end_offset
            for (node_id, directory_id), replica in self.replica_states.items()
            if voters.is_voter(node_id, directory_id)
        }

    def update_high_watermark(self, voters: VoterSet) -> bool:
        """Move the high watermark to what a majority of the voters has; whether it has moved."""
        committed = majority_offset(self.end_offsets(voters), voters)
        if committed <= self.epoch_start_offset or committed <= self.high_watermark:
            return False
        self.high_watermark = committed
        return True

    def resignation_ms(self, check_quorum_timeout_ms: int, voters: VoterSet) -> int:
        """When this leader has to resign unless voters fetch before: then no majority, itself
        included, will have fetched for the check-quorum timeout.
        """
        last_fetch_ms = dict.fromkeys(voters.ids, self.start_ms)
        for (node_id, directory_id), replica in self.replica_states.items():
            if voters.is_voter(node_id, directory_id):
                last_fetch_ms[node_id] = max(last_fetch_ms[node_id], replica.last_fetch_ms)
        if self.node_id in voters:
            last_fetch_ms[self.node_id] = NEVER
        majority_fetched_ms = sorted(last_fetch_ms.values(), reverse=True)[voters.majority - 1]
        return min(majority_fetched_ms + check_quorum_timeout_ms + 1, NEVER)

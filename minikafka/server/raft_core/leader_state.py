"""The leader's state, which tracks each replica's progress and derives the high watermark.

An offset is committed once a majority of the voters has all earlier records on disk. The high
watermark does not advance until a record of the leader's own epoch is committed. Until then, a
later leader could still overwrite an older record, even if a majority has it (Raft §5.4.2).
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
"""The time after which the leader forgets an observer that has stopped fetching, as in Kafka."""


def majority_offset(end_offsets: Mapping[int, int], voters: VoterSet) -> int:
    """Return the largest offset that a majority of the voters has reached, or UNKNOWN_OFFSET.

    `end_offsets` maps node ids to flushed log end offsets. Voters without an entry count as having
    no records, and non-voters are ignored.
    """
    reached = sorted(
        (end_offsets.get(node_id, UNKNOWN_OFFSET) for node_id in voters.ids), reverse=True
    )
    return reached[voters.majority - 1] if reached else UNKNOWN_OFFSET


class ReplicaFetchState:
    """The leader's view of one replica's progress.

    `end_offset` is the replica's flushed log end offset. The replica is known to have all records
    that the leader had at the time `last_caught_up_ms`.
    """

    def __init__(self) -> None:
        self.end_offset = UNKNOWN_OFFSET
        self.last_fetch_ms = UNKNOWN_MS
        self.last_caught_up_ms = UNKNOWN_MS
        self._leader_end_offset_at_last_fetch = UNKNOWN_OFFSET

    def fetched(self, fetch_offset: int, leader_end_offset: int, now_ms: int) -> None:
        """Record a fetch, which confirms that all records below `fetch_offset` are on disk."""
        if fetch_offset >= leader_end_offset:
            self.last_caught_up_ms = now_ms
        elif 0 <= self._leader_end_offset_at_last_fetch <= fetch_offset:
            self.last_caught_up_ms = self.last_fetch_ms
        self._leader_end_offset_at_last_fetch = leader_end_offset
        self.last_fetch_ms = now_ms
        self.end_offset = max(self.end_offset, fetch_offset)


class LeaderState:
    """The state of a node that is the leader of `epoch`.

    Attributes:
        epoch_start_offset: The offset of the epoch's LeaderChange record.
        high_watermark: The exclusive end of the committed records. It never decreases, and is
            UNKNOWN_OFFSET until the LeaderChange record is committed.
        replica_states: The progress of this node and of each replica that has fetched in this
            epoch.
        updated_voters: The details that voters have sent with UpdateRaftVoter. With kraft.version 0
            they are not stored in the log, but an upgrade of kraft.version needs them.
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
        """Return the leader's record of a replica's fetch progress. Create the record if the
        replica has not fetched in this epoch.
        """
        return self.replica_states.setdefault(key, ReplicaFetchState())

    def remove_inactive_observers(self, now_ms: int, voters: VoterSet) -> None:
        """Forget the observers that have stopped fetching.

        Any client can fetch with any replica id, so the list of observers could otherwise grow
        without limit.
        """
        oldest_ms = now_ms - OBSERVER_SESSION_TIMEOUT_MS
        for key, replica in list(self.replica_states.items()):
            if replica.last_fetch_ms < oldest_ms and not voters.is_voter(*key):
                del self.replica_states[key]

    def end_offsets(self, voters: VoterSet) -> dict[int, int]:
        """Return the flushed log end offset of each voter that has fetched in this epoch."""
        return {
            node_id: replica.end_offset
            for (node_id, directory_id), replica in self.replica_states.items()
            if voters.is_voter(node_id, directory_id)
        }

    def update_high_watermark(self, voters: VoterSet) -> bool:
        """Advance the high watermark to the offset that a majority of the voters has reached, and
        return whether it changed. It does not advance until that majority has a record of the
        leader's own epoch.
        """
        committed = majority_offset(self.end_offsets(voters), voters)
        if committed <= self.epoch_start_offset or committed <= self.high_watermark:
            return False
        self.high_watermark = committed
        return True

    def resignation_ms(self, check_quorum_timeout_ms: int, voters: VoterSet) -> int:
        """Return the time at which the leader must resign unless more fetches arrive.

        That time is one check-quorum timeout after the leader last heard from a majority of the
        voters. The leader counts as part of that majority.
        """
        last_fetch_ms = dict.fromkeys(voters.ids, self.start_ms)
        for (node_id, directory_id), replica in self.replica_states.items():
            if voters.is_voter(node_id, directory_id):
                last_fetch_ms[node_id] = max(last_fetch_ms[node_id], replica.last_fetch_ms)
        if self.node_id in voters:
            last_fetch_ms[self.node_id] = NEVER
        majority_fetched_ms = sorted(last_fetch_ms.values(), reverse=True)[voters.majority - 1]
        return min(majority_fetched_ms + check_quorum_timeout_ms + 1, NEVER)

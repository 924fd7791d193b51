"""The Raft leader, which appends records, serves fetches and advances the high watermark.

A fetch offset confirms that the sender has all earlier records on disk. A fetch is delayed until
there are new records or a new high watermark, so both reach the followers immediately. The leader
resigns if a majority stops fetching.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.fetch import FetchResponse
from minikafka.server.raft_core.control_records import (
    kraft_version_record,
    leader_change_record,
    voters_record,
)
from minikafka.server.raft_core.effects import (
    ControlBatch,
    DataBatch,
    Elected,
    RecordsResponse,
    SnapshotResponse,
)
from minikafka.server.raft_core.election_messages import begin_quorum_epoch_request
from minikafka.server.raft_core.fetch_messages import (
    fetch_response,
    fetch_snapshot_response,
    fetching_replica,
    is_for_metadata,
)
from minikafka.server.raft_core.leader_state import LeaderState
from minikafka.server.raft_core.timeouts import MAX_FETCH_WAIT_MS, NEVER

if TYPE_CHECKING:
    from minikafka.protocol.messages.fetch import FetchPartition, FetchRequest
    from minikafka.protocol.messages.fetch_snapshot import FetchSnapshotRequest
    from minikafka.server.raft_core.events import AppendRequested, Flushed
    from minikafka.server.raft_core.quorum_state import QuorumState

MAX_REPLAYED_RECORDS = 20_000
"""A replica that is further behind the latest snapshot receives the snapshot instead of records.

An idle cluster writes this many no-op records in about three hours
(docs/design/quorum.md#startup-and-failover-time).
"""


class _DelayedFetch:
    """A fetch that is waiting for new records or for the high watermark to advance."""

    __slots__ = ("deadline_ms", "fetch_offset", "high_watermark", "max_bytes", "token")

    def __init__(
        self,
        token: object,
        fetch_offset: int,
        high_watermark: int,
        max_bytes: int,
        deadline_ms: int,
    ) -> None:
        self.token = token
        self.fetch_offset = fetch_offset
        self.high_watermark = high_watermark
        self.max_bytes = max_bytes
        self.deadline_ms = deadline_ms


class Leader:
    """Implements the Raft leader, which appends records to the metadata log and serves fetches.
    While this node is not the leader, this class only rejects fetches.
    """

    def __init__(self, quorum: QuorumState) -> None:
        self._quorum = quorum
        self._delayed_fetches: list[_DelayedFetch] = []
        self._next_begin_quorum_epoch_ms = 0

    # --- a new epoch

    def become_leader(self, epoch: int, granting_voters: tuple[int, ...]) -> None:
        """Start leading `epoch` by appending a LeaderChange record and notifying the other voters.

        The same batch also records the voter set if the log does not contain it yet or this node's
        endpoints have changed. `VoterUpdates` records a change that needs a probe.
        """
        quorum = self._quorum
        history = quorum.voter_set_history
        start = quorum.next_offset
        quorum.transition_to(
            LeaderState(epoch, quorum.node_id, granting_voters, start, quorum.now_ms)
        )
        records = [leader_change_record(quorum.node_id, quorum.voters.ids, granting_voters)]
        kraft_version, voters = history.kraft_version, quorum.voters_with_own_update()
        if quorum.addresses.needs_probe(quorum.own_voter):
            voters = quorum.voters
        if kraft_version > 0 and history.offset < 0 and start == 0:
            # The voters are only in the snapshot that formatting has written.
            records += [kraft_version_record(kraft_version), voters_record(voters)]
            history.add(start, voters, kraft_version)
        elif voters != quorum.voters:
            records.append(voters_record(voters))
            history.add(start + 1, voters, None)
        quorum.append(ControlBatch(tuple(records), start, epoch))
        quorum.effects.apply(Elected(epoch, start))
        self._send_begin_quorum_epoch(quorum.now_ms)

    def _send_begin_quorum_epoch(self, not_fetched_since_ms: int) -> None:
        """Send BeginQuorumEpoch to the voters that have not fetched since the given time."""
        quorum = self._quorum
        state = quorum.state
        assert isinstance(state, LeaderState)
        fetching = {
            node_id
            for (node_id, _), replica in state.replica_states.items()
            if replica.last_fetch_ms >= not_fetched_since_ms
        }
        for key in quorum.other_voters():
            if key[0] not in fetching:
                message = begin_quorum_epoch_request(
                    quorum.cluster_id, quorum.leader_and_epoch(), key, quorum.announced_endpoints
                )
                quorum.effects.request(key[0], message)
        interval_ms = quorum.timeouts.begin_quorum_epoch_interval_ms
        self._next_begin_quorum_epoch_ms = quorum.now_ms + interval_ms

    # --- appending

    def append(self, event: AppendRequested) -> None:
        quorum = self._quorum
        state = quorum.state
        assert isinstance(state, LeaderState), "only the leader of an epoch appends to its log"
        assert event.record_count > 0
        quorum.append(DataBatch(event.batch, quorum.next_offset, event.record_count, state.epoch))
        self._complete_delayed_fetches()

    def flushed(self, event: Flushed) -> None:
        """Record how far the leader has flushed its own log, which may advance the high
        watermark.
        """
        quorum = self._quorum
        state = quorum.state
        if isinstance(state, LeaderState) and event.epoch == state.epoch and quorum.is_voter:
            own = state.replica_state(quorum.key)
            own.end_offset = max(own.end_offset, event.end_offset)
            self._update_high_watermark(state)

    def _update_high_watermark(self, state: LeaderState) -> None:
        if state.update_high_watermark(self._quorum.voters):
            self._quorum.learn_leaders_high_watermark(state.high_watermark)
            self._quorum.update_high_watermark(state.high_watermark)
            self._complete_delayed_fetches()

    # --- fetches

    def handle_fetch(self, token: object, request: FetchRequest) -> None:
        """Handle a Fetch request for the metadata log. If this node is not the leader or the
        sender's epoch is wrong, the error response names the current leader, if one is known.
        """
        quorum = self._quorum
        assert is_for_metadata(request), (
            "the request handler must reject fetches that are not for the metadata log"
        )
        requested = request.topics[0].partitions[0]
        error = self._fetch_error(requested)
        if error:
            quorum.effects.respond(token, self._fetch_response(error))
            return
        state = quorum.state
        assert isinstance(state, LeaderState)
        snapshot = quorum.log.latest_snapshot
        if snapshot is not None and self._needs_snapshot(requested, snapshot):
            quorum.effects.respond(token, self._fetch_response(snapshot=snapshot))
            return
        diverging = self._diverging_epoch(requested)
        if diverging is not None:
            quorum.effects.respond(token, self._fetch_response(diverging=diverging))
            return
        key = fetching_replica(request)
        # A negative id belongs to a consumer. A node's own fetch can arrive by a bootstrap address.
        if key[0] >= 0 and key != quorum.key:
            if snapshot is not None and snapshot[0] - requested.fetch_offset > MAX_REPLAYED_RECORDS:
                quorum.effects.respond(token, self._fetch_response(snapshot=snapshot))
                return
            replica = state.replica_state(key)
            replica.fetched(requested.fetch_offset, quorum.next_offset, quorum.now_ms)
            self._update_high_watermark(state)
        self._respond_or_delay(token, request, requested)

    def handle_fetch_snapshot(self, token: object, request: FetchSnapshotRequest) -> None:
        """Respond to a FetchSnapshot request with a chunk of the snapshot.

        Like a Fetch, the request shows that its sender is alive, so it helps to keep the leader
        from resigning.
        """
        quorum = self._quorum
        requested = request.topics[0].partitions[0]
        error = self._epoch_error(requested.current_leader_epoch)
        message = fetch_snapshot_response(quorum.leader_and_epoch(), error)
        if error:
            quorum.effects.respond(token, message)
            return
        state = quorum.state
        assert isinstance(state, LeaderState)
        if request.replica_id >= 0:
            key = request.replica_id, requested.replica_directory_id
            state.replica_state(key).last_fetch_ms = quorum.now_ms
        max_bytes = min(max(request.max_bytes, 0), quorum.fetch_sizes.snapshot_bytes)
        quorum.effects.send(SnapshotResponse(token, message, request, max_bytes))

    def _epoch_error(self, epoch: int) -> ErrorCode:
        quorum = self._quorum
        if 0 <= epoch < quorum.epoch:
            return ErrorCode.FENCED_LEADER_EPOCH
        if epoch > quorum.epoch:
            return ErrorCode.UNKNOWN_LEADER_EPOCH
        if not isinstance(quorum.state, LeaderState):
            return ErrorCode.NOT_LEADER_OR_FOLLOWER
        return ErrorCode.NONE

    def _fetch_error(self, requested: FetchPartition) -> ErrorCode:
        is_in_order = 0 <= requested.last_fetched_epoch <= requested.current_leader_epoch
        if requested.fetch_offset < 0 or not is_in_order:
            return ErrorCode.INVALID_REQUEST
        return self._epoch_error(requested.current_leader_epoch)

    def _needs_snapshot(self, requested: FetchPartition, snapshot: tuple[int, int]) -> bool:
        """Return whether a replica must fetch a snapshot instead of records.

        That is the case if the replica's log is empty, or if the replica needs records that the
        leader has deleted. The initial snapshot at offset 0 is never sent.
        """
        if snapshot[0] == 0:
            return False
        if requested.fetch_offset == 0 and requested.last_fetched_epoch == 0:
            return True
        if requested.fetch_offset < self._quorum.log.log_start_offset:
            return True
        epoch, _ = self._quorum.log.end_offset_for_epoch(requested.last_fetched_epoch)
        return epoch < 0

    def _diverging_epoch(self, requested: FetchPartition) -> tuple[int, int] | None:
        """Return where the replica's log diverges, or None if it is a prefix of the leader's log.

        The result is the largest local epoch that does not exceed the replica's last epoch, and the
        end offset of that epoch. If there is no such epoch, the logs diverge at their start, which
        counts as the end of epoch 0.
        """
        if requested.fetch_offset == 0 and requested.last_fetched_epoch == 0:
            return None
        quorum = self._quorum
        epoch, end_offset = quorum.log.end_offset_for_epoch(requested.last_fetched_epoch)
        if epoch == quorum.epoch or epoch == quorum.log.last_epoch:
            end_offset = max(end_offset, quorum.log.log_end_offset)
        if epoch == requested.last_fetched_epoch and requested.fetch_offset <= end_offset:
            return None
        # Apache Kafka ignores a negative epoch, and would repeat the same fetch forever.
        return max(epoch, 0), end_offset

    def _fetch_response(
        self,
        error: ErrorCode = ErrorCode.NONE,
        *,
        diverging: tuple[int, int] | None = None,
        snapshot: tuple[int, int] | None = None,
    ) -> FetchResponse:
        quorum = self._quorum
        state = quorum.state
        high_watermark = -1
        if isinstance(state, LeaderState) and not error:
            high_watermark = state.high_watermark
        return fetch_response(
            quorum.leader_and_epoch(),
            error,
            high_watermark=high_watermark,
            log_start_offset=quorum.log.log_start_offset,
            diverging=diverging,
            snapshot=snapshot,
        )

    # --- delayed fetches

    def _respond_or_delay(
        self, token: object, request: FetchRequest, requested: FetchPartition
    ) -> None:
        quorum = self._quorum
        wait_ms = min(max(request.max_wait_ms, 0), MAX_FETCH_WAIT_MS)
        fetch = _DelayedFetch(
            token,
            requested.fetch_offset,
            requested.high_watermark,
            min(max(request.max_bytes, 0), quorum.fetch_sizes.records_bytes),
            quorum.now_ms + wait_ms,
        )
        if not self._try_complete(fetch):
            self._delayed_fetches.append(fetch)

    def _try_complete(self, fetch: _DelayedFetch) -> bool:
        """Respond to a waiting fetch if there are new records, the high watermark has advanced, the
        wait has expired, or this node is no longer the leader. Return whether a response was sent.
        """
        quorum = self._quorum
        state = quorum.state
        if not isinstance(state, LeaderState):
            error_response = self._fetch_response(ErrorCode.NOT_LEADER_OR_FOLLOWER)
            quorum.effects.respond(fetch.token, error_response)
        elif fetch.fetch_offset < quorum.next_offset:
            message = self._fetch_response()
            quorum.effects.send(
                RecordsResponse(fetch.token, message, fetch.fetch_offset, fetch.max_bytes)
            )
        elif state.high_watermark > fetch.high_watermark or fetch.deadline_ms <= quorum.now_ms:
            quorum.effects.respond(fetch.token, self._fetch_response())
        else:
            return False
        return True

    def _complete_delayed_fetches(self) -> None:
        fetches, self._delayed_fetches = self._delayed_fetches, []
        self._delayed_fetches += [fetch for fetch in fetches if not self._try_complete(fetch)]

    def deposed(self) -> None:
        """Respond to the delayed fetches with an error, because this node is no longer the leader.

        If the new leader is known, the responses name it.
        """
        self._complete_delayed_fetches()

    # --- time

    def next_tick_ms(self, state: LeaderState) -> int:
        quorum = self._quorum
        times_ms = [fetch.deadline_ms for fetch in self._delayed_fetches]
        if len(quorum.voters) > 1 or not quorum.is_voter:
            times_ms.append(self._next_begin_quorum_epoch_ms)
            times_ms.append(self._resignation_ms(state))
        return min(times_ms, default=NEVER)

    def _resignation_ms(self, state: LeaderState) -> int:
        quorum = self._quorum
        return state.resignation_ms(quorum.timeouts.check_quorum_timeout_ms, quorum.voters)

    def tick(self, state: LeaderState) -> bool:
        """Run the leader's timers. Return False if the check-quorum timeout has expired.

        The leader must then resign, because it may be cut off from a majority that has elected
        another leader.
        """
        quorum = self._quorum
        if quorum.now_ms >= self._resignation_ms(state):
            return False
        if quorum.now_ms >= self._next_begin_quorum_epoch_ms:
            interval_ms = quorum.timeouts.begin_quorum_epoch_interval_ms
            self._send_begin_quorum_epoch(quorum.now_ms - interval_ms)
            state.remove_inactive_observers(quorum.now_ms, quorum.voters)
        self._complete_delayed_fetches()
        return True

"""Verifies that the quorum leader has the metadata that this node has seen committed.

Raft assumes that a majority keeps its committed records. If a majority of the voters has empty
disks, they can elect a leader and start a different history under the same cluster id. This module
detects that in four ways:

- The leader asks this node to truncate committed records, or offers a snapshot older than those
  records.
- The leader has a different batch at the last committed offset. Two histories can have equal
  offsets and epochs, so that batch is fetched and compared before the first fetch from each leader.
- A majority follows a leader whose epoch is older than that of a committed record.
- The leader has trimmed the batches that could be compared. Its snapshot is then fetched instead,
  and either ends with a different batch or has nothing in common with this node's image.

This node therefore never appends a leader's records to a log that it has not compared with the
leader's log. The check sits between the Raft state machine and the network, so the state machine
never sees a conflicting response.

After a conflict, the node does not choose a history, such as the one with more topics, because only
the operator can make that decision.

See docs/design/quorum.md#history-check.
"""

from __future__ import annotations

import logging
from typing import TYPE_CHECKING, NamedTuple

from minikafka.protocol.messages.fetch import FetchRequest, FetchResponse
from minikafka.records.batch import HEADER_BYTES, walk
from minikafka.records.errors import CorruptRecordError
from minikafka.server.raft_core.events import RequestFailed, ResponseReceived
from minikafka.server.raft_core.fetch_messages import fetch_request
from minikafka.server.raft_core.leader_and_epoch import partition_of
from minikafka.server.raft_core.voters import NO_REPLICA
from minikafka.server.raft_runtime.batches import BatchIdentity
from minikafka.server.raft_runtime.committed import LogPosition
from minikafka.server.raft_runtime.snapshot_ancestry import find_unrelated_history
from minikafka.text.wording import some_of

if TYPE_CHECKING:
    from collections.abc import Callable

    from minikafka.protocol.messages.fetch import PartitionData
    from minikafka.protocol.types import Buffer, Message
    from minikafka.server.metadata.image import MetadataImage
    from minikafka.server.raft_core.node import RaftNode
    from minikafka.server.raft_core.voters import Address
    from minikafka.server.raft_runtime.log import RaftLog

_LOG = logging.getLogger("minikafka.quorum")


class HistoryConflictError(Exception):
    """Raised when the quorum lacks metadata that this node has seen committed.

    The message describes the evidence.
    """


class _Fetch(NamedTuple):
    """A Raft Fetch request in progress, with the state that is needed to check the leader's log.

    Attributes:
        committed: The position up to which this node knew the metadata log to be committed when it
            created the request. The leader must have all records up to that position.
        compared: A local batch to compare with the leader's copy. If it is set, the request is
            delayed while that copy is fetched.
        snapshot_offer: The response in which the leader offered a snapshot, because it had already
            deleted the batch of an earlier comparison.
        must_diverge: Whether the leader lacks this node's last, uncommitted batch, and must
            therefore report that the logs diverge.
    """

    request: FetchRequest
    committed: LogPosition
    compared: BatchIdentity | None = None
    snapshot_offer: FetchResponse | None = None
    must_diverge: bool = False

    @property
    def epoch(self) -> int:
        return self.request.topics[0].partitions[0].current_leader_epoch


class HistoryCheck:
    """Detects a Raft leader that lacks metadata that this node has seen committed. It passes the
    Raft state machine's requests on to `send`, and inspects the responses to Fetch requests.
    """

    def __init__(self, node: RaftNode, log: RaftLog, send: Callable[[int, Message], None]) -> None:
        self._node = node
        self._log = log
        self._send = send
        self._in_flight: dict[int, _Fetch] = {}  # Keyed by the `id()` of the request that was sent.
        # A leader is identified by its node id and its epoch.
        self._fetching_from: tuple[int, int] | None = None
        self._checked_leader: tuple[int, int] | None = None
        # This maps a node id to the leader that was named, and to the address that answered.
        self._leaders_of_past_epochs: dict[int, tuple[tuple[int, int], Address | None]] = {}

    @property
    def committed(self) -> LogPosition:
        """The end offset and epoch of the committed part of the metadata log, which this node must
        never discard.
        """
        log = self._log
        end_offset = max(log.committed.end_offset, self._node.high_watermark)
        snapshot = LogPosition(*log.latest_snapshot or ())
        if end_offset <= snapshot.end_offset:
            return snapshot
        return LogPosition(end_offset, log.log.leader_epochs.at(end_offset - 1))

    def send(self, node_id: int, request: Message) -> None:
        """Send a request to another node.

        The first fetch from a new leader is delayed until this node has compared its log with the
        leader's log.
        """
        if not isinstance(request, FetchRequest):
            self._send(node_id, request)
            return
        fetch = _Fetch(request, self.committed)
        self._fetching_from = node_id, fetch.epoch
        if self._checked_leader != self._fetching_from:
            batch = self._log.batch_before(fetch.committed.end_offset)
            fetch = fetch._replace(compared=batch or self._last_batch())
        self._send_fetch(node_id, fetch)

    def _last_batch(self) -> BatchIdentity | None:
        return self._log.batch_before(self._log.log_end_offset)

    def _send_fetch(self, node_id: int, fetch: _Fetch) -> None:
        request = fetch.request
        if fetch.compared is not None:
            request = fetch_request(
                request.cluster_id,
                NO_REPLICA,
                epoch=fetch.epoch,
                offset=fetch.compared.offset,
                # Use the leader's epoch. If the epoch is older than its oldest snapshot, Apache
                # Kafka responds with a snapshot even though it has the batch.
                last_epoch=fetch.epoch,
                high_watermark=-1,
                max_wait_ms=0,
                max_bytes=HEADER_BYTES,  # The leader always returns at least one batch.
            )
        self._in_flight[id(request)] = fetch
        self._send(node_id, request)

    def receive(
        self, outcome: ResponseReceived | RequestFailed
    ) -> ResponseReceived | RequestFailed | None:
        """Check the response to a Raft request for signs that the leader lacks committed metadata.
        Return the response or failure event that the Raft state machine should process.

        Return None if the response only served to compare the two logs, and another fetch has been
        sent. Raises `HistoryConflictError` if the leader's log conflicts with this node's committed
        records.
        """
        fetch, node_id = self._in_flight.pop(id(outcome.request), None), outcome.node_id
        if fetch is None:
            return outcome
        if isinstance(outcome, RequestFailed):
            self._checked_leader = None  # The leader may restart with a different disk.
            return RequestFailed(node_id, fetch.request, outcome.address, refused=outcome.refused)
        response = outcome.response
        assert isinstance(response, FetchResponse)
        data = partition_of(response)
        if not response.error_code and data is not None:
            if data.error_code:
                self._check_epoch(outcome, data, fetch.committed)
            elif fetch.compared is None:
                self._check_position(node_id, data, fetch)
            else:
                try:
                    result = self._compare(node_id, response, fetch)
                except CorruptRecordError as error:
                    _LOG.error("node %d has sent corrupt metadata: %s", node_id, error)
                    return RequestFailed(node_id, fetch.request, outcome.address)
                if isinstance(result, _Fetch):
                    self._send_fetch(node_id, result)
                    return None
                response = result
        return ResponseReceived(node_id, fetch.request, response, outcome.address)

    def _check_epoch(
        self, outcome: ResponseReceived, data: PartitionData, committed: LogPosition
    ) -> None:
        """Raise `HistoryConflictError` if a majority of the voters follows a leader whose epoch is
        older than that of this node's last committed record.

        A majority has reached the epoch of each committed record, and epochs never decrease. A
        single node, however, may simply be behind, and a stale address of another voter may lead
        to it too.
        """
        leader, past = data.current_leader, self._leaders_of_past_epochs
        if leader is None or leader.leader_id < 0 or leader.leader_epoch >= committed.epoch:
            past.pop(outcome.node_id, None)
            return
        named, voters = (leader.leader_id, leader.leader_epoch), self._node.voters
        past[outcome.node_id] = named, outcome.address
        answers = {past[voter] for voter in voters.ids if voter in past}
        if sum(each == named for each, _ in answers) >= voters.majority:
            raise HistoryConflictError(
                f"a majority follows node {leader.leader_id} in epoch {leader.leader_epoch}, "
                f"although records of epoch {committed.epoch} are committed"
            )

    def _check_position(self, node_id: int, data: PartitionData, fetch: _Fetch) -> None:
        """Raise `HistoryConflictError` if the leader's Fetch response conflicts with this node's
        log.

        A response conflicts if it would remove committed records, or if it reports no divergence
        although the leader is known to lack this node's last batch.
        """
        self._leaders_of_past_epochs.clear()
        committed = fetch.committed
        positions = [
            named
            for named in (data.diverging_epoch, data.snapshot_id)
            if named is not None and named.end_offset >= 0
        ]
        if committed.end_offset and any(
            named.end_offset < committed.end_offset or named.epoch < committed.epoch
            for named in positions
        ):
            raise HistoryConflictError(
                f"node {node_id} became the leader without the records up to offset "
                f"{committed.end_offset - 1} of epoch {committed.epoch}"
            )
        if not positions:
            if fetch.must_diverge:
                raise HistoryConflictError(
                    f"node {node_id} became the leader without the batch that ends this node's log"
                )
            self._checked_leader = node_id, fetch.epoch

    def _compare(
        self, node_id: int, response: FetchResponse, fetch: _Fetch
    ) -> _Fetch | FetchResponse:
        """Compare a batch of this node's metadata log with the leader's batch at the same offset,
        and raise `HistoryConflictError` if the logs conflict.

        Return the fetch to send next, which is the delayed regular fetch or a fetch of another
        batch to compare. If the leader has deleted the batches that could show whether the logs
        match, return the response in which it offered its snapshot. The Raft state machine then
        fetches the snapshot, and `check_snapshot` examines it.
        """
        data = response.responses[0].partitions[0]
        ours, records = fetch.compared, data.records or b""
        assert ours is not None
        assert isinstance(records, (bytes, bytearray, memoryview)), (
            "the data in a received response must be bytes, not a file region"
        )
        offers_snapshot = data.snapshot_id is not None and data.snapshot_id.end_offset >= 0
        if offers_snapshot and ours.offset <= data.log_start_offset:
            # The leader has trimmed this batch, but may still have the last batch.
            last = self._last_batch()
            if last is not None and last.offset > data.log_start_offset:
                return fetch._replace(compared=last, snapshot_offer=response)
            return response
        theirs = ours.counterpart_in(records)
        if theirs is not None and theirs.is_same_batch(ours):
            self._checked_leader = node_id, fetch.epoch
            return fetch._replace(compared=None)
        if _is_conflict(ours, theirs, fetch.committed):
            raise HistoryConflictError(
                f"node {node_id} became the leader without the batch that this node has at offset "
                f"{ours.offset} in epoch {ours.epoch}"
            )
        return fetch.snapshot_offer or fetch._replace(compared=None, must_diverge=True)

    def check_snapshot(
        self, snapshot: MetadataImage, image_at: Callable[[int], MetadataImage]
    ) -> bool:
        """Check a snapshot from the leader, and return whether it must replace this node's log.

        A snapshot that was fetched only for comparison is not needed if the log already contains
        its last batch. Installing it would discard later records that this node has acknowledged.
        `image_at` returns this node's metadata at a given end offset.

        Raises `HistoryConflictError` if the snapshot cannot derive from this node's log.
        """
        is_for_comparison = self._checked_leader != self._fetching_from
        self._checked_leader = self._fetching_from
        committed, log = self.committed, self._log
        theirs = BatchIdentity.last_of_snapshot(
            snapshot.offset + 1, snapshot.epoch, snapshot.wall_ms
        )
        ours = log.batch_before(theirs.end_offset)
        if ours is not None and ours.is_same_batch(theirs):
            return not is_for_comparison
        if ours is not None and _is_conflict(ours, theirs, committed):
            raise HistoryConflictError(
                f"the leader's snapshot has a different record at offset {snapshot.offset}"
            )
        if is_for_comparison and theirs.end_offset <= committed.end_offset:
            return False
        self.check_ancestry(snapshot, image_at)
        return True

    def check_ancestry(
        self, snapshot: MetadataImage, image_at: Callable[[int], MetadataImage]
    ) -> None:
        """Raise `HistoryConflictError` if a snapshot cannot derive from this node's metadata."""
        log, end_offset = self._log, self.committed.end_offset
        last = log.batch_before(end_offset)  # A batch is committed as a whole.
        committed = image_at(end_offset if last is None else last.end_offset)
        if not 0 <= committed.offset <= snapshot.offset:
            return  # Nothing is committed, or this node has read ahead of the snapshot.
        evidence = find_unrelated_history(
            snapshot,
            committed=committed,
            latest=image_at(log.log_end_offset),
            node_id=self._node.node_id,
            reusable_directories={voter.directory_id for voter in self._node.voters}
            - {self._node.directory_id},
        )
        if evidence is not None:
            raise HistoryConflictError(evidence)


def check_against_image(fetched: Buffer, image: MetadataImage) -> None:
    """Raise `HistoryConflictError` if fetched batches differ from those that were read ahead."""
    ours = BatchIdentity.last_of_snapshot(image.offset + 1, image.epoch, image.wall_ms)
    for _, header in walk(fetched):
        is_at_offset = header.base_offset <= ours.offset <= header.last_offset
        if is_at_offset and not BatchIdentity.of(header).is_same_batch(ours):
            raise HistoryConflictError(
                f"the leader lacks the batch that this node has at offset {ours.offset} in epoch "
                f"{ours.epoch}"
            )


def _is_conflict(ours: BatchIdentity, theirs: BatchIdentity | None, committed: LogPosition) -> bool:
    """Return whether two different batches at one offset prove that their logs are unrelated.

    Uncommitted batches may differ, but not within one epoch, because a leader writes each offset
    only once.
    """
    return ours.offset < committed.end_offset or (theirs is not None and theirs.epoch == ours.epoch)


def explain_conflict(evidence: str, image: MetadataImage) -> str:
    """Return the error message for a node whose committed metadata conflicts with the quorum's
    metadata. The message includes recovery instructions.
    """
    names = sorted(image.topics, key=lambda name: (name.startswith("__"), name))
    shown = some_of(names, 3)
    return (
        f"the quorum's metadata conflicts with this node's committed metadata: {evidence}. This "
        f"node has kept its own metadata (topics: {shown or 'none'}). Voters with "
        "empty disks have probably elected each other, after controller.quorum.voters was changed "
        "or disks were replaced. Stop all nodes. If you changed controller.quorum.voters, restore "
        "its previous value. Otherwise, move the unwanted copies of __cluster_metadata-0 away, and "
        "delete nothing, because such a node may still have the only copy of a partition. Start "
        "the other nodes with only as many empty voters as a majority needs. "
        "Start those empty voters as controllers only, because an empty broker that becomes "
        "leader again makes the other replicas delete their records. The steps are in "
        "docs/operating/recovery.md#recovering-the-metadata."
    )

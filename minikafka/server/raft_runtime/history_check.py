"""Verifies that the quorum leader has the metadata that this node has seen committed (ADR 39).

Raft assumes that a majority keeps its committed records. If a majority of the voters has empty
disks, they can elect a leader and start a different history under the same cluster id. This module
detects that in four ways:

- The leader asks this node to truncate committed records, or offers a snapshot older than those
  records.
- The leader has a different batch at the last committed offset. Two histories can have equal
  offsets and epochs, so that batch is fetched and compared before the first fetch from each leader.
- A majority follows a leader whose epoch is older than that of a committed record.
- The leader has trimmed its log, and its snapshot has nothing in common with this node's image.

The check sits between the Raft state machine and the network, so the state machine never sees such
a response.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from minikafka.protocol.messages.fetch import FetchRequest, FetchResponse
from minikafka.records.batch import HEADER_BYTES, read_header
from minikafka.server.raft_core.events import RequestFailed, ResponseReceived
from minikafka.server.raft_core.fetch_messages import fetch_request
from minikafka.server.raft_core.voters import NO_DIRECTORY
from minikafka.server.raft_runtime.committed import LogPosition

if TYPE_CHECKING:
    from collections.abc import Callable
    from uuid import UUID

    from minikafka.protocol.messages.fetch import PartitionData
    from minikafka.protocol.types import Message
    from minikafka.records.batch import BatchHeader
    from minikafka.server.metadata.image import MetadataImage
    from minikafka.server.raft_core.node import RaftNode
    from minikafka.server.raft_runtime.log import RaftLog

_NO_REPLICA = (-1, NO_DIRECTORY)
"""The replica identity for fetches that the leader must not count as an acknowledgement of
records.
"""


class HistoryConflictError(Exception):
    """Raised when the quorum lacks metadata that this node has seen committed.

    The message describes the evidence.
    """


class _Fetch(NamedTuple):
    """A Raft Fetch request in progress, and the position up to which this node knew the metadata
    log to be committed when the request was created.

    The leader must have all records up to that position. If `compared` holds the header of a local
    batch, the request is delayed while the leader's copy of that batch is fetched for comparison.
    """

    request: FetchRequest
    committed: LogPosition
    compared: BatchHeader | None = None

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
        self._checked_leader: tuple[int, int] | None = None
        self._leaders_of_past_epochs: dict[int, tuple[int, int]] = {}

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
        if self._checked_leader != (node_id, fetch.epoch):
            header = self._log.header_before(fetch.committed.end_offset)
            fetch = fetch._replace(compared=header or self._last_header())
        self._send_fetch(node_id, fetch)

    def _last_header(self) -> BatchHeader | None:
        return self._log.header_before(self._log.log_end_offset)

    def _send_fetch(self, node_id: int, fetch: _Fetch) -> None:
        request, header = fetch.request, fetch.compared
        if header is not None:
            request = fetch_request(
                request.cluster_id,
                _NO_REPLICA,
                epoch=fetch.epoch,
                offset=header.base_offset,
                # Use the leader's epoch. If the epoch is older than its oldest snapshot, Apache
                # Kafka responds with a snapshot even though it has the batch.
                last_epoch=fetch.epoch,
                high_watermark=-1,
                max_wait_ms=0,
                max_bytes=header.size_bytes,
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
            return RequestFailed(node_id, fetch.request, refused=outcome.refused)
        response = outcome.response
        assert isinstance(response, FetchResponse)
        if not response.error_code and response.responses:
            data = response.responses[0].partitions[0]
            if data.error_code:
                self._check_epoch(node_id, data, fetch.committed)
            elif fetch.compared is None:
                self._check_position(node_id, data, fetch.committed)
            else:
                self._send_fetch(node_id, self._compare(node_id, data, fetch))
                return None
        return ResponseReceived(node_id, fetch.request, response)

    def _check_epoch(self, node_id: int, data: PartitionData, committed: LogPosition) -> None:
        """Raise `HistoryConflictError` if a majority of the voters follows a leader whose epoch is
        older than that of this node's last committed record.

        A majority has reached the epoch of each committed record, and epochs never decrease. A
        single node, however, may simply be behind.
        """
        leader, past = data.current_leader, self._leaders_of_past_epochs
        if leader is None or leader.leader_id < 0 or leader.leader_epoch >= committed.epoch:
            past.pop(node_id, None)
            return
        named = past[node_id] = leader.leader_id, leader.leader_epoch
        voters = self._node.voters
        if sum(past.get(voter) == named for voter in voters.ids) >= voters.majority:
            raise HistoryConflictError(
                f"a majority follows node {leader.leader_id} in epoch {leader.leader_epoch}, "
                f"although records of epoch {committed.epoch} are committed"
            )

    def _check_position(self, node_id: int, data: PartitionData, committed: LogPosition) -> None:
        self._leaders_of_past_epochs.clear()
        for named in (data.diverging_epoch, data.snapshot_id):
            if named is None or named.end_offset < 0 or not committed.end_offset:
                continue
            if named.end_offset < committed.end_offset or named.epoch < committed.epoch:
                raise HistoryConflictError(
                    f"node {node_id} became the leader without the records up to offset "
                    f"{committed.end_offset - 1} of epoch {committed.epoch}"
                )

    def _compare(self, node_id: int, data: PartitionData, fetch: _Fetch) -> _Fetch:
        """Compare a batch of this node's metadata log with the leader's batch at the same offset,
        and raise `HistoryConflictError` if the logs conflict.

        Return the fetch to send next. That is the delayed regular fetch, or a fetch of a later
        batch to compare if the leader has deleted this batch.
        """
        ours, records = fetch.compared, data.records or b""
        assert ours is not None
        assert isinstance(records, (bytes, bytearray, memoryview)), (
            "the data in a received response must be bytes, not a file region"
        )
        theirs = read_header(records) if len(records) >= HEADER_BYTES else None
        names_snapshot = data.snapshot_id is not None and data.snapshot_id.end_offset >= 0
        if names_snapshot and ours.base_offset <= data.log_start_offset:
            # The leader has trimmed this batch, but may still have the last batch.
            last = self._last_header()
            if last is not None and last.base_offset > data.log_start_offset:
                return fetch._replace(compared=last)
        elif theirs != ours and (
            ours.base_offset < fetch.committed.end_offset
            # Uncommitted batches may differ, but not within one epoch, because a leader writes each
            # offset only once.
            or (theirs is not None and theirs.partition_leader_epoch == ours.partition_leader_epoch)
        ):
            raise HistoryConflictError(
                f"node {node_id} became the leader without the batch that this node has at offset "
                f"{ours.base_offset} in epoch {ours.partition_leader_epoch}"
            )
        self._checked_leader = node_id, fetch.epoch
        return fetch._replace(compared=None)

    def check_snapshot(
        self, snapshot: MetadataImage, image_at: Callable[[int], MetadataImage]
    ) -> None:
        """Raise `HistoryConflictError` if the leader's snapshot cannot derive from this node's log.

        `image_at` returns this node's metadata at a given end offset. A snapshot does not identify
        its ancestors, so the check uses indirect evidence. A broker's epoch is the offset of its
        registration. Topic, directory and incarnation ids are random, so a shared id shows a common
        history. The directory ids of other dynamic voters are excluded, because a replacement disk
        may have been formatted with the same id.
        """
        node, end_offset = self._node, self.committed.end_offset
        if not end_offset:
            return
        if header := self._log.header_before(end_offset):
            end_offset = header.next_offset  # A batch is always committed as a whole.
        registered = {broker.incarnation_id for broker in image_at(end_offset).brokers.values()}
        for broker in snapshot.brokers.values():
            if broker.epoch < end_offset and broker.incarnation_id not in registered:
                raise HistoryConflictError(
                    f"the leader's snapshot has a different record at offset {broker.epoch}"
                )
        own = image_at(self._log.log_end_offset)  # More may be committed than this node knows.
        if _has_same_registration(own, snapshot, node.node_id):
            return
        reused = {voter.directory_id for voter in node.voters} - {node.directory_id}
        directories = {each for broker in own.brokers.values() for each in broker.log_dirs} - reused
        has_much_to_lose = own.topics or own.acls or own.scram_credentials or own.client_quotas
        if (
            has_much_to_lose
            and directories
            and not _have_common_history(own, snapshot, directories)
        ):
            raise HistoryConflictError(
                "the leader's snapshot contains none of this node's topics or log directories"
            )


def _has_same_registration(own: MetadataImage, snapshot: MetadataImage, node_id: int) -> bool:
    """Return whether two metadata images both contain a registration of controller `node_id` with
    the same incarnation id.

    A controller process registers only once, so a match proves that the images have a common
    history.
    """
    ours, theirs = own.controllers.get(node_id), snapshot.controllers.get(node_id)
    return ours is not None and theirs is not None and ours.incarnation_id == theirs.incarnation_id


def _have_common_history(
    own: MetadataImage, snapshot: MetadataImage, directories: set[UUID]
) -> bool:
    """Return whether the snapshot contains one of this node's topics or one of the given
    `directories`.

    The directories of a broker process that has registered a second time are ignored. A running
    broker registers with any controller that does not know it, so that registration does not prove
    a common history.
    """
    epochs = {broker.incarnation_id: broker.epoch for broker in own.brokers.values()}
    return not own.topics_by_id.keys().isdisjoint(snapshot.topics_by_id) or any(
        not directories.isdisjoint(broker.log_dirs)
        for broker in snapshot.brokers.values()
        if epochs.get(broker.incarnation_id, broker.epoch) == broker.epoch
    )


def explain_conflict(evidence: str, image: MetadataImage) -> str:
    """Return the error message for a node whose committed metadata conflicts with the quorum's
    metadata. The message includes recovery instructions.
    """
    names = sorted(image.topics, key=lambda name: (name.startswith("__"), name))
    shown = ", ".join(names[:3]) + (f" and {len(names) - 3} more" if len(names) > 3 else "")
    return (
        f"the quorum's metadata conflicts with this node's committed metadata: {evidence}. This "
        f"node has kept its own metadata (topics: {shown or 'none'}). Voters with "
        "empty disks have probably elected each other, after controller.quorum.voters was changed "
        "or disks were replaced. Stop all nodes. If you changed controller.quorum.voters, restore "
        "its previous value. Otherwise, empty the directories of the nodes whose metadata you do "
        "not want, and start the other nodes with only as many empty voters as a majority needs. "
        "Start those empty voters as controllers only, because an empty broker that becomes "
        "leader again makes the other replicas delete their records. The steps are in "
        "docs/durability.md#recovering-the-metadata."
    )

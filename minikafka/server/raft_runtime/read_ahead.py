"""Keeps a node's metadata current while a full disk prevents it from storing any.

The node reads the leader's log as a consumer would, so the leader counts none of its requests as an
acknowledgement. It applies the committed batches to its image and then drops them. Keeping them
would save fetching them twice, but needs unbounded memory. The Raft state machine knows nothing of
this. When there is space again, it fetches the same batches and stores them, and `replay` skips
them.

The node tries all of the leader's addresses, and counts no failure, because a change of address
would interrupt its heartbeats. Its metadata stays old while a name lookup hangs, or while all those
addresses are wrong, because it does not search the bootstrap servers for this purpose.

The node still checks the leader's history. If the leader's log is trimmed, it loads a snapshot in
memory. It writes snapshots again only when it has stored the batches.

See docs/design/disks.md#a-full-metadata-log.
"""

from __future__ import annotations

import asyncio
import logging
from contextlib import closing
from typing import TYPE_CHECKING, Final, NamedTuple

from minikafka.channel.errors import ChannelError
from minikafka.protocol.errors import ErrorCode, KafkaError, UnsupportedVersion, error_code
from minikafka.protocol.messages.fetch import FetchResponse
from minikafka.protocol.messages.fetch_snapshot import FetchSnapshotResponse
from minikafka.records.batch import HEADER_BYTES, walk
from minikafka.records.errors import CorruptRecordError
from minikafka.server.metadata.compatibility import CompatibilityCheck
from minikafka.server.raft_core.fetch_messages import fetch_request, fetch_snapshot_request
from minikafka.server.raft_core.leader_and_epoch import error_of, partition_of
from minikafka.server.raft_core.snapshots import Snapshot
from minikafka.server.raft_core.voters import NO_REPLICA
from minikafka.server.raft_runtime.batches import BatchIdentity, decode_batches
from minikafka.server.raft_runtime.history_check import HistoryConflictError
from minikafka.server.raft_runtime.inspection import inspect_batches, inspect_snapshot
from minikafka.server.raft_runtime.loading import DEFAULT_FETCH_BYTES
from minikafka.server.raft_runtime.replay import image_of_snapshot

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable
    from contextlib import AbstractContextManager

    from minikafka.channel.channel import Channel
    from minikafka.protocol.messages.fetch import PartitionData
    from minikafka.protocol.types import Buffer
    from minikafka.server.metadata.delta import MetadataDelta
    from minikafka.server.raft_core.node import RaftNode
    from minikafka.server.raft_core.voters import Address
    from minikafka.server.raft_runtime.history_check import HistoryCheck
    from minikafka.server.raft_runtime.log import RaftLog
    from minikafka.server.raft_runtime.replay import MetadataReplay

_LOG = logging.getLogger("minikafka.quorum")

_RETRY_S: Final = 0.05
_CORRUPT_RETRY_S: Final = 1.0
_MAX_WAIT_MS: Final = 500
_SNAPSHOT_CHUNK_BYTES: Final = 1 << 20


class _Leader(NamedTuple):
    """A connection to the leader of `epoch`."""

    channel: Channel
    cluster_id: str
    epoch: int
    timeout_s: float

    async def fetch(self, offset: int, high_watermark: int, max_bytes: int) -> PartitionData:
        """Fetch from `offset`. Without records or a higher `high_watermark`, the leader waits."""
        request = fetch_request(
            self.cluster_id,
            NO_REPLICA,
            epoch=self.epoch,
            offset=offset,
            last_epoch=self.epoch,  # The logs are compared by their batches, not by their epochs.
            high_watermark=high_watermark,
            max_wait_ms=_MAX_WAIT_MS,
            max_bytes=max_bytes,
        )
        timeout_s = self.timeout_s + _MAX_WAIT_MS / 1000
        response = await self.channel.call(request, FetchResponse, timeout_s)
        _require_success(response)
        return response.responses[0].partitions[0]

    async def fetch_snapshot(self, end_offset: int, epoch: int) -> Snapshot:
        """Download a snapshot into memory. Raises `CorruptRecordError` if it is corrupt."""
        content = bytearray()
        while True:
            request = fetch_snapshot_request(
                self.cluster_id,
                NO_REPLICA,
                epoch=self.epoch,
                snapshot=(end_offset, epoch),
                position=len(content),
                max_bytes=_SNAPSHOT_CHUNK_BYTES,
            )
            response = await self.channel.call(request, FetchSnapshotResponse, self.timeout_s)
            _require_success(response)
            data = response.topics[0].partitions[0]
            content += (chunk := _received(data.unaligned_records))
            if not chunk or len(content) >= data.size:
                try:
                    return Snapshot.decode(content.take_bytes())
                except ValueError as error:
                    raise CorruptRecordError(f"the snapshot is corrupt: {error}") from error


class ReadAhead:
    """Applies the quorum's committed metadata without storing it.

    Args:
        connect: Opens a connection to a node at an address, or raises `ChannelError`.
        require_supported: Raises an exception if this version cannot use the checked records.
        failing_on_conflict: Stops the node if its block raises `HistoryConflictError`.
        publish: Receives each change to the image.
    """

    def __init__(
        self,
        *,
        node: RaftNode,
        log: RaftLog,
        replay: MetadataReplay,
        history: HistoryCheck,
        cluster_id: str,
        timeout_s: float,
        connect: Callable[[int, Address], Awaitable[Channel]],
        require_supported: Callable[[CompatibilityCheck], None],
        failing_on_conflict: Callable[[], AbstractContextManager[None]],
        publish: Callable[[MetadataDelta], None],
    ) -> None:
        self._node = node
        self._log = log
        self._replay = replay
        self._history = history
        self._cluster_id = cluster_id
        self._timeout_s = timeout_s
        self._connect = connect
        self._require_supported = require_supported
        self._failing_on_conflict = failing_on_conflict
        self._publish = publish

    async def run(self) -> None:
        """Follow each leader in turn until the task is cancelled.

        Raises `StorageError` if a leader lacks metadata that this node has seen committed.
        """
        node, addresses = self._node, self._node.addresses
        while True:
            leader_id, epoch = node.leader_id, node.epoch
            if leader_id not in (-1, node.node_id):
                # The Raft connection can outlive its host name, so the first address may be wrong.
                # Reporting that would close the heartbeats' connection, even if no other works.
                for address in addresses.find_all(leader_id, addresses.listener_name):
                    if node.epoch == epoch:
                        await self._read_from(leader_id, epoch, address)
            await asyncio.sleep(_RETRY_S)

    async def _read_from(self, leader_id: int, epoch: int, address: Address) -> None:
        """Follow the leader at `address` until its epoch ends or a request fails."""
        try:
            channel = await self._connect(leader_id, address)
            with closing(channel), self._failing_on_conflict():
                await self._follow(_Leader(channel, self._cluster_id, epoch, self._timeout_s))
        except CorruptRecordError as error:
            _LOG.error("node %d has sent corrupt metadata: %s", leader_id, error)
            await asyncio.sleep(_CORRUPT_RETRY_S)
        except (ChannelError, KafkaError, UnsupportedVersion) as error:
            _LOG.debug("cannot read the metadata of node %d: %s", leader_id, error)

    async def _follow(self, leader: _Leader) -> None:
        if (ours := self._last_committed_batch()) is not None:
            await self._compare(leader, ours)
        image, high_watermark = self._replay.image, -1
        while self._node.epoch == leader.epoch:
            offset = image.offset + 1
            data = await leader.fetch(offset, high_watermark, DEFAULT_FETCH_BYTES)
            high_watermark = data.high_watermark
            if not await self._load_offered_snapshot(leader, data):
                self._apply(_received(data.records), high_watermark)
            if image.offset < offset:  # The leader also returns records that are not committed yet.
                await asyncio.sleep(_RETRY_S)

    def _last_committed_batch(self) -> BatchIdentity | None:
        """Identify the last batch that this node knows to be committed.

        After a restart, the stored log can have committed batches that the image lacks.
        """
        image, stored_offset = self._replay.image, self._history.committed.end_offset
        if stored_offset > image.offset + 1:
            return self._log.batch_before(stored_offset)
        if image.offset < 0:
            return None
        return BatchIdentity.last_of_snapshot(image.offset + 1, image.epoch, image.wall_ms)

    async def _compare(self, leader: _Leader, ours: BatchIdentity) -> None:
        """Check that the leader has our last committed batch, and apply up to it.

        See docs/design/quorum.md#history-check.
        """
        data = await leader.fetch(ours.offset, -1, HEADER_BYTES)
        if await self._load_offered_snapshot(leader, data):
            return
        theirs = ours.counterpart_in(_received(data.records))
        if theirs is None or not theirs.is_same_batch(ours):
            raise HistoryConflictError(
                f"the leader of epoch {leader.epoch} lacks the batch that this node has at offset "
                f"{ours.offset} in epoch {ours.epoch}"
            )
        if ours.end_offset > self._replay.image.offset + 1:
            self._publish(self._replay.commit(ours.end_offset))
        else:  # A starting node waits for a first publication, even if its image is current.
            self._publish(self._replay.apply(()))

    def _apply(self, records: Buffer, high_watermark: int) -> None:
        image = self._replay.image
        size = sum(h.size_bytes for _, h in walk(records) if h.next_offset <= high_watermark)
        if committed := memoryview(records)[:size]:
            check = CompatibilityCheck(dict(image.features))
            inspect_batches(check, committed, image.offset + 1)
            # While this node catches up, a later record may still lower an unsupported level.
            if check.unreadable or image.offset >= self._node.initial_high_watermark:
                self._require_supported(check)
            self._publish(self._replay.apply(decode_batches(committed)))

    async def _load_offered_snapshot(self, leader: _Leader, data: PartitionData) -> bool:
        """Replace the image with the leader's snapshot, if the response offers one."""
        offered = data.snapshot_id
        if offered is None or offered.end_offset < 0:
            return False
        end_offset, epoch = offered.end_offset, offered.epoch
        snapshot = await leader.fetch_snapshot(end_offset, epoch)
        self._require_supported(inspect_snapshot(end_offset, snapshot))
        image = image_of_snapshot(end_offset, epoch, snapshot)
        self._history.check_ancestry(image, self._replay.image_at)
        self._publish(self._replay.advance_to(image))
        return True


def _require_success(response: FetchResponse | FetchSnapshotResponse) -> None:
    if code := error_of(response):
        raise KafkaError(error_code(code))
    if partition_of(response) is None:
        raise KafkaError(ErrorCode.UNKNOWN_SERVER_ERROR, "the response has no partition")


def _received(records: object) -> Buffer:
    assert records is None or isinstance(records, (bytes, bytearray, memoryview)), (
        "the data in a received response must be bytes, not a file region"
    )
    return records or b""

"""Appending to a log, as a leader or as a follower, and rolling: the only writer of batches.

Segment, indexes, leader epochs and producer state follow each batch in the same turn of the loop.
"""

from minikafka.protocol.types import Buffer
from minikafka.records.batch import CONTROL_BIT, BatchHeader, assign_offsets, has_valid_crc, walk
from minikafka.records.errors import CorruptRecordError
from minikafka.server.log.batches import with_time
from minikafka.server.log.errors import BatchAroundStartError, OffsetGapError, is_shortage
from minikafka.server.log.leader_epochs import NO_EPOCH, LeaderEpochs
from minikafka.server.log.log_state import LogState
from minikafka.server.log.markers import read_marker
from minikafka.server.log.producers.snapshots import ProducerSnapshots
from minikafka.server.log.producers.state import ProducerStates
from minikafka.server.log.segment_files import LOG_SUFFIX
from minikafka.server.log.segments import LogSegments
from minikafka.server.log.unflushed_files import UnflushedFiles

_RECENT_BATCHES = 16
"""Of so many the position is kept; who is further behind shares one search among more."""


class LogAppender:
    """Writes to the active segment of one log and moves its log end offset."""

    __slots__ = ("_leader_epochs", "_log", "_producers", "_segments", "_snapshots", "_unflushed")

    def __init__(
        self,
        log: LogState,
        segments: LogSegments,
        leader_epochs: LeaderEpochs,
        producers: ProducerStates,
        snapshots: ProducerSnapshots,
        unflushed: UnflushedFiles,
    ) -> None:
        self._log = log
        self._segments = segments
        self._leader_epochs = leader_epochs
        self._producers = producers
        self._snapshots = snapshots
        self._unflushed = unflushed

    def append(
        self, batch: memoryview, header: BatchHeader, leader_epoch: int, wall_ms: int
    ) -> int:
        """Append one validated batch as the leader; returns its base offset.

        Base offset and leader epoch are stamped into `batch` in place. A write that fails raises
        OSError and leaves the log as it was, and the batch as it came.
        """
        log, segments = self._log, self._segments
        base_offset = log.log_end_offset
        last_offset = base_offset + header.last_offset_delta
        if not segments.has_room(header.max_timestamp, last_offset, len(batch), wall_ms):
            self._roll_if_due(header, base_offset, len(batch), wall_ms)
        if leader_epoch != segments.last_batch_epoch:
            # Before the batch: what can fail must not fail when the batch is in the log.
            self._begin_epoch(leader_epoch, base_offset)
        assign_offsets(batch, base_offset, leader_epoch)
        try:
            segments.active.file.append((batch,))
        except OSError:
            assign_offsets(batch, 0, NO_EPOCH)
            raise
        self._batch_written(header, base_offset, batch)
        return base_offset

    def append_replicated(
        self, batches: Buffer, wall_ms: int, *, may_have_gaps: bool = True
    ) -> int:
        """Append batches that have their offsets already, as a follower; returns the new log end.

        A truncated batch at the end, as fetches may have, is left out. Before anything is written
        raises CorruptRecordError if a batch is damaged or does not follow, OffsetGapError if one
        leaves offsets out and that must not be, BatchAroundStartError if the log, empty so far,
        has to begin earlier.
        """
        segments = self._segments
        found = self._require_consecutive(batches, may_have_gaps=may_have_gaps)
        fitting: list[tuple[BatchHeader, memoryview]] = []
        fitting_bytes = 0
        for header, batch in found:
            if not segments.has_room(
                header.max_timestamp, header.last_offset, fitting_bytes + len(batch), wall_ms
            ):
                self._write(fitting)
                fitting, fitting_bytes = [], 0
                self._roll_if_due(header, header.base_offset, len(batch), wall_ms)
            fitting.append((header, batch))
            fitting_bytes += len(batch)
        self._write(fitting)
        return self._log.log_end_offset

    def _require_consecutive(
        self, batches: Buffer, *, may_have_gaps: bool
    ) -> list[tuple[BatchHeader, memoryview]]:
        """(header, bytes) of each batch, all of them checked: see `append_replicated`."""
        log, view = self._log, memoryview(batches)
        end_offset = log.log_end_offset
        found = []
        for position, header in walk(view):
            batch = view[position : position + header.size_bytes]
            base_offset = header.base_offset
            if not has_valid_crc(batch):
                raise CorruptRecordError(f"{self._name()}: wrong CRC at offset {base_offset}")
            if base_offset != end_offset:
                reason = f"{self._name()}: offset {base_offset} where {end_offset} is the next"
                if base_offset < end_offset:
                    if log.log_start_offset == end_offset <= header.last_offset:
                        raise BatchAroundStartError(base_offset)
                    raise CorruptRecordError(reason)
                if not may_have_gaps:
                    raise OffsetGapError(reason)
            end_offset = header.next_offset
            found.append((with_time(header), batch))
        return found

    def _name(self) -> str:
        return f"{self._log.topic}-{self._log.partition}"

    def _write(self, batches: list[tuple[BatchHeader, memoryview]]) -> None:
        """Write batches that follow each other into the active segment by one system call."""
        if not batches:
            return
        segments = self._segments
        for header, _ in batches:
            if header.partition_leader_epoch != segments.last_batch_epoch:
                # Before the batches: what can fail must not fail when they are in the log.
                self._begin_epoch(header.partition_leader_epoch, header.base_offset)
        segments.active.file.append([batch for _, batch in batches])
        for header, batch in batches:
            self._batch_written(header, header.base_offset, batch)

    def _batch_written(self, header: BatchHeader, base_offset: int, batch: memoryview) -> None:
        """Let segment, log end and producer state follow a batch that is in the file now."""
        segments = self._segments
        segment, recent = segments.active, segments.recent_positions
        if len(recent) >= _RECENT_BATCHES:
            del recent[next(iter(recent))]
        recent[base_offset] = segment.size
        last_offset = base_offset + header.last_offset_delta
        segment.batch_appended(
            last_offset, header.max_timestamp, len(batch), segments.index_interval_bytes
        )
        self._log.log_end_offset = last_offset + 1
        if header.producer_id < 0:
            return
        marker = read_marker(header, batch) if header.attributes & CONTROL_BIT else None
        completed = self._producers.update(header, base_offset, marker)
        if completed is not None and completed.aborted:
            index = segment.transaction_index
            try:
                index.append(self._producers.transactions.aborted_entry(completed))
            except OSError as error:
                if not is_shortage(error):
                    raise
                # The marker is in the log, and the index knows: its file follows with the flush.
            self._unflushed.add(index.path)

    def _begin_epoch(self, epoch: int, offset: int) -> None:
        """The first batch of an epoch comes: from now on the checkpoint must know it."""
        log, epochs = self._log, self._leader_epochs
        if self._unflushed.is_directory_new and log.recovery_point <= log.log_start_offset:
            # Records that outlive a loss of power are worth nothing without `partition.metadata`.
            self._unflushed.request_flush()
        if epoch >= 0:
            epochs.assign(epoch, offset)
            if epochs.latest_start == offset:
                epochs.dirty = True  # known since `assign_leader_epoch`, but not to the checkpoint
            self._unflushed.write_leader_epochs(epochs)
        self._segments.last_batch_epoch = epoch

    def _roll_if_due(self, header: BatchHeader, base_offset: int, size: int, wall_ms: int) -> None:
        """Roll, if the batch needs a new segment."""
        segments = self._segments
        segments.wall_ms = wall_ms
        last_offset = base_offset + header.last_offset_delta
        if segments.is_roll_due(header, last_offset, size, wall_ms):
            self.roll(wall_ms, base_offset)
        if not segments.active.size:
            segments.set_roll_limits(header.max_timestamp)

    def roll(self, wall_ms: int, base_offset: int = -1) -> None:
        """Seal the active segment and begin one at `base_offset` (at least the log end).

        The sealed one's indexes and the producer state before the new one are written first. A
        segment that would begin where an empty one does is that one.
        """
        segments, unflushed = self._segments, self._unflushed
        segments.wall_ms = wall_ms
        base_offset = max(base_offset, self._log.log_end_offset)
        if base_offset == segments.active.base_offset:
            return
        unflushed.add(*segments.active.write_indexes())
        unflushed.add(self._snapshots.write(base_offset, self._producers))
        segments.add(base_offset)
        unflushed.add(segments.active.files.path(LOG_SUFFIX))
        unflushed.request_flush()

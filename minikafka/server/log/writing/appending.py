"""Appends batches to a log, on the leader or on a follower, and rolls new segments.

All appends go through this module. The segment, the indexes, the leader epochs and the producer
state are updated synchronously with each write.
"""

from minikafka.protocol.types import Buffer
from minikafka.records.batch import CONTROL_BIT, BatchHeader, assign_offsets, has_valid_crc, walk
from minikafka.records.errors import CorruptRecordError
from minikafka.server.log.errors import BatchAroundStartError, OffsetGapError, tolerating_shortage
from minikafka.server.log.formats.batches import with_max_timestamp
from minikafka.server.log.formats.markers import read_marker
from minikafka.server.log.formats.segment_files import LOG_SUFFIX
from minikafka.server.log.leader_epochs import NO_EPOCH, LeaderEpochs
from minikafka.server.log.log_state import LogState
from minikafka.server.log.producers.state import ProducerStates
from minikafka.server.log.segments.empty_markers import note_if_empty_marker
from minikafka.server.log.segments.indexing import write_indexes
from minikafka.server.log.segments.log_segments import LogSegments
from minikafka.server.log.writing.snapshotter import Snapshotter
from minikafka.server.log.writing.unflushed_files import UnflushedFiles

_RECENT_BATCHES = 16
"""The number of recently appended batches whose file positions are cached.

A consumer that reads older batches needs an index lookup. Such a consumer receives more batches per
fetch, so the lookup costs little per batch.
"""


class LogAppender:
    """Writes batches to the active segment of a log and advances the log end offset."""

    __slots__ = ("_leader_epochs", "_log", "_producers", "_segments", "_snapshotter", "_unflushed")

    def __init__(
        self,
        log: LogState,
        segments: LogSegments,
        leader_epochs: LeaderEpochs,
        producers: ProducerStates,
        snapshotter: Snapshotter,
        unflushed: UnflushedFiles,
    ) -> None:
        self._log = log
        self._segments = segments
        self._leader_epochs = leader_epochs
        self._producers = producers
        self._snapshotter = snapshotter
        self._unflushed = unflushed

    def append(
        self, batch: memoryview, header: BatchHeader, leader_epoch: int, wall_ms: int
    ) -> int:
        """Append a validated batch as the leader, and return its base offset.

        The base offset and the leader epoch are written into `batch` in place. If the write fails,
        this method raises `OSError`, leaves the log unchanged, and resets those two fields.
        """
        log, segments = self._log, self._segments
        if segments.pending.queue:
            segments.pending.finish()
        base_offset = log.log_end_offset
        last_offset = base_offset + header.last_offset_delta
        if not segments.has_space(header.max_timestamp, last_offset, len(batch), wall_ms):
            self._roll_if_due(header, base_offset, len(batch), wall_ms)
        if leader_epoch != segments.last_batch_epoch:
            # Do this before the write, because nothing may fail once the batch is in the log.
            self._begin_epoch(leader_epoch, base_offset)
        assign_offsets(batch, base_offset, leader_epoch)
        try:
            segments.active.open_file().append((batch,))
        except OSError:
            assign_offsets(batch, 0, NO_EPOCH)
            raise
        self._batch_written(header, base_offset, batch)
        return base_offset

    def append_replicated(
        self, batches: Buffer, wall_ms: int, *, may_have_gaps: bool = True
    ) -> int:
        """Append batches that were fetched from the leader, and return the new log end offset.

        A truncated batch at the end is ignored. All batches are checked before anything is written.
        Raises `CorruptRecordError` if a batch is corrupt or overlaps the log, `OffsetGapError` if
        offsets are skipped and `may_have_gaps` is false, and `BatchAroundStartError` if the log is
        empty and the batch starts before the log start offset. After an `OSError`, the log keeps
        only those of the batches that went into an earlier segment.
        """
        segments = self._segments
        if segments.pending.queue:
            segments.pending.finish()
        found = self._require_consecutive(batches, may_have_gaps=may_have_gaps)
        fitting: list[tuple[BatchHeader, memoryview]] = []
        fitting_bytes = 0
        for header, batch in found:
            if not segments.has_space(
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
        """Check the CRCs and offsets of record batches from the leader, and return a (header,
        bytes) pair for each batch.

        Raises the same exceptions as `append_replicated`.
        """
        log, view = self._log, memoryview(batches)
        end_offset = log.log_end_offset
        found = []
        for position, header in walk(view):
            batch = view[position : position + header.size_bytes]
            base_offset = header.base_offset
            if not has_valid_crc(batch):
                raise CorruptRecordError(
                    f"{self._name()}: the fetched batch has a wrong CRC at offset {base_offset}"
                )
            if base_offset != end_offset:
                reason = (
                    f"{self._name()}: expected offset {end_offset}, but the fetched batch starts "
                    f"at offset {base_offset}"
                )
                if base_offset < end_offset:
                    if log.log_start_offset == end_offset <= header.last_offset:
                        raise BatchAroundStartError(base_offset)
                    raise CorruptRecordError(reason)
                if not may_have_gaps:
                    raise OffsetGapError(reason)
            end_offset = header.next_offset
            found.append((with_max_timestamp(header), batch))
        return found

    def _name(self) -> str:
        return f"{self._log.topic}-{self._log.partition}"

    def _write(self, batches: list[tuple[BatchHeader, memoryview]]) -> None:
        if not batches:
            return
        segments = self._segments
        try:
            for header, _ in batches:
                if header.partition_leader_epoch != segments.last_batch_epoch:
                    # Do this first, because nothing may fail once the batches are in the log.
                    self._begin_epoch(header.partition_leader_epoch, header.base_offset)
            segments.active.open_file().append([batch for _, batch in batches])
        except OSError:
            # A follower must not report an epoch of which it has no batch. The next append
            # rewrites the checkpoint, and recovery ignores the entries beyond the log end.
            self._leader_epochs.truncate_from_end(self._log.log_end_offset)
            segments.last_batch_epoch = NO_EPOCH
            raise
        for header, batch in batches:
            self._batch_written(header, header.base_offset, batch)
            if not header.record_count:
                note_if_empty_marker(segments.active, segments.active.size - len(batch), header)
                segments.recent_positions.clear()  # Only the general read handles empty batches.

    def _batch_written(self, header: BatchHeader, base_offset: int, batch: memoryview) -> None:
        segments = self._segments
        segment, recent = segments.active, segments.recent_positions
        if len(recent) >= _RECENT_BATCHES:
            del recent[next(iter(recent))]
        recent[base_offset] = segment.size
        last_offset = base_offset + header.last_offset_delta
        # This is `segment.batch_appended`, without the extra call.
        segment.indexes.add(
            last_offset, header.max_timestamp, segment.size, segments.index_interval_bytes
        )
        segment.size += len(batch)
        self._log.log_end_offset = last_offset + 1
        self._snapshotter.batch_count += 1
        if header.producer_id < 0:
            return
        marker = read_marker(header, batch) if header.attributes & CONTROL_BIT else None
        completed = self._producers.update(header, base_offset, marker)
        if completed is not None and completed.aborted:
            index = segment.transaction_index
            with tolerating_shortage():  # The entry stays in memory until the next flush.
                index.append(self._producers.transactions.aborted_entry(completed))
            self._unflushed.add(index.path)

    def _begin_epoch(self, epoch: int, offset: int) -> None:
        """Record a new leader epoch in the checkpoint file before its first batch is written."""
        log, epochs = self._log, self._leader_epochs
        if self._unflushed.is_directory_new and log.recovery_point <= log.log_start_offset:
            # Records that survive a power failure are unusable without `partition.metadata`.
            self._unflushed.request_flush()
        self._segments.record_inventory()  # An empty log has nothing to lose, so it has none yet.
        if epoch >= 0:
            epochs.assign(epoch, offset)
            if epochs.latest_start == offset:
                # `assign_leader_epoch` added this epoch in memory, but did not write the
                # checkpoint.
                epochs.dirty = True
            self._unflushed.write_leader_epochs(epochs)
        self._segments.last_batch_epoch = epoch

    def _roll_if_due(self, header: BatchHeader, base_offset: int, size: int, wall_ms: int) -> None:
        segments = self._segments
        segments.wall_ms = wall_ms
        last_offset = base_offset + header.last_offset_delta
        if segments.is_roll_due(header, last_offset, size, wall_ms):
            self.roll(wall_ms, base_offset)
        if not segments.active.size:
            segments.set_roll_limits(header.max_timestamp)

    def roll(self, wall_ms: int, base_offset: int = -1) -> None:
        """Seal the active segment and start a new segment.

        The new segment starts at `base_offset` or at the log end offset, whichever is higher.

        The indexes of the sealed segment are written and a producer snapshot is started. If the
        active segment is empty and already starts at that offset, nothing happens.
        """
        segments, unflushed = self._segments, self._unflushed
        segments.wall_ms = wall_ms
        base_offset = max(base_offset, self._log.log_end_offset)
        if base_offset == segments.active.base_offset:
            return
        segments.pending.finish()
        sealed = segments.active
        unflushed.add(*write_indexes(sealed))
        if base_offset > self._log.log_end_offset:
            segments.gaps.add(self._log.log_end_offset)
        self._snapshotter.begin(base_offset)
        try:
            segments.add(base_offset)
        except OSError:
            self._snapshotter.withdraw()
            raise
        # A follower may have skipped offsets that the leader has compacted away. The log must not
        # end before its active segment, even if the batch that caused the roll is refused.
        self._log.log_end_offset = base_offset
        sealed.forget_indexes()
        unflushed.add(segments.active.files.path(LOG_SUFFIX))
        unflushed.request_flush()

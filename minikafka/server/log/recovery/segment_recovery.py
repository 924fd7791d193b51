"""Verifies the batches of one segment during recovery, and derives the log's state from them."""

import logging
from functools import partial

from minikafka.protocol.ids import NO_EPOCH
from minikafka.records.batch import BatchHeader
from minikafka.runtime.slices import Steps
from minikafka.server.log.formats.batches import NoBatchError, scan_batches
from minikafka.server.log.formats.markers import read_marker
from minikafka.server.log.formats.segment_files import LOG_SUFFIX
from minikafka.server.log.producers.snapshots import is_resumable
from minikafka.server.log.recovery.flushed_damage import FlushedDamage
from minikafka.server.log.recovery.loaded_log import LoadedLog, LoadOptions
from minikafka.server.log.recovery.resumption import restore_indexes, restore_transaction_index
from minikafka.server.log.segments.empty_markers import note_empty_markers
from minikafka.server.log.segments.segment import Segment
from minikafka.server.log.segments.segment_indexes import MAX_RELATIVE_OFFSET

_LOG = logging.getLogger("minikafka.log")

_LAST_OFFSET_LIMIT = 2**63
_STEP_BYTES = 16 << 10


class SegmentRecovery:
    """Verifies segments batch by batch, and rebuilds their indexes, epochs and producer state.

    The CRC does not cover the base offset or the leader epoch, so inconsistent values count as
    damage. This also detects an earlier leader's data that was truncated but reappeared because the
    power failed before the truncation was flushed. A batch is accepted only after the next batch is
    found to be consistent with it, because either of two conflicting batches could be the wrong
    one.

    A fault in flushed data is not a torn tail. It is left to `damage`.
    """

    def __init__(self, loaded: LoadedLog, options: LoadOptions) -> None:
        self._loaded = loaded
        # This is the newest leader epoch in the checkpoint, or -1 if there is none.
        self._known_epoch = loaded.leader_epochs.latest
        self._index_interval_bytes = options.settings.index_interval_bytes
        self._expects_gaps = loaded.gaps.are_expected(options.settings)
        self.damage = FlushedDamage(loaded, options)
        self._end_offset = 0
        self._epoch = NO_EPOCH

    def resume(self, segment: Segment, recovery_point: int) -> Steps[int]:
        """Restore the segment and the producer state to the newest snapshot that does not exceed
        `recovery_point`, and return its offset.

        Return the segment's base offset if the segment has to be recovered from its start.
        """
        offset = yield from self._resume(segment, recovery_point)
        if offset == segment.base_offset:
            yield from self.damage.save_aborts(segment)
        return offset

    def _resume(self, segment: Segment, recovery_point: int) -> Steps[int]:
        snapshots, producers = self._loaded.snapshots, self._loaded.producers
        base_offset = segment.base_offset
        if not is_resumable(segment) or snapshots.newest(recovery_point) <= base_offset:
            return base_offset
        offset = yield from snapshots.restore(producers, recovery_point)
        if offset is None or offset <= base_offset:
            return base_offset
        try:
            last = yield from restore_indexes(segment, offset, self._index_interval_bytes)
        except (NoBatchError, FileNotFoundError) as fault:
            path = segment.files.path(LOG_SUFFIX)
            _LOG.warning("%s: recovering the whole segment instead of its end: %s", path, fault)
            return base_offset
        epochs, epoch = self._loaded.leader_epochs, last.partition_leader_epoch
        if epochs.at(last.last_offset) == NO_EPOCH and 0 <= epoch <= epochs.latest:
            epochs.assign(epoch, last.base_offset)  # The checkpoint omits deleted records.
        if epoch != epochs.at(last.last_offset):
            return base_offset  # Either the batch or the leader epoch checkpoint is damaged.
        yield from restore_transaction_index(segment, offset, producers, self.damage.saved_aborts)
        self._epoch, self.damage.saved_aborts_offset = epoch, offset
        return offset

    def run(
        self, segment: Segment, end: int, next_base: int | None, following: BatchHeader | None
    ) -> Steps[tuple[int, str | None]]:
        """Recover the batches that follow the first `segment.size` bytes of a segment, which end at
        the offset `end`. Return the new end offset, and the reason to truncate there, if any.

        Afterwards, `segment.size` covers only the data to keep. `next_base` is the base offset of
        the next segment, if there is one, and `following` is that segment's first batch.
        """
        limit = _LAST_OFFSET_LIMIT if next_base is None else next_base
        accept = partial(self._accept_until_fault, segment, next_base=limit, following=following)
        end, fault = yield from accept(end)
        remaining = range(end, limit)
        return (yield from self.damage.mark_and_skip(segment, remaining, fault, next_base, accept))

    def _accept_until_fault(
        self, segment: Segment, end_offset: int, next_base: int, following: BatchHeader | None
    ) -> Steps[tuple[int, str | None]]:
        """Accept batches until one is torn, corrupt or out of order, or until the file ends.

        Return the offset after the last accepted batch, and what is wrong with the next one.
        """
        step_position = segment.size
        segment.verified.preexisting_bytes = segment.size  # Recovery verifies the rest.
        self._end_offset = end_offset
        previous: tuple[BatchHeader, memoryview] | None = None
        fault = None
        try:
            for position, header, batch in scan_batches(
                segment.open_file(),
                segment.files.path(LOG_SUFFIX),
                segment.open_file().size,
                segment.size,
            ):
                if position - step_position >= _STEP_BYTES:
                    step_position = position
                    self._loaded.producers.transactions.forget_all_but_recent()
                    yield
                if previous is not None:
                    if self._contradict(previous[0], header):
                        previous = None
                        raise NoBatchError(
                            position,
                            "two consecutive batches have conflicting offsets or leader epochs",
                        )
                    self._accept(segment, *previous)
                    previous = None
                self._require_in_order(segment, position, header, next_base)
                previous = header, batch
        except NoBatchError as found:
            fault = found.reason
        if previous is not None:
            if fault is None and following is not None and self._contradict(previous[0], following):
                return (
                    self._end_offset,
                    "the last batch conflicts with the first batch of the next segment",
                )
            if following is None:
                self._warn_of_unconfirmed_epoch(segment, previous[0])
            self._accept(segment, *previous)
        return self._end_offset, fault

    def _warn_of_unconfirmed_epoch(self, segment: Segment, last: BatchHeader) -> None:
        """Log a warning if the last batch starts a new leader epoch that is not in the epoch
        checkpoint.

        The checkpoint may be out of date after a power failure, so the batch is kept, as in Apache
        Kafka.
        """
        epoch = last.partition_leader_epoch
        if 0 <= self._known_epoch < epoch and self._epoch < epoch:
            _LOG.warning(
                "%s: keeping the last batch at offset %d, although its leader epoch %d is not in "
                "the checkpoint",
                segment.files.path(LOG_SUFFIX),
                last.base_offset,
                epoch,
            )

    def _contradict(self, header: BatchHeader, following: BatchHeader) -> bool:
        """Return whether a batch and the batch that follows it contradict each other.

        They do if the first batch skips offsets and the second batch starts below the end of the
        first. They also do if the first batch starts a new leader epoch and the second batch has a
        lower epoch.
        """
        leaves_gap = header.base_offset > self._end_offset
        begins_epoch = header.partition_leader_epoch > self._epoch
        return (leaves_gap and following.base_offset < header.next_offset) or (
            begins_epoch and following.partition_leader_epoch < header.partition_leader_epoch
        )

    def _require_in_order(
        self, segment: Segment, position: int, header: BatchHeader, next_base: int
    ) -> None:
        expected = self._end_offset
        offset = header.base_offset
        last_offset = offset + header.last_offset_delta
        if (
            offset < expected
            or (offset > expected and not self._expects_gaps)
            or last_offset - segment.base_offset > MAX_RELATIVE_OFFSET
            or last_offset >= next_base
        ):
            raise NoBatchError(position, f"expected offset {expected} but found {offset}")
        epoch = header.partition_leader_epoch
        if epoch < self._epoch:
            raise NoBatchError(
                position, f"leader epoch {epoch} follows the newer epoch {self._epoch}"
            )

    def _accept(self, segment: Segment, header: BatchHeader, batch: memoryview) -> None:
        self._loaded.replayed_count += 1
        self._end_offset = header.next_offset
        self._epoch = header.partition_leader_epoch
        epochs, producers = self._loaded.leader_epochs, self._loaded.producers
        if self._epoch > epochs.latest:
            epochs.assign(self._epoch, header.base_offset)
        if not header.record_count:
            note_empty_markers(segment, [(segment.size, header)])
        segment.batch_appended(
            self._end_offset - 1, header.max_timestamp, len(batch), self._index_interval_bytes
        )
        if header.producer_id < 0:
            return
        completed = producers.update(header, header.base_offset, read_marker(header, batch))
        if completed is not None and completed.aborted:
            segment.transaction_index.append(producers.transactions.aborted_entry(completed))

"""Recovers a log after a crash by truncating its damaged tail and rebuilding derived state.

Recovery starts in the segment that contains the recovery point: at the newest producer snapshot
that does not exceed that point (see `resumption`), or else at the start of the segment. Earlier
data was flushed, and is verified on first use.

From there on, recovery checks each batch's CRC, and rebuilds the indexes, the producer state and
the leader epochs. It truncates the log at the first torn or corrupt batch and deletes all later
segments. The removed data is saved next to the log (see `cut_files`).
"""

import logging
from typing import NamedTuple

from minikafka.records.batch import BatchHeader
from minikafka.runtime.slices import Steps
from minikafka.server.log.errors import CorruptLogError, is_shortage
from minikafka.server.log.formats.batches import NoBatchError, scan_batches
from minikafka.server.log.formats.markers import read_marker
from minikafka.server.log.formats.segment_files import LOG_SUFFIX
from minikafka.server.log.formats.transaction_index import AbortedEntries
from minikafka.server.log.leader_epochs import NO_EPOCH, LeaderEpochs
from minikafka.server.log.producers.replay import rebuild_producers
from minikafka.server.log.producers.snapshots import ProducerSnapshots, is_resumable
from minikafka.server.log.producers.state import ProducerStates
from minikafka.server.log.recovery.cut_files import CutBytes, CutFiles, examine_cut
from minikafka.server.log.recovery.resumption import restore_indexes, restore_transaction_index
from minikafka.server.log.segments.empty_markers import note_if_empty_marker
from minikafka.server.log.segments.indexing import write_indexes
from minikafka.server.log.segments.log_segments import index_of_segment
from minikafka.server.log.segments.segment import Segment
from minikafka.server.log.segments.segment_indexes import MAX_RELATIVE_OFFSET, SegmentIndexes
from minikafka.server.settings.topic import TopicSettings

_LOG = logging.getLogger("minikafka.log")

_LAST_OFFSET_LIMIT = 2**63
_STEP_BYTES = 16 << 10


class LoadOptions(NamedTuple):
    """What is known about a log before it is loaded. See `PartitionLog.open_in_steps`.

    `may_have_gaps` is true for compacted logs, in which offsets may be missing.
    """

    clean: bool
    recovery_point: int
    log_start_offset: int
    settings: TopicSettings
    producer_expiration_ms: int
    wall_ms: int
    may_have_gaps: bool
    keep_below: int


class LoadedLog:
    """The segments and derived state that `log_loader.load` has read or rebuilt for a log.

    `replayed_count` is the number of batches that it had to read. `written_paths` lists the files
    that it has changed without flushing them.
    """

    def __init__(
        self,
        segments: list[Segment],
        leader_epochs: LeaderEpochs,
        producers: ProducerStates,
        snapshots: ProducerSnapshots,
        log_end_offset: int,
    ) -> None:
        self.segments = segments
        self.leader_epochs = leader_epochs
        self.producers = producers
        self.snapshots = snapshots
        self.log_end_offset = log_end_offset
        self.replayed_count = 0
        self.written_paths: list[str] = []


def recover(loaded: LoadedLog, options: LoadOptions, cut_files: CutFiles) -> Steps[None]:
    """Recover a log after a crash: verify the batches that may not have been flushed, and truncate
    the log at the first damage.

    Raises `CorruptLogError` instead of truncating below the offset `keep_below`, unless the only
    damage is an incomplete batch at the end of the last segment.
    """
    segments, snapshots = loaded.segments, loaded.snapshots
    first = index_of_segment(segments, options.recovery_point)
    recovery = SegmentRecovery(loaded, options)
    end = yield from recovery.resume(segments[first], options.recovery_point, options.wall_ms)
    # Later snapshots may describe batches that are about to be truncated.
    snapshots.delete_above(end)
    loaded.leader_epochs.truncate_from_end(end)
    if end == segments[first].base_offset:
        _reset(segments[first])
        loaded.replayed_count += yield from rebuild_producers(
            segments,
            loaded.producers,
            snapshots,
            log_start_offset=options.log_start_offset,
            end_offset=end,
            wall_ms=options.wall_ms,
        )
    for at in range(first, len(segments)):
        segment = segments[at]
        if at > first:
            if segment.base_offset != end and not options.may_have_gaps:
                reason = (
                    f"the log ends at offset {end}, but the next segment starts at "
                    f"{segment.base_offset}"
                )
                if end < options.keep_below:
                    raise CorruptLogError(segment.files.path(LOG_SUFFIX), 0, reason)
                yield from _drop_from(cut_files, segments, at, reason)
                break
            yield from _seal(loaded, segments[at - 1], segment.base_offset)
            _reset(segment)
        next_base, following = _LAST_OFFSET_LIMIT, None
        if at + 1 < len(segments):
            next_base, following = segments[at + 1].base_offset, _first_batch(segments[at + 1])
        end = max(end, segment.base_offset)
        end, fault = yield from recovery.run(segment, end, next_base, following)
        if segment.transaction_index.exists:
            loaded.written_paths.append(segment.transaction_index.path)
        if fault is not None:
            cut = yield from examine_cut(segment.open_file(), segment.size, segment.base_offset)
            # A file that only ends early may have been copied while it was being written.
            if end < options.keep_below and not (cut.is_torn and segment is segments[-1]):
                raise CorruptLogError(segment.files.path(LOG_SUFFIX), segment.size, fault)
            yield from _drop_from(
                cut_files, segments, at + 1, "the log was truncated before this segment"
            )
            yield from _cut_segment(cut_files, segment, end, fault, cut)
            break
    loaded.log_end_offset = end


def _reset(segment: Segment) -> None:
    """Prepare a segment for being recovered from its start."""
    segment.indexes = SegmentIndexes(segment.base_offset)
    segment.transaction_index.replace(AbortedEntries())
    segment.transaction_index.truncate_file()
    segment.size = 0


def _seal(loaded: LoadedLog, segment: Segment, next_base: int) -> Steps[None]:
    """Write the files that a roll writes, because the next recovery may start after `segment`."""
    loaded.written_paths += [*write_indexes(segment), loaded.snapshots.path(next_base)]
    segment.forget_indexes()
    yield from loaded.snapshots.write(next_base, loaded.producers)


def _first_batch(segment: Segment) -> BatchHeader | None:
    """Return the header of the segment's first batch, or None if that batch is invalid."""
    try:
        path = segment.files.path(LOG_SUFFIX)
        for _, header, _ in scan_batches(segment.open_file(), path, segment.size):
            return header if header.base_offset >= segment.base_offset else None
    except NoBatchError:
        return None  # The segment is truncated when recovery reaches it.
    return None


def _cut_segment(
    cut_files: CutFiles, segment: Segment, end_offset: int, fault: str, cut: CutBytes
) -> Steps[None]:
    """Truncate the `.log` file after its last valid batch, and save the removed bytes.

    If the disk is full, the bytes are not saved, so that the log can still be opened.
    """
    file, kept = segment.open_file(), "only zeros"
    if cut.end > segment.size:
        try:
            path = yield from cut_files.keep_bytes(file, segment.size, cut.end, end_offset)
            kept = f"{cut}, kept in {path}"
        except OSError as error:
            if not is_shortage(error):
                raise
            kept = f"{cut}, not kept: {error.strerror}"
    _LOG.warning(
        "%s: truncated at offset %d, removing %d bytes from position %d: %s; the removed data "
        "contains %s",
        segment.files.path(LOG_SUFFIX),
        end_offset,
        file.size - segment.size,
        segment.size,
        fault,
        kept,
    )
    segment.truncate_file()


def _drop_from(cut_files: CutFiles, segments: list[Segment], at: int, reason: str) -> Steps[None]:
    """Remove `segments[at:]` from the log, and keep their data in `.cut` files for inspection.

    The last segment is removed first, so that a crash cannot leave a gap in the log. The removal is
    flushed before the preceding segment is truncated or appended to.
    """
    dropped = segments[at:]
    for segment in reversed(dropped):
        path, kept = segment.files.path(LOG_SUFFIX), "nothing"
        cut = yield from examine_cut(segment.open_file(), 0, segment.base_offset)
        segment.close()
        if cut.end:
            kept = f"{cut}, kept in {cut_files.keep_file(path, segment.base_offset)}"
        _LOG.warning("%s: deleted because %s; the segment contained %s", path, reason, kept)
        segment.files.remove()
    del segments[at:]
    if dropped:
        cut_files.flush()


class SegmentRecovery:
    """Verifies segments batch by batch, and rebuilds their indexes, epochs and producer state.

    The CRC does not cover the base offset or the leader epoch, so inconsistent values count as
    damage. This also detects an earlier leader's data that was truncated but reappeared because the
    power failed before the truncation was flushed. A batch is accepted only after the next batch is
    found to be consistent with it, because either of two conflicting batches could be the wrong
    one.
    """

    def __init__(self, loaded: LoadedLog, options: LoadOptions) -> None:
        self._loaded = loaded
        # This is the newest leader epoch in the checkpoint, or -1 if there is none.
        self._known_epoch = loaded.leader_epochs.latest
        self._index_interval_bytes = options.settings.index_interval_bytes
        self._may_have_gaps = options.may_have_gaps
        self._end_offset = 0
        self._epoch = NO_EPOCH

    def resume(self, segment: Segment, recovery_point: int, wall_ms: int) -> Steps[int]:
        """Restore the segment and the producer state to the newest snapshot that does not exceed
        `recovery_point`, and return its offset.

        Return the segment's base offset if the segment has to be recovered from its start.
        """
        snapshots, producers = self._loaded.snapshots, self._loaded.producers
        base_offset = segment.base_offset
        if not is_resumable(segment) or snapshots.newest(recovery_point) <= base_offset:
            return base_offset
        offset = yield from snapshots.restore(producers, recovery_point, wall_ms)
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
        yield from restore_transaction_index(segment, offset, producers)
        self._epoch = epoch
        return offset

    def run(
        self, segment: Segment, end_offset: int, next_base: int, following: BatchHeader | None
    ) -> Steps[tuple[int, str | None]]:
        """Recover the batches that follow the first `segment.size` bytes of a segment. Return its
        end offset and a description of the damage, if any.

        Afterwards, `segment.size` covers only the valid batches. `next_base` is the base offset of
        the next segment, and `following` is that segment's first batch.
        """
        segment.verified.preexisting_bytes = step_position = (
            segment.size
        )  # Recovery verifies the rest.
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
            or (offset > expected and not self._may_have_gaps)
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
            note_if_empty_marker(segment, segment.size, header)
        segment.batch_appended(
            self._end_offset - 1, header.max_timestamp, len(batch), self._index_interval_bytes
        )
        if header.producer_id < 0:
            return
        completed = producers.update(header, header.base_offset, read_marker(header, batch))
        if completed is not None and completed.aborted:
            segment.transaction_index.append(producers.transactions.aborted_entry(completed))

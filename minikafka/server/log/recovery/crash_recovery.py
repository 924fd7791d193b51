"""Recovers a log after a crash by truncating its damaged tail and rebuilding derived state.

Recovery starts in the segment that contains the recovery point: at the newest producer snapshot
that does not exceed that point (see `resumption`), or else at the start of the segment. Earlier
data was flushed, and is verified on first use.

From there on, recovery checks each batch's CRC, and rebuilds the indexes, the producer state and
the leader epochs. It truncates the log at the first torn or corrupt batch and deletes all later
segments. The removed data is saved next to the log (see `cut_files`). Damage below the recovery
point is not a torn write, so recovery leaves it in place and continues after it (see
`flushed_damage`).

Recovery does not continue after a torn tail, because an ordinary power failure would then leave
gaps, where a follower should fetch the rest again.
"""

import logging
from contextlib import closing

from minikafka.records.batch import BatchHeader
from minikafka.runtime.slices import Steps
from minikafka.server.log.errors import CorruptLogError, is_shortage
from minikafka.server.log.formats.batches import NoBatchError, scan_batches
from minikafka.server.log.formats.segment_files import LOG_SUFFIX
from minikafka.server.log.formats.transaction_index import AbortedEntries
from minikafka.server.log.producers.replay import rebuild_producers
from minikafka.server.log.recovery.cut_files import CutBytes, CutFiles, examine_cut
from minikafka.server.log.recovery.loaded_log import LoadedLog, LoadOptions
from minikafka.server.log.recovery.losses.restore_hazards import seek
from minikafka.server.log.recovery.segment_recovery import SegmentRecovery
from minikafka.server.log.segments.indexing import write_indexes
from minikafka.server.log.segments.log_segments import index_of_segment
from minikafka.server.log.segments.segment import Segment

_LOG = logging.getLogger("minikafka.log")


def recover(loaded: LoadedLog, options: LoadOptions, cut_files: CutFiles) -> Steps[None]:
    """Recover a log after a crash: verify the batches that may not have been flushed, and truncate
    the log at the first damage.

    Raises `CorruptLogError` instead of truncating below the offset `keep_below`, unless the only
    damage is an incomplete batch at the end of the last segment.
    """
    segments = loaded.segments
    first = index_of_segment(segments, options.recovery_point)
    recovery = SegmentRecovery(loaded, options)
    end = yield from _start_in(segments[first], loaded, options, recovery)
    for at in range(first, len(segments)):
        segment = segments[at]
        if at > first:
            if _is_cut_off(segment, end, loaded, options):
                reason = (
                    f"the log ends at offset {end}, but the next segment starts at "
                    f"{segment.base_offset}"
                )
                if end < options.keep_below:
                    raise CorruptLogError(segment.files.path(LOG_SUFFIX), 0, reason)
                yield from _drop_from(cut_files, segments, at, reason)
                break
            yield from seal(loaded, segments[at - 1], segment.base_offset)
            yield from recovery.damage.save_aborts(segment)
            _reset(segment)
        next_base, following = None, None
        if at + 1 < len(segments):
            next_base, following = segments[at + 1].base_offset, _first_batch(segments[at + 1])
        end = max(end, segment.base_offset)
        end, fault = yield from recovery.run(segment, end, next_base, following)
        if segment.transaction_index.exists:
            loaded.written_paths.append(segment.transaction_index.path)
        if fault is not None:
            cut = yield from examine_cut(segment.open_file(), segment.size, segment.base_offset)
            # A file that only ends early may have been copied while it was being written.
            ends_early = cut.is_torn and cut.end > segment.size and segment is segments[-1]
            if end < options.keep_below and not ends_early:
                raise CorruptLogError(segment.files.path(LOG_SUFFIX), segment.size, fault)
            yield from _drop_from(
                cut_files, segments, at + 1, "the log was truncated before this segment"
            )
            yield from _cut_segment(cut_files, segment, end, fault, cut)
            loaded.written_paths.append(segment.files.path(LOG_SUFFIX))
            break
    loaded.log_end_offset = end
    loaded.has_lost_end = loaded.gaps.is_loss(end, options.flushed_end)
    if recovery.damage.has_lost_tail or loaded.has_lost_end:
        yield from seal(loaded, segments[-1], end)
    if recovery.damage.has_lost_tail:
        loaded.continue_at(end, options.wall_ms)


def finish_roll(sealed: Segment, end_offset: int, cut_files: CutFiles) -> Steps[None]:
    """Remove what follows the intact batch with which a sealed segment reaches `end_offset`.

    If the recovery point is exactly the end of a segment, recovery begins in the next one. However,
    the roll may not have been flushed, so the preallocated zeros or a truncated tail can be back.
    """
    start, _ = yield from seek(sealed, end_offset - 1)
    with closing(sealed):
        file = sealed.open_file()
        try:
            last = next(scan_batches(file, file.path, sealed.size, start), None)
        except NoBatchError:
            return  # This is damage, which a read or the background check reports.
        if last and last[1].next_offset == end_offset and start + len(last[2]) < sealed.size:
            sealed.size = start + len(last[2])
            cut = yield from examine_cut(file, sealed.size, sealed.base_offset)
            yield from _cut_segment(cut_files, sealed, end_offset, "the segment ends here", cut)


def _start_in(
    segment: Segment, loaded: LoadedLog, options: LoadOptions, recovery: SegmentRecovery
) -> Steps[int]:
    """Restore the log's state at the offset in `segment` where recovery starts, and return it."""
    end = yield from recovery.resume(segment, options.recovery_point)
    # Later snapshots may describe batches that are about to be truncated.
    loaded.snapshots.delete_above(end)
    loaded.leader_epochs.truncate_from_end(end)
    if end == segment.base_offset:
        _reset(segment)
        loaded.replayed_count += yield from rebuild_producers(
            loaded.segments,
            loaded.producers,
            loaded.snapshots,
            log_start_offset=options.log_start_offset,
            end_offset=end,
        )
    return end


def _is_cut_off(segment: Segment, end: int, loaded: LoadedLog, options: LoadOptions) -> bool:
    """Return whether a power failure has left a hole between the offset `end` and `segment`."""
    if loaded.gaps.are_recorded:
        return loaded.gaps.is_loss(end, segment.base_offset)
    return segment.base_offset != end and not loaded.gaps.are_expected(options.settings)


def _reset(segment: Segment) -> None:
    """Prepare a segment for being recovered from its start."""
    segment.use_indexes(segment.new_indexes())
    segment.transaction_index.replace(AbortedEntries())
    segment.transaction_index.truncate_file()
    segment.size = 0


def seal(loaded: LoadedLog, segment: Segment, next_base: int) -> Steps[None]:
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
            saving = cut_files.for_tail(cut).keep_bytes(file, segment.size, cut.end, end_offset)
            path = yield from saving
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
            kept = f"{cut}, kept in {cut_files.for_tail(cut).keep_file(path, segment.base_offset)}"
        _LOG.warning("%s: deleted because %s; the segment contained %s", path, reason, kept)
        segment.files.remove()
    del segments[at:]
    if dropped:
        cut_files.flush()

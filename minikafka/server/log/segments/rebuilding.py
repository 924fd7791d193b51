"""Rebuilds the indexes of a segment from its batches, after a read has found one to be wrong.

A rebuild belongs to its segment, not to the read. All reads that need it share it, and it keeps its
progress when they leave. Truncating, deleting or closing the segment cancels it. It builds new
indexes in temporary files, so that appends continue, and installs them in its last step.

A rebuild that meets a damaged batch keeps the old entries after it, because nothing else describes
those batches. It installs that result, and then raises `CorruptLogError` in one of the reads.
"""

import logging
from collections.abc import Callable
from contextlib import suppress

from minikafka.runtime.jobs import Job
from minikafka.runtime.slices import Steps
from minikafka.server.log.errors import CorruptLogError, tolerating_shortage
from minikafka.server.log.formats.indexes import OffsetIndex, TimeEntry, TimeIndex
from minikafka.server.log.formats.segment_files import INDEX_SUFFIX, TIME_INDEX_SUFFIX
from minikafka.server.log.segments.index_file import IndexFile
from minikafka.server.log.segments.segment import Segment
from minikafka.server.log.segments.segment_indexes import SegmentIndexes

_LOG = logging.getLogger("minikafka.log")

DEFAULT_INDEX_INTERVAL_BYTES = 4096

_REBUILT_SUFFIX = ".rebuilt.tmp"


def join_rebuild(segment: Segment, kind: str, start: Callable[[], Steps[None]]) -> Steps[None]:
    """Work on the rebuild of the file with the suffix `kind`, and `start` it if none is running.

    The caller must check the index again, because the rebuild may have failed or been cancelled.
    """
    if kind not in segment.rebuilds or segment.rebuilds[kind].has_ended:
        segment.rebuilds[kind] = Job(start())
    return segment.rebuilds[kind].join()


def rebuild_indexes(segment: Segment, reason: str) -> Steps[None]:
    """Log `reason` and rebuild the offset index and the time index, unless that has been done.

    The index files are not complete until the segment is rolled or the log is closed cleanly.
    """
    while not segment.indexes.is_rebuilt:
        yield from join_rebuild(segment, INDEX_SUFFIX, lambda: _index_batches(segment, reason))


def _index_batches(segment: Segment, reason: str) -> Steps[None]:
    _LOG.error("%s: rebuilding the index: %s", segment.files.path(INDEX_SUFFIX), reason)
    files = segment.files.with_suffix(_REBUILT_SUFFIX)
    new, end = segment.new_indexes(files=files), 0
    new.start_empty()
    try:
        while end < segment.size:
            yield
            block = yield from segment.read_block(end)
            for at, batch in block.headers:
                if new.can_hold(batch):
                    new.add(
                        batch.last_offset, batch.max_timestamp, at, DEFAULT_INDEX_INTERVAL_BYTES
                    )
            end = block.end
            if new.has_grown:
                new.limit_memory()
    except CorruptLogError:
        yield from _keep_later_entries(segment, new, end)
        _install(segment, new)
        raise
    else:
        _install(segment, new)
    finally:
        if segment.indexes is not new:
            new.release_memory()
            with suppress(OSError):  # The next start removes what is left.
                files.remove((INDEX_SUFFIX, TIME_INDEX_SUFFIX))


def _install(segment: Segment, new: SegmentIndexes) -> None:
    if len(new.loaded()[0]) > new.memory.step_entries:
        with tolerating_shortage():  # The entries then stay in memory.
            new.write()
    new.move_to(segment.files)
    new.is_rebuilt = True
    segment.use_indexes(new)


def _keep_later_entries(segment: Segment, new: SegmentIndexes, position: int) -> Steps[None]:
    """Copy the entries after the damage at `position`. A search checks each entry that it uses."""
    old, (offsets, times) = segment.indexes, new.loaded()
    old_times = old.times
    if old_times is None:  # A read by offset does not load the time index.
        old_times = IndexFile(TimeIndex, segment.files, old.memory)
        with suppress(FileNotFoundError):
            yield from old_times.load()
    counts, largest_ms = [0, 0], new.largest.timestamp
    old_offsets = old.offsets
    if old_offsets is None:
        old_offsets = IndexFile(OffsetIndex, segment.files, old.memory)
    while counts != [len(old_offsets), len(old_times)]:  # Appends continue during the pauses.
        counts = [
            (yield from _copy(old_offsets, offsets, counts[0], OffsetIndex.BY_POSITION, position)),
            (yield from _copy(old_times, times, counts[1], TimeIndex.BY_TIMESTAMP, largest_ms)),
        ]
    timestamp, relative = times.newest.entries.last()
    if timestamp > new.largest.timestamp:  # Retention must wait for the later batches.
        new.largest = TimeEntry(timestamp, segment.base_offset + relative)
    new.largest = max(new.largest, old.largest)


def _copy[EntriesT: (OffsetIndex, TimeIndex)](
    old: IndexFile[EntriesT], new: IndexFile[EntriesT], start: int, column: int, above: int
) -> Steps[int]:
    """Add the entries from the number `start` on whose `column` exceeds `above`. Return the number
    at which to continue.
    """
    while start < len(old):
        try:
            entries = yield from old.entries_from(start)
        except FileNotFoundError:
            start = max(start + 1, old.newest.start)
            continue
        start += len(entries)
        for entry in zip(*entries.columns(), strict=True):
            if entry[column] > above:
                new.newest.entries.add(*entry)
        if start < old.newest.start:
            with tolerating_shortage():
                new.write()
    return start

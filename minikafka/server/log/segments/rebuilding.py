"""Rebuilds the indexes of a segment from its batches, after a read has found one to be wrong.

A rebuild belongs to its segment, not to the read. All reads that need it share it, and it keeps its
progress when they leave. Truncating, deleting or closing the segment cancels it. It builds a new
index on the side, so that appends continue, and installs that index in its last step.

A rebuild that meets a damaged batch keeps the old entries after it, because nothing else describes
those batches. It installs that result, and then raises `CorruptLogError` in one of the reads.
"""

import logging
from bisect import bisect_right
from collections.abc import Callable
from contextlib import suppress

from minikafka.runtime.jobs import Job
from minikafka.runtime.slices import Steps
from minikafka.server.log.errors import CorruptLogError
from minikafka.server.log.formats.indexes import OffsetIndex, TimeEntry, TimeIndex
from minikafka.server.log.formats.segment_files import INDEX_SUFFIX, TIME_INDEX_SUFFIX
from minikafka.server.log.segments.segment import Segment
from minikafka.server.log.segments.segment_indexes import SegmentIndexes

_LOG = logging.getLogger("minikafka.log")

DEFAULT_INDEX_INTERVAL_BYTES = 4096


def join_rebuild(segment: Segment, kind: str, start: Callable[[], Steps[None]]) -> Steps[None]:
    """Work on the rebuild of the file with the suffix `kind`, and `start` it if none is running.

    The caller must check the index again, because the rebuild may have failed or been cancelled.
    """
    if kind not in segment.rebuilds or segment.rebuilds[kind].has_ended:
        segment.rebuilds[kind] = Job(start())
    return segment.rebuilds[kind].join()


def rebuild_indexes(segment: Segment, reason: str) -> Steps[None]:
    """Log `reason` and rebuild the offset index and the time index, unless that has been done.

    The index files are not written until the segment is rolled or the log is closed cleanly.
    """
    while not segment.indexes.is_rebuilt:
        yield from join_rebuild(segment, INDEX_SUFFIX, lambda: _index_batches(segment, reason))


def _index_batches(segment: Segment, reason: str) -> Steps[None]:
    _LOG.error("%s: rebuilding the index: %s", segment.files.path(INDEX_SUFFIX), reason)
    new, end = SegmentIndexes(segment.base_offset), 0
    new.offsets, new.times, new.is_rebuilt = OffsetIndex(), TimeIndex(), True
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
    except CorruptLogError:
        _keep_later_entries(segment, new, end)
        segment.use_indexes(new)
        raise
    segment.use_indexes(new)


def _keep_later_entries(segment: Segment, new: SegmentIndexes, position: int) -> None:
    """Copy the entries after the damage at `position`. A search checks each entry that it uses."""
    old, (offsets, times) = segment.indexes, new.loaded()
    if old.offsets is not None:
        at = bisect_right(old.offsets.positions, position)
        offsets.offsets += old.offsets.offsets[at:]
        offsets.positions += old.offsets.positions[at:]
    old_times = old.times
    if old_times is None:  # A read by offset does not load the time index.
        with suppress(FileNotFoundError):
            old_times = TimeIndex.decode(segment.files.read(TIME_INDEX_SUFFIX))
    if old_times is not None:
        at = bisect_right(old_times.timestamps, new.largest.timestamp)
        times.timestamps += old_times.timestamps[at:]
        times.offsets += old_times.offsets[at:]
        timestamp, relative = times.last()
        if timestamp > new.largest.timestamp:  # Retention must wait for the later batches.
            new.largest = TimeEntry(timestamp, segment.base_offset + relative)
    new.largest = max(new.largest, old.largest)

"""Loads, searches and writes the offset index and the time index of a segment.

These files have no checksums, so each entry that is used is compared with its batch. If they
disagree, or if a file is missing, the caller waits for `rebuilding`. A sealed segment may drop its
indexes during any pause, and a rebuild replaces them, so ask for them again after one.
"""

from collections.abc import Callable, Iterable
from contextlib import suppress

from minikafka.records.batch import HEADER_BYTES, NO_TIMESTAMP, BatchHeader
from minikafka.runtime.slices import Steps, run_to_completion
from minikafka.server.log.errors import CorruptLogError
from minikafka.server.log.formats.batches import (
    BatchLocation,
    NoBatchError,
    batch_holding,
    find_batch,
)
from minikafka.server.log.formats.indexes import OffsetIndex, TimeEntry, TimeIndex
from minikafka.server.log.formats.segment_files import LOG_SUFFIX
from minikafka.server.log.segments.index_file import IndexFile, Window
from minikafka.server.log.segments.rebuilding import rebuild_indexes
from minikafka.server.log.segments.segment import Segment
from minikafka.server.log.segments.segment_indexes import (
    MAX_RELATIVE_OFFSET,
    SegmentIndexes,
    TruncationPoint,
)
from minikafka.server.settings.kinds import LONG_MAX

_SEARCH_STEP_BYTES = 8192
_SEARCH_READ_BYTES = _SEARCH_STEP_BYTES + 4096
"""A search for a batch reads up to 4096 bytes beyond the last header that it examines."""


def load_offset_index(segment: Segment) -> Steps[IndexFile[OffsetIndex]]:
    while (indexes := segment.indexes).offsets is None:
        index = IndexFile(OffsetIndex, segment.files, indexes.memory)
        if (yield from _load(segment, index.load, "offset")) and indexes.offsets is None:
            indexes.offsets = index
    return indexes.offsets


def load_time_index(segment: Segment) -> Steps[IndexFile[TimeIndex]]:
    while (indexes := segment.indexes).times is None:
        index = IndexFile(TimeIndex, segment.files, indexes.memory)
        if (yield from _load(segment, index.load, "time")) and indexes.times is None:
            indexes.times = index
    return indexes.times


def _load(segment: Segment, load: Callable[[], Steps[None]], name: str) -> Steps[bool]:
    """Return whether an index was loaded. If its file is missing, rebuild the indexes instead."""
    indexes = segment.indexes
    try:
        if segment.size:
            yield from load()
    except FileNotFoundError:
        yield from _replace_missing(segment, indexes, name)
        return False
    return True


def _replace_missing(segment: Segment, indexes: SegmentIndexes, name: str) -> Steps[None]:
    indexes.is_rebuilt = False  # This has no effect if a rebuild has just replaced them.
    with suppress(CorruptLogError):  # The rebuilt indexes cover the batches before the damage.
        yield from rebuild_indexes(segment, f"the {name} index is missing")


def _replace_wrong(segment: Segment, indexes: SegmentIndexes, reason: str) -> Steps[None]:
    if not segment.damage:  # The file of a rebuilt index can be corrupted too.
        indexes.is_rebuilt = False
    return rebuild_indexes(segment, reason)


def _around[EntriesT: (OffsetIndex, TimeIndex)](
    segment: Segment,
    load: Callable[[Segment], Steps[IndexFile[EntriesT]]],
    name: str,
    *search: int,
) -> Steps[Window[EntriesT]]:
    """Return the result of `IndexFile.around` for the segment's current index."""
    while True:
        index = yield from load(segment)
        indexes = segment.indexes
        try:
            window = yield from index.around(*search)
        except FileNotFoundError:
            yield from _replace_missing(segment, indexes, name)
        else:
            if segment.indexes is indexes:
                return window


def entries_at_offset(segment: Segment, offset: int, before: int = 1) -> Steps[OffsetIndex]:
    """Return the offset index entries around `offset`, with `before` entries that precede it."""
    search = OffsetIndex.BY_OFFSET, offset - segment.base_offset, before
    return (yield from _around(segment, load_offset_index, "offset", *search)).entries


def entries_at_position(segment: Segment, position: int) -> Steps[OffsetIndex]:
    """Return the offset index entries around the byte `position`."""
    search = OffsetIndex.BY_POSITION, position
    return (yield from _around(segment, load_offset_index, "offset", *search)).entries


def load_indexes(segment: Segment) -> Steps[None]:
    """Load the segment's timestamps and the ends of its indexes, which an append needs."""
    yield from load_offset_index(segment)
    yield from load_timestamps(segment)
    yield from load_time_index(segment)


def load_timestamps(segment: Segment) -> Steps[None]:
    """Load the first and the largest timestamp, without keeping indexes that were not loaded.

    The largest timestamp of a damaged segment is an estimate, so that retention and appends
    can continue.
    """
    if segment.indexes.has_timestamps:
        return
    had_indexes, has_files = segment.indexes.offsets is not None, segment.indexes.is_written
    first, largest = NO_TIMESTAMP, TimeEntry(NO_TIMESTAMP, segment.base_offset)
    with suppress(CorruptLogError):
        first, largest = yield from _read_timestamps(segment)
    if segment.damage:
        estimate_ms = (yield from load_time_index(segment)).newest.entries.last()[0]
        if not has_files:  # A rebuilt index does not cover the batches after the damage.
            estimate_ms = segment.files.disk.stat(segment.files.path(LOG_SUFFIX)).modified_ms
        largest = largest._replace(timestamp=max(largest.timestamp, estimate_ms))
    if not segment.indexes.has_timestamps:  # An append or a rebuild may have been faster.
        segment.indexes.set_timestamps(first, largest)
    if not had_indexes:
        segment.forget_indexes()


def _read_timestamps(segment: Segment) -> Steps[tuple[int, TimeEntry]]:
    largest = yield from time_entry(segment, LONG_MAX)
    first = (yield from segment.header_at(0)).max_timestamp if segment.size else NO_TIMESTAMP
    # If the time index is empty, scan the headers. Kafka uses the file's age instead.
    position = 0
    if largest.timestamp >= 0:  # The last batches reveal a time index that has lost its end.
        position = yield from indexed_position(segment, segment.base_offset + MAX_RELATIVE_OFFSET)
    while position < segment.size and not segment.indexes.has_timestamps:
        yield
        block = yield from segment.read_block(position)
        largest, position = _largest_of(segment, largest, block.headers), block.end
    return first, largest


def write_indexes(segment: Segment, *, trim: bool = True) -> list[str]:
    """Write the segment's index files, and trim preallocated space from its `.log` file.

    Pass `trim=False` if the segment stays active. Return the paths that need a flush.
    """
    if trim:
        segment.trim()
    run_to_completion(load_indexes(segment))
    indexes = segment.indexes
    offsets, times = indexes.loaded()
    largest = indexes.largest
    times.newest.entries.add(largest.timestamp, largest.offset - segment.base_offset)
    written = [offsets.path, times.path, *segment.transaction_index.write(segment.size)]
    indexes.write()
    indexes.is_written = True
    return written


def find_offset(segment: Segment, offset: int) -> Steps[BatchLocation]:
    """Locate the first batch whose last offset is at least `offset`.

    Without such a batch, the result has the size 0 and lies at the end of the segment. Raises
    `CorruptLogError` if the `.log` file is corrupt.
    """
    return _with_right_index(_search, segment, offset)


def _with_right_index[ResultT](
    search: Callable[[Segment, int], Steps[ResultT]], segment: Segment, offset: int
) -> Steps[ResultT]:
    """Run `search`. At a mismatch, blame the `.log` file only if a rebuilt index has one too."""
    indexes = segment.indexes
    try:
        return (yield from search(segment, offset))
    except NoBatchError as fault:
        reason = str(fault)
    yield from _replace_wrong(segment, indexes, reason)
    try:
        return (yield from search(segment, offset))
    except NoBatchError as fault:
        raise segment.mark_damaged(fault) from fault


def _search(segment: Segment, offset: int) -> Steps[BatchLocation]:
    """Locate a batch with the current offset index. Raises `NoBatchError` at a mismatch."""
    index, base_offset = (yield from entries_at_offset(segment, offset)), segment.base_offset
    likely = index.batch_reaching(offset - base_offset)
    if likely is not None:  # This shortcut needs one small read instead of two.
        yield from segment.warm(likely[1], HEADER_BYTES)
        found = batch_holding(segment.open_file(), offset, likely[1], base_offset + likely[0])
        if found is not None:
            return found
    relative, position = index.lookup(offset - base_offset)
    expected, step_count = base_offset + relative if relative >= 0 else -1, 0
    while True:
        yield from segment.warm(position, _SEARCH_READ_BYTES)
        stop = min(position + _SEARCH_STEP_BYTES, segment.size)
        found = find_batch(segment.open_file(), offset, position, segment.size, expected, stop)
        if found.size or found.position >= segment.size:
            return found
        position, expected, step_count = found.position, -1, step_count + 1
        if step_count > 2:  # Only an unusually sparse index leaves this much to search.
            yield


def indexed_position(segment: Segment, offset: int) -> Steps[int]:
    """Return the position of the last index entry up to `offset`, or 0 if there is none.

    The entry is compared with its batch. Raises `CorruptLogError` if the `.log` file is corrupt.
    """
    return _with_right_index(_confirm_entry, segment, offset)


def _confirm_entry(segment: Segment, offset: int) -> Steps[int]:
    index = yield from entries_at_offset(segment, offset)
    relative, position = index.lookup(offset - segment.base_offset)
    if relative >= 0:
        yield from segment.warm(position, _SEARCH_READ_BYTES)
        last = segment.base_offset + relative
        find_batch(segment.open_file(), last, position, segment.size, last, position + 1)
    return position


def time_entry(segment: Segment, limit_ms: int) -> Steps[TimeEntry]:
    """Return the last time index entry up to `limit_ms`, after comparing it with its batch."""
    return _confirmed_time_entry(_look_up_time, segment, limit_ms)


def _confirmed_time_entry(
    look_up: Callable[[Segment, int], Steps[tuple[int, int]]], segment: Segment, key: int
) -> Steps[TimeEntry]:
    indexes = segment.indexes
    timestamp, relative = yield from look_up(segment, key)
    if (timestamp, relative) != (NO_TIMESTAMP, 0):
        offset = segment.base_offset + relative
        batch = yield from find_offset(segment, offset)
        header = None
        if batch.size and batch.base_offset <= offset:
            header = yield from segment.header_at(batch.position)
        if header is None or header.max_timestamp != timestamp:
            reason = f"no batch has timestamp {timestamp} at offset {offset}"
            yield from _replace_wrong(segment, indexes, reason)
            timestamp, relative = yield from look_up(segment, key)
    return TimeEntry(timestamp, segment.base_offset + relative)


def _look_up_time(segment: Segment, limit_ms: int) -> Steps[tuple[int, int]]:
    window = yield from _around(segment, load_time_index, "time", TimeIndex.BY_TIMESTAMP, limit_ms)
    return window.entries.lookup(limit_ms)


def _last_time_below(segment: Segment, relative: int) -> Steps[tuple[int, int]]:
    window = yield from _around(segment, load_time_index, "time", TimeIndex.BY_OFFSET, relative)
    return window.entries.last_below(relative)


def truncation_point(segment: Segment, offset: int, position: int) -> Steps[TruncationPoint]:
    """Prepare the removal of the batches from `offset` on, which begin at the byte `position`."""
    relative, indexes = offset - segment.base_offset, None
    # This entry may become the largest timestamp. Damage at its batch must not prevent truncation.
    with suppress(CorruptLogError):
        yield from _confirmed_time_entry(_last_time_below, segment, relative)
    while indexes is not segment.indexes:  # Each search may cause a rebuild.
        indexes = segment.indexes
        start = yield from indexed_position(segment, offset - 1)
        offsets = yield from _around(
            segment, load_offset_index, "offset", OffsetIndex.BY_OFFSET, relative
        )
        times = yield from _around(segment, load_time_index, "time", TimeIndex.BY_OFFSET, relative)
    timestamp, relative_offset = times.entries.last_below(relative)
    indexed = TimeEntry(timestamp, segment.base_offset + relative_offset)
    # The time index is brought up to date whenever the offset index gets an entry.
    headers = segment.headers(start, position)
    return TruncationPoint(offset, position, _largest_of(segment, indexed, headers), offsets, times)


def _largest_of(
    segment: Segment, largest: TimeEntry, headers: Iterable[tuple[int, BatchHeader]]
) -> TimeEntry:
    for _, header in headers:
        if header.max_timestamp > largest.timestamp and segment.indexes.can_hold(header):
            largest = TimeEntry(header.max_timestamp, header.last_offset)
    return largest

"""A log segment, which consists of a `.log` file and its indexes.

Only the last segment of a log, the active segment, is written to. It keeps its indexes in memory. A
sealed segment loads its indexes on demand and may drop them again to save memory.

The methods that return `Steps` pause for cold data and during long scans. The segment may grow
during a pause. If it is truncated, deleted or closed, the caller must abandon the steps, as
`LogReader.consistently` does.
"""

import logging
from bisect import bisect_right
from collections.abc import Iterable, Iterator

from minikafka.records.batch import HEADER_BYTES, NO_TIMESTAMP, BatchHeader
from minikafka.runtime.disk import DataFile, Disk
from minikafka.runtime.shared_steps import SharedSteps
from minikafka.runtime.slices import Steps, run_to_completion
from minikafka.server.log.errors import CorruptLogError, repair_hint, tolerating_shortage
from minikafka.server.log.formats.batches import (
    NoBatchError,
    batch_holding,
    find_batch,
    walk_headers,
)
from minikafka.server.log.formats.blocks import BLOCK_BYTES, Block, decode_block
from minikafka.server.log.formats.indexes import OffsetIndex, TimeEntry, TimeIndex
from minikafka.server.log.formats.segment_files import (
    INDEX_SUFFIX,
    LOG_SUFFIX,
    TIME_INDEX_SUFFIX,
    SegmentFiles,
)
from minikafka.server.log.formats.transaction_index import TransactionIndex

_LOG = logging.getLogger("minikafka.log")

MAX_RELATIVE_OFFSET = 2**31 - 1
ROLL_TIME_UNKNOWN = -(2**63) - 1
"""A value for `Segment.roll_at` that is below any timestamp.

It causes the next append to compute the real time at which the segment must roll.
"""

DEFAULT_INDEX_INTERVAL_BYTES = 4096
NO_TIME_ENTRY = TimeEntry(NO_TIMESTAMP, -1)
_SEARCH_STEP_BYTES = 8192
_SEARCH_READ_BYTES = _SEARCH_STEP_BYTES + 4096
"""A search for a batch reads up to 4096 bytes beyond the last header that it examines."""


class Segment:
    """A log segment with its indexes, timestamps and limits for rolling.

    `largest` holds the largest timestamp and the last offset of the batch that contains it, or (-1,
    -1). `first_timestamp` is the timestamp of the first batch, from which `segment.ms` is measured.
    Both are valid only after `load_timestamps()`.

    A batch beyond `roll_at` (ms) or `last_offset_limit` needs a new segment. `LogSegments` computes
    `roll_at` and `index_entries_max` from the topic's settings.

    `written_ms` is normally -1. In a test cluster whose clock was advanced beyond its clients'
    clocks, it is the time of the last append, and the segment's age is measured from no earlier
    than that.
    """

    __slots__ = (
        "_file",
        "_index",
        "_rebuild",
        "_time_index",
        "base_offset",
        "bytes_since_index_entry",
        "crc_verified_position",
        "created_ms",
        "empty_markers",
        "files",
        "first_timestamp",
        "has_timestamps",
        "index_entries_max",
        "indexes_written",
        "is_corruption_logged",
        "largest",
        "last_offset_limit",
        "last_read_position",
        "preexisting_bytes",
        "roll_at",
        "size",
        "transaction_index",
        "verified",
        "written_ms",
    )

    def __init__(
        self,
        disk: Disk,
        directory: str,
        base_offset: int,
        size: int,
        created_ms: int,
        *,
        has_transaction_index: bool = False,
        file_suffix: str = "",
    ) -> None:
        self.files = SegmentFiles(disk, directory, base_offset, file_suffix)
        self._file: DataFile | None = None
        self._index: OffsetIndex | None = None
        self._time_index: TimeIndex | None = None
        self._rebuild: SharedSteps | None = None
        self.transaction_index = TransactionIndex(self.files, exists=has_transaction_index)
        self.base_offset = base_offset
        self.size = size
        self.created_ms = created_ms
        self.bytes_since_index_entry = 0
        self.largest = NO_TIME_ENTRY
        self.first_timestamp = self.written_ms = NO_TIMESTAMP
        self.has_timestamps = size == 0
        # `preexisting_bytes` is the segment's size when the log was opened. `integrity` has
        # verified the byte ranges whose starts and ends alternate in `verified`.
        self.preexisting_bytes = size
        self.verified: tuple[int, ...] = ()
        # These are the positions of the empty markers among the verified and appended batches.
        self.empty_markers: tuple[int, ...] = ()
        self.last_read_position = self.crc_verified_position = -1
        self.is_corruption_logged = False
        self.indexes_written = False
        self.roll_at = ROLL_TIME_UNKNOWN
        self.last_offset_limit = base_offset + MAX_RELATIVE_OFFSET
        self.index_entries_max = MAX_RELATIVE_OFFSET

    @classmethod
    def create(
        cls,
        disk: Disk,
        directory: str,
        base_offset: int,
        wall_ms: int,
        reserved_bytes: int = 0,
        file_suffix: str = "",
    ) -> "Segment":
        """Create an empty segment and its `.log` file.

        The index files are written when the segment is rolled or closed. Until then, the `.log`
        file is preallocated to `reserved_bytes` (see the `preallocate` setting).
        """
        segment = cls(disk, directory, base_offset, 0, wall_ms, file_suffix=file_suffix)
        segment.create_file(reserved_bytes)
        return segment

    def create_file(self, reserved_bytes: int) -> None:
        """Create the empty `.log` file, and preallocate it if the disk has the space."""
        self._file = self.files.disk.open(self.files.path(LOG_SUFFIX))
        self._file.truncate(0)
        with tolerating_shortage():
            self._file.reserve(reserved_bytes)

    @property
    def file(self) -> DataFile:
        """The segment's `.log` file, which is opened on first use."""
        file = self._file
        if file is None:
            file = self._file = self.files.disk.open(self.files.path(LOG_SUFFIX), create=False)
        return file

    # -- indexes ----------------------------------------------------------------------------------

    @property
    def index(self) -> OffsetIndex:
        """The segment's offset index. It is loaded on first use, and rebuilt if its file is
        missing.
        """
        return run_to_completion(_load_index(self)) if self._index is None else self._index

    @property
    def time_index(self) -> TimeIndex:
        """The segment's time index. It is loaded on first use, and rebuilt if its file is
        missing.
        """
        loaded = self._time_index
        return run_to_completion(_load_time_index(self)) if loaded is None else loaded

    def load_timestamps(self) -> None:
        """Load the segment's largest timestamp and the timestamp of its first batch, unless they
        are already in memory.
        """
        if not self.has_timestamps:
            run_to_completion(self.load_timestamps_in_steps())

    def load_timestamps_in_steps(self) -> Steps[None]:
        """Do the work of `load_timestamps`, without keeping indexes that were not loaded before."""
        if not self.has_timestamps:
            had_indexes = self._index is not None
            yield from _read_timestamps(self)
            if not had_indexes:
                self.forget_indexes()

    def load_indexes(self) -> Steps[None]:
        """Load the segment's timestamps, its offset index and its time index into memory."""
        yield from _load_index(self)
        yield from self.load_timestamps_in_steps()
        yield from _load_time_index(self)

    def reset_indexes(self, first_timestamp: int = NO_TIMESTAMP) -> None:
        """Clear the segment's in-memory offset index, time index and timestamps, so that they can
        be rebuilt batch by batch.
        """
        self._index = OffsetIndex()
        self._time_index = TimeIndex()
        self.largest = NO_TIME_ENTRY
        self.first_timestamp = first_timestamp
        self.has_timestamps = True
        self.bytes_since_index_entry = 0
        self.indexes_written = False
        self._rebuild = None

    def use_indexes(self, index: OffsetIndex, time_index: TimeIndex) -> None:
        self._index, self._time_index = index, time_index

    def rebuild_indexes_in_steps(self, reason: str) -> Steps[None]:
        """Rebuild the segment's offset index and time index from its batch headers, unless that
        has been done already.

        `reason` is logged as an error. The index files are not written until the segment is rolled
        or the log is closed cleanly.
        """
        while self._rebuild is None or not self._rebuild.has_ended:
            if self._rebuild is None:
                _LOG.error("%s: rebuilding the index: %s", self.files.path(INDEX_SUFFIX), reason)
                self._rebuild = SharedSteps(_rebuild_indexes(self))
            yield from self._rebuild.join()

    def forget_indexes(self) -> None:
        """Free the memory of the segment's indexes, provided that their files are up to date."""
        self.transaction_index.forget()
        if self.indexes_written:
            self._index = self._time_index = None
            self.roll_at = ROLL_TIME_UNKNOWN  # This makes an append load them before it writes.
            if self._rebuild is not None and self._rebuild.has_ended:
                self._rebuild = None

    def write_indexes(self, *, trim: bool = True) -> list[str]:
        """Write the segment's index files, and trim preallocated space from its `.log` file.

        Pass `trim=False` if the segment stays active. Return the paths of the two indexes.
        """
        if trim and self._file is not None:
            self._file.trim()
        index, time_index = self.index, self.time_index
        self.load_timestamps()
        self.transaction_index.write_missing()
        timestamp, offset = self.largest
        time_index.add(timestamp, offset - self.base_offset)
        written = [self.files.path(INDEX_SUFFIX), self.files.path(TIME_INDEX_SUFFIX)]
        self.files.disk.replace(written[0], index.encode())
        self.files.disk.replace(written[1], time_index.encode())
        self.indexes_written = True
        return written

    # -- writing ----------------------------------------------------------------------------------

    def batch_appended(self, last_offset: int, timestamp: int, size: int, interval: int) -> None:
        """Update the segment's size, timestamps and indexes after a batch was appended to its
        `.log` file.

        As in Kafka, the largest timestamp is updated first. Then an index entry is added if more
        than `interval` bytes were appended since the previous entry.
        """
        if not self.size:
            self.first_timestamp = timestamp
            if self._index is None or self._time_index is None:
                # Allocate the indexes late, because thousands of logs may stay empty.
                self.reset_indexes(timestamp)
        index, time_index = self._index, self._time_index
        if index is None or time_index is None:
            index, time_index = self.index, self.time_index
        largest = self.largest
        if timestamp > largest.timestamp:
            largest = self.largest = TimeEntry(timestamp, last_offset)
        if self.bytes_since_index_entry > interval:
            self.bytes_since_index_entry = 0
            index.add(last_offset - self.base_offset, self.size)
            time_index.add(largest.timestamp, largest.offset - self.base_offset)
            if len(index.offsets) >= self.index_entries_max:
                self.last_offset_limit = last_offset
        self.size += size
        self.bytes_since_index_entry += size
        self.indexes_written = False

    def truncate(self, offset: int) -> int:
        """Remove the batches that end at or after `offset`, and return the new end offset.

        If `offset` is inside a batch, the new end offset is that batch's base offset. This only
        reads the files, and changes nothing if that fails. The caller truncates them afterwards.
        """
        run_to_completion(self.load_indexes())
        position, size, base_offset, _ = self.find(offset)
        largest = _largest_below(self, offset, position)
        self.transaction_index.hide_from(offset)
        self.index.truncate(offset - self.base_offset)
        self.time_index.truncate(offset - self.base_offset)
        self.size = position
        self.preexisting_bytes = min(self.preexisting_bytes, position)
        self.verified, self._rebuild = (), None
        self.empty_markers = tuple(at for at in self.empty_markers if at < position)
        self.bytes_since_index_entry = 0
        self.roll_at = ROLL_TIME_UNKNOWN
        self.last_offset_limit = self.base_offset + MAX_RELATIVE_OFFSET
        self.indexes_written = False
        self.largest = largest
        return min(offset, base_offset) if size else offset

    # -- reading ----------------------------------------------------------------------------------

    def find(self, offset: int) -> tuple[int, int, int, int]:
        """Locate the first batch whose last offset is at least `offset`.

        Return the batch's (position, size, base offset, last offset), or (segment size, 0, offset,
        offset) if there is no such batch. A wrong index is rebuilt. Raises `CorruptLogError` if the
        `.log` file itself is corrupt.
        """
        return run_to_completion(self.find_in_steps(offset))

    def find_in_steps(self, offset: int) -> Steps[tuple[int, int, int, int]]:
        """Do the work of `find`."""
        try:
            return (yield from _search(self, offset))
        except NoBatchError as fault:
            reason = str(fault)
        yield from self.rebuild_indexes_in_steps(reason)
        try:
            return (yield from _search(self, offset))
        except NoBatchError as fault:
            raise self.corrupt(fault) from fault

    def warm(self, position: int, size: int) -> Steps[None]:
        """Wait until a byte range of the `.log` file is in the page cache."""
        if self._file is None or not self._file.is_cached(position, size):
            yield self.files.prefetch(LOG_SUFFIX, position, size)

    def read_block(self, position: int, stop: int = -1) -> Steps[Block]:
        """Read the batch at `position` and some of the next that begin before the position `stop`.

        Raises `CorruptLogError` if the first batch is damaged.
        """
        stop = self.size if stop < 0 else stop
        size = min(stop - position + HEADER_BYTES, self.size - position, BLOCK_BYTES)
        yield from self.warm(position, size)
        try:
            return decode_block(self.file.pread(size, position), position, stop, self.size)
        except NoBatchError as fault:
            raise self.corrupt(fault) from fault

    def headers(self, position: int = 0, end: int = -1) -> Iterator[tuple[int, BatchHeader]]:
        """Yield (position, header) for each batch from `position` on.

        Raises `CorruptLogError` at a damaged batch.
        """
        try:
            yield from walk_headers(self.file, position, self.size if end < 0 else end)
        except NoBatchError as fault:
            raise self.corrupt(fault) from fault

    def corrupt(self, fault: NoBatchError) -> CorruptLogError:
        """Return a `CorruptLogError` that reports an invalid batch in this segment.

        The first such error of a segment is also logged, with repair instructions.
        """
        path = self.files.path(LOG_SUFFIX)
        if not self.is_corruption_logged:
            self.is_corruption_logged = True
            hint = repair_hint(path.rpartition("/")[0])
            _LOG.error("%s: corrupt at byte %d: %s; %s", path, fault.position, fault.reason, hint)
        return CorruptLogError(path, fault.position, fault.reason)

    # -- flushing and closing ---------------------------------------------------------------------

    def truncate_file(self) -> None:
        """Truncate the segment's `.log` file to `self.size`, which recovery or `truncate` has
        set to the end of the last valid batch.
        """
        self.file.truncate(self.size)

    async def flush(self) -> None:
        """Flush all files of a completely written segment."""
        await self.file.fsync()
        await self.files.disk.sync_paths(self.files.existing())

    def close(self) -> None:
        """Close the `.log` file. It is reopened on the next read."""
        if self._file is not None:
            self._file.close()
            self._file = None


def fits_in_index(segment: Segment, header: BatchHeader) -> bool:
    """Return whether the batch's offset fits into the segment's 32-bit relative index entries."""
    return 0 <= header.last_offset - segment.base_offset <= MAX_RELATIVE_OFFSET


def matches_time_entry(segment: Segment, entry: TimeEntry) -> Steps[bool]:
    """Return whether a time index entry matches the timestamp of the batch at its offset."""
    position, size, base_offset, _ = yield from segment.find_in_steps(entry.offset)
    if not size or base_offset > entry.offset:
        return False
    return (yield from header_at(segment, position)).max_timestamp == entry.timestamp


def header_at(segment: Segment, position: int) -> Steps[BatchHeader]:
    """Read the header of one batch. Raises `CorruptLogError` if it is invalid."""
    block = yield from segment.read_block(position, position + 1)
    return block.headers[0][1]


def _search(segment: Segment, offset: int) -> Steps[tuple[int, int, int, int]]:
    """Locate a batch with the current offset index. Raises `NoBatchError` at a mismatch."""
    index, base_offset = (yield from _load_index(segment)), segment.base_offset
    likely = index.batch_reaching(offset - base_offset)
    if likely is not None:  # This shortcut needs one small read instead of two.
        yield from segment.warm(likely[1], HEADER_BYTES)
        found = batch_holding(segment.file, offset, likely[1], base_offset + likely[0])
        if found is not None:
            return found
    relative, position = index.lookup(offset - base_offset)
    expected, step_count = base_offset + relative if relative >= 0 else -1, 0
    while True:
        yield from segment.warm(position, _SEARCH_READ_BYTES)
        stop = min(position + _SEARCH_STEP_BYTES, segment.size)
        found = find_batch(segment.file, offset, position, segment.size, expected, stop)
        if found[1] or found[0] >= segment.size:
            return found
        position, expected, step_count = found[0], -1, step_count + 1
        if step_count > 2:  # Only an unusually sparse index leaves this much to search.
            yield


def _load_index(segment: Segment) -> Steps[OffsetIndex]:
    while segment._index is None:
        data = yield from _read_index_file(segment, INDEX_SUFFIX, "offset")
        if data is not None and segment._index is None:
            segment._index = OffsetIndex.decode(data)
    return segment._index


def _load_time_index(segment: Segment) -> Steps[TimeIndex]:
    while segment._time_index is None:
        data = yield from _read_index_file(segment, TIME_INDEX_SUFFIX, "time")
        if data is not None and segment._time_index is None:
            segment._time_index = TimeIndex.decode(data)
    return segment._time_index


def _read_index_file(segment: Segment, kind: str, name: str) -> Steps[bytes | None]:
    """Return an index file's contents. If it is missing, rebuild the indexes and return None."""
    if not segment.size:
        return b""
    yield segment.files.prefetch(kind)
    try:
        return segment.files.read(kind)
    except FileNotFoundError:
        yield from segment.rebuild_indexes_in_steps(f"the {name} index is missing")
        return None


def _rebuild_indexes(segment: Segment) -> Steps[None]:
    """Build the indexes in a scratch segment, so that appends can still use the old ones."""
    built = Segment(segment.files.disk, "", segment.base_offset, 0, 0)
    built.reset_indexes()
    damage: CorruptLogError | None = None
    try:
        while built.size < segment.size:
            yield
            block = yield from segment.read_block(built.size)
            for position, header in block.headers:
                built.size = position
                if fits_in_index(segment, header):
                    extent = header.last_offset, header.max_timestamp, header.size_bytes
                    built.batch_appended(*extent, DEFAULT_INDEX_INTERVAL_BYTES)
            built.size = block.end
    except CorruptLogError as error:
        damage = error  # The batches before the damage stay readable.
        _keep_later_entries(segment, built)
    except OSError:
        segment._rebuild = None  # The next reader tries again.
        raise
    segment.use_indexes(built.index, built.time_index)
    segment.largest, segment.first_timestamp = built.largest, built.first_timestamp
    segment.bytes_since_index_entry = built.bytes_since_index_entry
    segment.has_timestamps, segment.indexes_written = True, False
    if damage is not None:
        raise damage


def _keep_later_entries(segment: Segment, built: Segment) -> None:
    """Copy the index entries after the damage at which a rebuild has stopped, because they
    are the only way to find the later batches. A search checks each entry that it uses.
    """
    if (old := segment._index) is not None:
        at = bisect_right(old.positions, built.size)
        built.index.offsets += old.offsets[at:]
        built.index.positions += old.positions[at:]
    if (times := segment._time_index) is not None:
        at = bisect_right(times.timestamps, built.largest.timestamp)
        built.time_index.timestamps += times.timestamps[at:]
        built.time_index.offsets += times.offsets[at:]
    built.largest = max(built.largest, segment.largest)


def _read_timestamps(segment: Segment) -> Steps[None]:
    timestamp, relative_offset = (yield from _load_time_index(segment)).last()
    largest = TimeEntry(timestamp, segment.base_offset + relative_offset)
    if timestamp >= 0 and not (yield from matches_time_entry(segment, largest)):
        reason = f"no batch has timestamp {timestamp} at offset {largest.offset}"
        yield from segment.rebuild_indexes_in_steps(reason)
    first = (yield from header_at(segment, 0)).max_timestamp if segment.size else NO_TIMESTAMP
    position = 0
    # If the time index is empty, scan the headers. Kafka uses the file's age instead.
    while timestamp < 0 and position < segment.size and not segment.has_timestamps:
        yield
        block = yield from segment.read_block(position)
        largest, position = _largest_of(segment, largest, block.headers), block.end
    if not segment.has_timestamps:  # An append or a rebuild may have been faster.
        segment.largest, segment.first_timestamp, segment.has_timestamps = largest, first, True


def _largest_below(segment: Segment, offset: int, end: int) -> TimeEntry:
    """Return the largest timestamp of the batches below `offset`, which end at the byte `end`."""
    timestamp, relative_offset = segment.time_index.last_below(offset - segment.base_offset)
    indexed = TimeEntry(timestamp, segment.base_offset + relative_offset)
    # The time index is brought up to date whenever the offset index gets an entry.
    position = segment.index.lookup(offset - segment.base_offset - 1)[1]
    return _largest_of(segment, indexed, segment.headers(position, end))


def _largest_of(
    segment: Segment, largest: TimeEntry, headers: Iterable[tuple[int, BatchHeader]]
) -> TimeEntry:
    for _, header in headers:
        if header.max_timestamp > largest.timestamp and fits_in_index(segment, header):
            largest = TimeEntry(header.max_timestamp, header.last_offset)
    return largest

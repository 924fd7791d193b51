"""A log segment, which consists of a `.log` file and its indexes.

Only the last segment of a log, the active segment, is written to. It keeps its indexes in memory. A
sealed segment loads its indexes on demand and may drop them again to save memory.
"""

import logging
from collections.abc import Iterator

from minikafka.records.batch import NO_TIMESTAMP, BatchHeader
from minikafka.runtime.disk import DataFile, Disk
from minikafka.server.log.batches import NoBatchError, batch_holding, find_batch, walk_headers
from minikafka.server.log.errors import CorruptLogError, repair_hint
from minikafka.server.log.indexes import OffsetIndex, TimeEntry, TimeIndex
from minikafka.server.log.segment_files import (
    INDEX_SUFFIX,
    LOG_SUFFIX,
    TIME_INDEX_SUFFIX,
    SegmentFiles,
)
from minikafka.server.log.transaction_index import TransactionIndex

_LOG = logging.getLogger("minikafka.log")

MAX_RELATIVE_OFFSET = 2**31 - 1
ROLL_TIME_UNKNOWN = -(2**63) - 1
"""A value for `Segment.roll_at` that is below any timestamp.

It causes the next append to compute the real time at which the segment must roll.
"""

DEFAULT_INDEX_INTERVAL_BYTES = 4096
NO_TIME_ENTRY = TimeEntry(NO_TIMESTAMP, -1)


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
        "_time_index",
        "base_offset",
        "bytes_since_index_entry",
        "crc_verified_position",
        "created_ms",
        "files",
        "first_timestamp",
        "has_timestamps",
        "index_entries_max",
        "indexes_written",
        "intact",
        "is_corruption_logged",
        "largest",
        "last_offset_limit",
        "last_read_position",
        "preexisting_bytes",
        "roll_at",
        "size",
        "transaction_index",
        "verified_from",
        "verified_next_offset",
        "verified_to",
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
        self.transaction_index = TransactionIndex(self.files, exists=has_transaction_index)
        self.base_offset = base_offset
        self.size = size
        self.created_ms = created_ms
        self.bytes_since_index_entry = 0
        self.largest = NO_TIME_ENTRY
        self.first_timestamp = self.written_ms = NO_TIMESTAMP
        self.has_timestamps = size == 0
        # `preexisting_bytes` is the segment's size when the log was opened. `integrity` has
        # verified the headers from `verified_from` to `verified_to`, and the next batch must not
        # start before `verified_next_offset`.
        self.preexisting_bytes = size
        self.verified_from = self.verified_to = 0
        self.verified_next_offset = base_offset
        self.intact = range(0)  # The byte range in which the CRCs have been verified.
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
        segment._file = disk.open(segment.files.path(LOG_SUFFIX))
        segment._file.truncate(0)
        if reserved_bytes:
            segment._file.reserve(reserved_bytes)
        return segment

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
        if self._index is None:
            try:
                data = self.files.read(INDEX_SUFFIX) if self.size else b""
            except FileNotFoundError:
                return self.rebuild_indexes("the offset index is missing")[0]
            self._index = OffsetIndex.decode(data)
        return self._index

    @property
    def time_index(self) -> TimeIndex:
        """The segment's time index. It is loaded on first use, and rebuilt if its file is
        missing.
        """
        if self._time_index is None:
            try:
                data = self.files.read(TIME_INDEX_SUFFIX) if self.size else b""
            except FileNotFoundError:
                return self.rebuild_indexes("the time index is missing")[1]
            self._time_index = TimeIndex.decode(data)
        return self._time_index

    def load_timestamps(self) -> None:
        """Load the segment's largest timestamp and the timestamp of its first batch, unless they
        are already in memory.
        """
        if not self.has_timestamps:
            self._read_timestamps()
            # Set this last, because the read may fail for lack of descriptors.
            self.has_timestamps = True

    def _read_timestamps(self) -> None:
        timestamp, relative_offset = self.time_index.last()
        self.largest = TimeEntry(timestamp, self.base_offset + relative_offset)
        if timestamp >= 0 and not matches_time_entry(self, self.largest):
            self.rebuild_indexes(
                f"no batch has timestamp {timestamp} at offset {self.largest.offset}"
            )
            return
        for position, header in self.headers():
            if position == 0:
                self.first_timestamp = header.max_timestamp
            if timestamp >= 0:
                break
            # If the time index is empty, scan the headers. Kafka uses the file's age instead.
            if header.max_timestamp > self.largest.timestamp and fits_in_index(self, header):
                self.largest = TimeEntry(header.max_timestamp, header.last_offset)

    def load_for_appending(self) -> None:
        """Load the segment's timestamps and indexes into memory, so that an append cannot fail
        after its data has been written.
        """
        self.load_timestamps()
        self._index, self._time_index = self.index, self.time_index
        self.transaction_index.entries()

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

    def use_indexes(self, index: OffsetIndex, time_index: TimeIndex) -> None:
        self._index, self._time_index = index, time_index

    def rebuild_indexes(self, reason: str) -> tuple[OffsetIndex, TimeIndex]:
        """Rebuild the segment's offset index and time index from its batch headers, and return
        them.

        `reason` is logged as an error. The index files are not written until the segment is rolled
        or the log is closed cleanly.
        """
        _LOG.error("%s: rebuilding the index: %s", self.files.path(INDEX_SUFFIX), reason)
        size = self.size
        self.file.fileno()  # If no descriptor is available, fail before the indexes are cleared.
        self.reset_indexes()
        self.size = 0
        try:
            for position, header in self.headers(end=size):
                self.size = position
                if fits_in_index(self, header):
                    extent = header.last_offset, header.max_timestamp, header.size_bytes
                    self.batch_appended(*extent, DEFAULT_INDEX_INTERVAL_BYTES)
        finally:
            self.size = size
        assert self._index is not None
        assert self._time_index is not None
        return self._index, self._time_index

    def forget_indexes(self) -> None:
        """Free the memory of the segment's offset and time indexes, provided that their files are
        up to date.
        """
        if self.indexes_written:
            self._index = None
            self._time_index = None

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

        If `offset` is inside a batch, the new end offset is that batch's base offset.
        """
        position, size, base_offset, _ = self.find(offset)
        self.load_timestamps()
        self.index.truncate(offset - self.base_offset)
        self.time_index.truncate(offset - self.base_offset)
        self.transaction_index.truncate(offset)
        self.file.truncate(position)
        self.size = position
        self.preexisting_bytes = min(self.preexisting_bytes, position)
        self.verified_from = self.verified_to = 0
        self.intact = range(0)
        self.bytes_since_index_entry = 0
        self.roll_at = ROLL_TIME_UNKNOWN
        self.last_offset_limit = self.base_offset + MAX_RELATIVE_OFFSET
        self.indexes_written = False
        self._find_largest()
        return min(offset, base_offset) if size else offset

    def _find_largest(self) -> None:
        timestamp, relative_offset = self.time_index.last()
        self.largest = TimeEntry(timestamp, self.base_offset + relative_offset)
        for _, header in self.headers(self.index.lookup(relative_offset)[1]):
            if header.max_timestamp > self.largest.timestamp and fits_in_index(self, header):
                self.largest = TimeEntry(header.max_timestamp, header.last_offset)

    # -- reading ----------------------------------------------------------------------------------

    def find(self, offset: int) -> tuple[int, int, int, int]:
        """Locate the first batch whose last offset is at least `offset`.

        Return the batch's (position, size, base offset, last offset), or (segment size, 0, offset,
        offset) if there is no such batch. A wrong index is rebuilt. Raises `CorruptLogError` if the
        `.log` file itself is corrupt.
        """
        base_offset = self.base_offset
        likely = self.index.batch_reaching(offset - base_offset)
        if likely is not None:  # This shortcut needs one small read instead of two.
            found = batch_holding(self.file, offset, likely[1], base_offset + likely[0])
            if found is not None:
                return found
        relative, position = self.index.lookup(offset - base_offset)
        expected = base_offset + relative if relative >= 0 else -1
        try:
            return find_batch(self.file, offset, position, self.size, expected)
        except NoBatchError as fault:
            self.rebuild_indexes(str(fault))
        position = self.index.lookup(offset - base_offset)[1]
        try:
            return find_batch(self.file, offset, position, self.size)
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
        """Truncate the segment's `.log` file to `self.size`, which recovery has set to the end of
        the last valid batch.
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


def matches_time_entry(segment: Segment, entry: TimeEntry) -> bool:
    """Return whether a time index entry matches the timestamp of the batch at its offset."""
    position, size, base_offset, _ = segment.find(entry.offset)
    if not size or base_offset > entry.offset:
        return False
    _, header = next(segment.headers(position))
    return header.max_timestamp == entry.timestamp

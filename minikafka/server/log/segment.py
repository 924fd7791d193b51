"""One segment: a `.log` file and its indexes.

The active segment, the last one, keeps its indexes in memory and is the only one that is written.
A sealed segment is its files: its indexes are loaded when somebody looks and may be dropped again.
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
"""Below any timestamp: the first append after a restart makes `LogSegments` set `roll_at`."""

DEFAULT_INDEX_INTERVAL_BYTES = 4096
NO_TIME_ENTRY = TimeEntry(NO_TIMESTAMP, -1)


class Segment:
    """State of one segment.

    `largest` is the largest timestamp and the last offset of the batch that has it, (-1, -1)
    without any, and `first_timestamp` that of the first batch, from which `segment.ms` counts; both
    hold after `load_timestamps()`. Beyond `roll_at` (ms) or `last_offset_limit` the next batch
    needs a new segment; `LogSegments` sets `roll_at` and `index_entries_max` from the settings.

    `written_ms` is -1, except in a test cluster whose clock has been moved ahead of its clients':
    there it is the time of the last append, and the segment counts as no older than that.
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
        # So many bytes were there when the log was opened. `integrity` has verified the headers of
        # those between two positions; the next batch must not begin before `verified_next_offset`.
        self.preexisting_bytes = size
        self.verified_from = self.verified_to = 0
        self.verified_next_offset = base_offset
        self.intact = range(0)  # the positions of batches that were seen to fit their CRCs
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
        """A new, empty segment; its `.log` is made now, its indexes at the roll or the close.

        `reserved_bytes` (`preallocate`) are its size on disk until then.
        """
        segment = cls(disk, directory, base_offset, 0, wall_ms, file_suffix=file_suffix)
        segment._file = disk.open(segment.files.path(LOG_SUFFIX))
        segment._file.truncate(0)
        if reserved_bytes:
            segment._file.reserve(reserved_bytes)
        return segment

    @property
    def file(self) -> DataFile:
        """The open `.log`."""
        file = self._file
        if file is None:
            file = self._file = self.files.disk.open(self.files.path(LOG_SUFFIX), create=False)
        return file

    # -- indexes ----------------------------------------------------------------------------------

    @property
    def index(self) -> OffsetIndex:
        """The offset index, loaded from its file or made anew if need be."""
        if self._index is None:
            try:
                data = self.files.read(INDEX_SUFFIX) if self.size else b""
            except FileNotFoundError:
                return self.rebuild_indexes("it is missing")[0]
            self._index = OffsetIndex.decode(data)
        return self._index

    @property
    def time_index(self) -> TimeIndex:
        """The time index, loaded from its file or made anew if need be."""
        if self._time_index is None:
            try:
                data = self.files.read(TIME_INDEX_SUFFIX) if self.size else b""
            except FileNotFoundError:
                return self.rebuild_indexes("the time index is missing")[1]
            self._time_index = TimeIndex.decode(data)
        return self._time_index

    def load_timestamps(self) -> None:
        """Set `largest` and `first_timestamp`, from the time index and the first batch."""
        if not self.has_timestamps:
            self._read_timestamps()
            self.has_timestamps = True  # not before: there may be no descriptor to read by

    def _read_timestamps(self) -> None:
        timestamp, relative_offset = self.time_index.last()
        self.largest = TimeEntry(timestamp, self.base_offset + relative_offset)
        if timestamp >= 0 and not has_time(self, self.largest):
            self.rebuild_indexes(f"no batch of time {timestamp} at {self.largest.offset}")
            return
        for position, header in self.headers():
            if position == 0:
                self.first_timestamp = header.max_timestamp
            if timestamp >= 0:
                break
            # Without entries in the time index Kafka goes by the file's age, this by headers.
            if header.max_timestamp > self.largest.timestamp and is_expressible(self, header):
                self.largest = TimeEntry(header.max_timestamp, header.last_offset)

    def load_for_appending(self) -> None:
        """Read all that an append will need: behind a batch that is written nothing may fail."""
        self.load_timestamps()
        self._index, self._time_index = self.index, self.time_index
        self.transaction_index.entries()

    def reset_indexes(self, first_timestamp: int = NO_TIMESTAMP) -> None:
        """Start both indexes and the timestamps anew, for a segment that is empty or re-read."""
        self._index = OffsetIndex()
        self._time_index = TimeIndex()
        self.largest = NO_TIME_ENTRY
        self.first_timestamp = first_timestamp
        self.has_timestamps = True
        self.bytes_since_index_entry = 0
        self.indexes_written = False

    def rebuild_indexes(self, reason: str) -> tuple[OffsetIndex, TimeIndex]:
        """Make both indexes anew from the batch headers; they are written at the next close."""
        _LOG.error("%s: rebuilding the index: %s", self.files.path(INDEX_SUFFIX), reason)
        size = self.size
        self.file.fileno()  # without a descriptor it must fail before the indexes are emptied
        self.reset_indexes()
        self.size = 0
        try:
            for position, header in self.headers(end=size):
                self.size = position
                if is_expressible(self, header):
                    extent = header.last_offset, header.max_timestamp, header.size_bytes
                    self.batch_appended(*extent, DEFAULT_INDEX_INTERVAL_BYTES)
        finally:
            self.size = size
        assert self._index is not None
        assert self._time_index is not None
        return self._index, self._time_index

    def forget_indexes(self) -> None:
        """Give back the memory of a sealed segment's indexes."""
        if self.indexes_written:
            self._index = None
            self._time_index = None

    def write_indexes(self) -> list[str]:
        """Leave the files as they must be for a closed segment; returns what was written."""
        if self._file is not None:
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
        """Take a batch, just written at the end, into size, timestamps and indexes.

        Order as in Kafka: the largest timestamp first, then an index entry if more than `interval`
        bytes were appended since the last one.
        """
        if not self.size:
            self.first_timestamp = timestamp
            if self._index is None or self._time_index is None:
                self.reset_indexes(timestamp)  # not before: thousands of logs stay empty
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
        """Drop the batches that reach `offset`; returns the new end offset.

        That is `offset`, or the base of a batch that holds it in its middle.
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
            if header.max_timestamp > self.largest.timestamp and is_expressible(self, header):
                self.largest = TimeEntry(header.max_timestamp, header.last_offset)

    # -- reading ----------------------------------------------------------------------------------

    def find(self, offset: int) -> tuple[int, int, int, int]:
        """(position, size, base offset, last offset) of the first batch that reaches `offset`.

        (size of the segment, 0, offset, offset) if none does. An index that does not lead to a
        batch is made anew; CorruptLogError if the log itself is at fault.
        """
        base_offset = self.base_offset
        likely = self.index.batch_reaching(offset - base_offset)
        if likely is not None:  # one small read instead of two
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
        """(position, header) of each batch from `position` on; CorruptLogError at a damaged one."""
        try:
            yield from walk_headers(self.file, position, self.size if end < 0 else end)
        except NoBatchError as fault:
            raise self.corrupt(fault) from fault

    def corrupt(self, fault: NoBatchError) -> CorruptLogError:
        """The error that names this `.log` and what is wrong where; the first one is logged."""
        path = self.files.path(LOG_SUFFIX)
        if not self.is_corruption_logged:
            self.is_corruption_logged = True
            hint = repair_hint(path.rpartition("/")[0])
            _LOG.error("%s: corrupt at byte %d: %s; %s", path, fault.position, fault.reason, hint)
        return CorruptLogError(path, fault.position, fault.reason)

    # -- the end ----------------------------------------------------------------------------------

    def truncate_file(self) -> None:
        """Cut the `.log` to `size`, which recovery has found out."""
        self.file.truncate(self.size)

    async def flush(self) -> None:
        """Make all files of a finished segment durable."""
        await self.file.fsync()
        await self.files.disk.sync_paths(self.files.existing())

    def close(self) -> None:
        """Give back the file; it opens again if somebody reads."""
        if self._file is not None:
            self._file.close()
            self._file = None


def is_expressible(segment: Segment, header: BatchHeader) -> bool:
    """Whether the segment's indexes can name the batch; a damaged header may say anything."""
    return 0 <= header.last_offset - segment.base_offset <= MAX_RELATIVE_OFFSET


def has_time(segment: Segment, entry: TimeEntry) -> bool:
    """Whether a batch holds the offset of a time index entry and has its timestamp."""
    position, size, base_offset, _ = segment.find(entry.offset)
    if not size or base_offset > entry.offset:
        return False
    _, header = next(segment.headers(position))
    return header.max_timestamp == entry.timestamp

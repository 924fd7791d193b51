"""The offset index, the time index and the timestamps of one segment."""

from typing import NamedTuple

from minikafka.records.batch import NO_TIMESTAMP, BatchHeader
from minikafka.server.log.errors import tolerating_shortage
from minikafka.server.log.formats.indexes import OffsetIndex, TimeEntry, TimeIndex
from minikafka.server.log.formats.segment_files import SegmentFiles
from minikafka.server.log.index_memory import IndexMemory
from minikafka.server.log.segments.index_file import IndexFile, Window

MAX_RELATIVE_OFFSET = 2**31 - 1
_NOT_LOADED = "the indexes must be loaded"
_NO_TIME_ENTRY = TimeEntry(NO_TIMESTAMP, -1)
_tuple_new = tuple.__new__  # This skips the Python function that constructs a named tuple.


class TruncationPoint(NamedTuple):
    """What a truncation needs from a segment's files, so that it can take effect without I/O.

    The removed batches begin at `offset` and the byte `position`. `largest` is the largest
    timestamp before them, and the windows are `around` the offset.
    """

    offset: int
    position: int
    largest: TimeEntry
    offsets: Window[OffsetIndex]
    times: Window[TimeIndex]


class SegmentIndexes:
    """Keeps a segment's indexes up to date. Loading and searching them is left to `indexing`.

    `offsets` and `times` are None unless they are loaded. `is_written` is true if their files are
    complete, and are flushed or listed for a flush. `is_rebuilt` is true if they were derived from
    the batches after a mismatch. `memory` is the node's limit for the entries in memory. `add`
    does no I/O, so its caller must call `limit_memory` once `has_grown` is true.

    `largest` holds the largest timestamp and the last offset of the batch that contains it, or (-1,
    -1). `first_timestamp` is the timestamp of the first batch, from which `segment.ms` is measured.
    Both are valid only if `has_timestamps` is true, and they outlive the loaded indexes.

    A batch beyond `last_offset_limit` needs a new segment, because its relative offset would
    overflow or because the offset index has `entries_max` entries.
    """

    __slots__ = (
        "_base_offset",
        "_entry_position",
        "_files",
        "entries_max",
        "first_timestamp",
        "has_grown",
        "has_timestamps",
        "is_rebuilt",
        "is_written",
        "largest",
        "last_offset_limit",
        "memory",
        "offsets",
        "times",
    )

    def __init__(
        self, files: SegmentFiles, base_offset: int, segment_size: int, memory: IndexMemory
    ) -> None:
        self._files = files
        self._base_offset = base_offset
        self._entry_position = segment_size  # The interval to the next entry starts here.
        self.memory = memory
        self.offsets: IndexFile[OffsetIndex] | None = None
        self.times: IndexFile[TimeIndex] | None = None
        self.is_written = self.is_rebuilt = self.has_grown = False
        self.largest, self.first_timestamp = _NO_TIME_ENTRY, NO_TIMESTAMP
        self.has_timestamps = not segment_size
        self.entries_max = MAX_RELATIVE_OFFSET
        self.last_offset_limit = base_offset + MAX_RELATIVE_OFFSET

    def start_empty(self) -> None:
        self.release_memory()
        self.offsets = IndexFile(OffsetIndex, self._files, self.memory)
        self.times = IndexFile(TimeIndex, self._files, self.memory)

    def loaded(self) -> tuple[IndexFile[OffsetIndex], IndexFile[TimeIndex]]:
        assert self.offsets is not None, _NOT_LOADED
        assert self.times is not None, _NOT_LOADED
        return self.offsets, self.times

    def add(self, last_offset: int, timestamp: int, position: int, interval: int) -> None:
        """Index the batch that was appended at the byte `position`.

        As in Kafka, the largest timestamp is updated first. Then an index entry is added if more
        than `interval` bytes were appended since the previous entry.
        """
        if not position:  # Allocate the indexes late, because thousands of logs may stay empty.
            self.start_empty()
            self.first_timestamp = timestamp
        largest = self.largest
        if timestamp > largest.timestamp:
            largest = self.largest = _tuple_new(TimeEntry, (timestamp, last_offset))
        if position - self._entry_position > interval:
            self._entry_position = position
            offsets, times = self.offsets, self.times
            assert offsets is not None, _NOT_LOADED
            assert times is not None, _NOT_LOADED
            newest = offsets.newest
            newest.entries.add(last_offset - self._base_offset, position)
            times.newest.entries.add(largest.timestamp, largest.offset - self._base_offset)
            count = newest.start + len(newest.entries.offsets)
            if count >= self.entries_max:
                self.last_offset_limit = last_offset
            if not count % self.memory.step_entries:
                self.has_grown = True
        self.is_written = False

    def limit_memory(self) -> None:
        """Write the new entries to the files, unless the node has memory for them."""
        self.has_grown = False
        offsets = self.loaded()[0]
        if not self.memory.may_postpone(self._files, len(offsets) - offsets.written_count):
            with tolerating_shortage():  # The entries stay in memory until the next attempt.
                self.write()

    def write(self) -> None:
        """Bring both files up to date, without flushing them."""
        for index in self.loaded():
            index.write()
        self.memory.release(self._files)

    def move_to(self, files: SegmentFiles) -> None:
        """Rename the index files, as far as they exist yet, to replace the indexes in `files`."""
        self.memory.release(self._files)
        for index in self.loaded():
            source, index.files = index.path, files
            if index.written_count:
                files.disk.rename(source, index.path)
        self._files = files

    def can_hold(self, header: BatchHeader) -> bool:
        """Return whether the batch's offset fits into the 32-bit relative index entries."""
        return 0 <= header.last_offset - self._base_offset <= MAX_RELATIVE_OFFSET

    def set_timestamps(self, first: int, largest: TimeEntry) -> None:
        self.first_timestamp, self.largest, self.has_timestamps = first, largest, True

    def truncate(self, point: TruncationPoint) -> None:
        offsets, times = self.loaded()
        offsets.truncate(point.offset - self._base_offset, point.offsets)
        times.truncate(point.offset - self._base_offset, point.times)
        self._entry_position, self.largest = point.position, point.largest
        self.last_offset_limit = self._base_offset + MAX_RELATIVE_OFFSET
        self.is_written = self.is_rebuilt = False

    def drop_windows(self) -> None:
        for index in (self.offsets, self.times):
            if index is not None:
                index.drop_windows()

    def release_memory(self) -> None:
        """Return this object's share of the node's limit, before the object is discarded."""
        self.drop_windows()
        self.memory.release(self._files)

    def forget(self) -> None:
        self.release_memory()
        self.offsets = self.times = None
        self.is_rebuilt = self.has_grown = False

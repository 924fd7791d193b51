"""The offset index, the time index and the timestamps of one segment, as they are in memory."""

from minikafka.records.batch import NO_TIMESTAMP, BatchHeader
from minikafka.server.log.formats.indexes import OffsetIndex, TimeEntry, TimeIndex

MAX_RELATIVE_OFFSET = 2**31 - 1
_NOT_LOADED = "the indexes must be loaded"
_NO_TIME_ENTRY = TimeEntry(NO_TIMESTAMP, -1)


class SegmentIndexes:
    """Keeps a segment's indexes up to date. It does no I/O, which is left to `indexing`.

    `offsets` and `times` are None unless they are loaded. `is_written` is true if their files are
    up to date, and `is_rebuilt` is true if they were derived from the batches after a mismatch.

    `largest` holds the largest timestamp and the last offset of the batch that contains it, or (-1,
    -1). `first_timestamp` is the timestamp of the first batch, from which `segment.ms` is measured.
    Both are valid only if `has_timestamps` is true, and they outlive the loaded indexes.

    A batch beyond `last_offset_limit` needs a new segment, because its relative offset would
    overflow or because the offset index has `entries_max` entries.
    """

    __slots__ = (
        "_base_offset",
        "_entry_position",
        "entries_max",
        "first_timestamp",
        "has_timestamps",
        "is_rebuilt",
        "is_written",
        "largest",
        "last_offset_limit",
        "offsets",
        "times",
    )

    def __init__(self, base_offset: int, segment_size: int = 0) -> None:
        self._base_offset = base_offset
        self._entry_position = segment_size  # The interval to the next entry starts here.
        self.offsets: OffsetIndex | None = None
        self.times: TimeIndex | None = None
        self.is_written = self.is_rebuilt = False
        self.largest, self.first_timestamp = _NO_TIME_ENTRY, NO_TIMESTAMP
        self.has_timestamps = not segment_size
        self.entries_max = MAX_RELATIVE_OFFSET
        self.last_offset_limit = base_offset + MAX_RELATIVE_OFFSET

    def loaded(self) -> tuple[OffsetIndex, TimeIndex]:
        assert self.offsets is not None, _NOT_LOADED
        assert self.times is not None, _NOT_LOADED
        return self.offsets, self.times

    def add(self, last_offset: int, timestamp: int, position: int, interval: int) -> None:
        """Index the batch that was appended at the byte `position`.

        As in Kafka, the largest timestamp is updated first. Then an index entry is added if more
        than `interval` bytes were appended since the previous entry.
        """
        if not position:  # Allocate the indexes late, because thousands of logs may stay empty.
            self.offsets, self.times, self.first_timestamp = OffsetIndex(), TimeIndex(), timestamp
        largest = self.largest
        if timestamp > largest.timestamp:
            largest = self.largest = TimeEntry(timestamp, last_offset)
        if position - self._entry_position > interval:
            self._entry_position = position
            offsets, times = self.offsets, self.times
            assert offsets is not None, _NOT_LOADED
            assert times is not None, _NOT_LOADED
            offsets.add(last_offset - self._base_offset, position)
            times.add(largest.timestamp, largest.offset - self._base_offset)
            if len(offsets.offsets) >= self.entries_max:
                self.last_offset_limit = last_offset
        self.is_written = False

    def can_hold(self, header: BatchHeader) -> bool:
        """Return whether the batch's offset fits into the 32-bit relative index entries."""
        return 0 <= header.last_offset - self._base_offset <= MAX_RELATIVE_OFFSET

    def set_timestamps(self, first: int, largest: TimeEntry) -> None:
        self.first_timestamp, self.largest, self.has_timestamps = first, largest, True

    def truncate(self, offset: int, position: int, largest: TimeEntry) -> None:
        for index in self.loaded():
            index.truncate(offset - self._base_offset)
        self._entry_position, self.largest = position, largest
        self.last_offset_limit = self._base_offset + MAX_RELATIVE_OFFSET
        self.is_written = self.is_rebuilt = False

    def forget(self) -> None:
        self.offsets, self.times, self.is_rebuilt = None, None, False

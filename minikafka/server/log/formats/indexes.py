"""The sparse offset index and time index of a segment, in memory and in Kafka's file format.

A batch gets index entries if more than `index.interval.bytes` (4096) were appended since the
previous entries. An offset index entry has 8 bytes: the batch's last offset relative to the
segment's base offset, and the batch's position. A time index entry has 12 bytes: the largest
timestamp so far, and the relative last offset of the batch with that timestamp. Entries are
big-endian, in ascending order, without padding.

The classes here hold consecutive entries in arrays, which lookups bisect. A running log has only
parts of an index in them (see `index_file`).
"""

from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Callable
from struct import Struct
from sys import byteorder
from typing import NamedTuple

from minikafka.server.log.formats.segment_files import INDEX_SUFFIX, TIME_INDEX_SUFFIX

OFFSET_ENTRY_BYTES = 8
TIME_ENTRY_BYTES = 12

_SPARSE_BYTES = 8192
"""Twice the default `index.interval.bytes`.

Index entries that are at least this far apart usually have a single batch between them.
"""

_INT32_BYTES = array("i").itemsize
assert _INT32_BYTES == 4, "array('i') must hold 32-bit integers"


class TimeEntry(NamedTuple):
    """A time index entry: a timestamp in ms, and the last offset of the record batch that has this
    timestamp.
    """

    timestamp: int
    offset: int


class OffsetIndex:
    """A segment's offset index, which maps the last offsets of batches to their positions in the
    `.log` file.

    The offsets are relative to the segment's base offset.
    """

    __slots__ = ("offsets", "positions")

    SUFFIX = INDEX_SUFFIX
    ENTRY = Struct(">ii")
    BY_OFFSET, BY_POSITION = range(2)

    def __init__(self) -> None:
        self.offsets = array("i")
        self.positions = array("i")

    def __len__(self) -> int:
        return len(self.offsets)

    def columns(self) -> tuple[array[int], array[int]]:
        return self.offsets, self.positions

    def part(self, start: int, stop: int) -> OffsetIndex:
        part = OffsetIndex()
        part.offsets, part.positions = self.offsets[start:stop], self.positions[start:stop]
        return part

    def add(self, relative_offset: int, position: int) -> None:
        self.offsets.append(relative_offset)
        self.positions.append(position)

    def lookup(self, relative_offset: int) -> tuple[int, int]:
        """Return the last (relative offset, position) entry at or before `relative_offset`.

        Return (-1, 0) if there is none. Negative values from a corrupt file are returned as
        unsigned numbers, which are too large for any segment.
        """
        at = bisect_right(self.offsets, relative_offset)
        if not at:
            return -1, 0
        return self.offsets[at - 1] & 0xFFFFFFFF, self.positions[at - 1] & 0xFFFFFFFF

    def batch_reaching(self, relative_offset: int) -> tuple[int, int] | None:
        """Guess which batch contains `relative_offset`, without reading the log file.

        Return that batch's (relative last offset, position). The guess is possible only where the
        index entries are far apart. There, each batch usually has its own entry, so the first entry
        at or after `relative_offset` probably refers to the right batch. Elsewhere, return None.
        """
        at = bisect_left(self.offsets, relative_offset)
        if at == 0 or at == len(self.offsets):
            return None
        position = self.positions[at]
        if position - self.positions[at - 1] < _SPARSE_BYTES:
            return None
        return self.offsets[at], position

    def start_of_cut_batch(self, position: int) -> int:
        """Return the start of the batch that contains `position`, if the index can determine it.

        That is possible where the entries are so far apart that each batch has its own entry.
        Otherwise, return `position` unchanged.
        """
        at = bisect_right(self.positions, position)
        if at == 0 or at == len(self.positions):
            return position
        start = self.positions[at - 1]
        return start if self.positions[at] - start >= _SPARSE_BYTES else position

    def encode(self) -> bytes:
        cells = array("i", bytes(OFFSET_ENTRY_BYTES * len(self.offsets)))
        cells[0::2] = self.offsets
        cells[1::2] = self.positions
        return _big_endian(cells)

    @classmethod
    def decode(cls, data: bytes) -> OffsetIndex:
        """Parse an `.index` file, ignoring a partial last entry and preallocated zeros."""
        return cls.unpack(_used_part(data, OFFSET_ENTRY_BYTES, cls.is_padding))

    @classmethod
    def unpack(cls, data: bytes) -> OffsetIndex:
        cells, index = _from_big_endian(data), cls()
        index.offsets, index.positions = cells[0::2], cells[1::2]
        return index

    @staticmethod
    def is_padding(entry: bytes) -> bool:
        """Return whether an entry has the position 0, which only the first entry can have."""
        return not any(entry[4:])


class TimeIndex:
    """A segment's time index, which maps timestamps to offsets relative to the segment's base
    offset.

    Both the timestamps and the offsets are in ascending order.
    """

    __slots__ = ("offsets", "timestamps")

    SUFFIX = TIME_INDEX_SUFFIX
    ENTRY = Struct(">qi")
    BY_TIMESTAMP, BY_OFFSET = range(2)

    def __init__(self) -> None:
        self.timestamps = array("q")
        self.offsets = array("i")

    def __len__(self) -> int:
        return len(self.timestamps)

    def columns(self) -> tuple[array[int], array[int]]:
        return self.timestamps, self.offsets

    def part(self, start: int, stop: int) -> TimeIndex:
        part = TimeIndex()
        part.timestamps, part.offsets = self.timestamps[start:stop], self.offsets[start:stop]
        return part

    def add(self, timestamp: int, relative_offset: int) -> None:
        """Add an entry to the time index, unless `timestamp` is not larger than the timestamp of
        the last entry.
        """
        if timestamp > (self.timestamps[-1] if self.timestamps else -1):
            self.timestamps.append(timestamp)
            self.offsets.append(relative_offset)

    def last(self) -> tuple[int, int]:
        """Return the last (timestamp, relative offset) entry, or (-1, 0) if the index is empty."""
        return (self.timestamps[-1], self.offsets[-1]) if self.timestamps else (-1, 0)

    def last_below(self, relative_offset: int) -> tuple[int, int]:
        """Return the entry that `last` would return after a truncation to `relative_offset`."""
        at = bisect_left(self.offsets, relative_offset)
        return (self.timestamps[at - 1], self.offsets[at - 1]) if at else (-1, 0)

    def lookup(self, timestamp: int) -> tuple[int, int]:
        """Return the last (timestamp, relative offset) entry at or before `timestamp`, or (-1, 0).

        No record before that entry's batch has a timestamp later than `timestamp`.
        """
        at = bisect_right(self.timestamps, timestamp)
        return (self.timestamps[at - 1], self.offsets[at - 1]) if at else (-1, 0)

    def encode(self) -> bytes:
        cells = array("i", bytes(TIME_ENTRY_BYTES * len(self.timestamps)))
        halves = _from_big_endian(_big_endian(self.timestamps))
        cells[0::3] = halves[0::2]
        cells[1::3] = halves[1::2]
        cells[2::3] = self.offsets
        return _big_endian(cells)

    @classmethod
    def decode(cls, data: bytes) -> TimeIndex:
        """Parse a `.timeindex` file, ignoring a partial last entry and preallocated zeros."""
        return cls.unpack(_used_part(data, TIME_ENTRY_BYTES, cls.is_padding))

    @classmethod
    def unpack(cls, data: bytes) -> TimeIndex:
        cells = _from_big_endian(data)
        halves = array("i", bytes(8 * (len(cells) // 3)))
        halves[0::2] = cells[0::3]
        halves[1::2] = cells[1::3]
        index = cls()
        index.timestamps.frombytes(_big_endian(halves))
        if byteorder == "little":
            index.timestamps.byteswap()
        index.offsets = cells[2::3]
        return index

    @staticmethod
    def is_padding(entry: bytes) -> bool:
        """Return whether an entry has the timestamp 0, which only the first entry can have."""
        return not any(entry[:8])


def _used_part(data: bytes, entry_bytes: int, is_padding: Callable[[bytes], bool]) -> bytes:
    count = used_count(
        len(data) // entry_bytes,
        lambda at: is_padding(data[at * entry_bytes : (at + 1) * entry_bytes]),
    )
    return data[: count * entry_bytes]


def used_count(count: int, is_padding_at: Callable[[int], bool]) -> int:
    """Return how many of a file's `count` entries precede the zeros that Kafka preallocates."""
    if count > 1 and is_padding_at(count - 1):
        return bisect_left(range(count), True, 1, key=is_padding_at)
    return count


def _big_endian(cells: array[int]) -> bytes:
    if byteorder == "little":
        cells = cells[:]
        cells.byteswap()
    return cells.tobytes()


def _from_big_endian(data: bytes) -> array[int]:
    cells = array("i")
    cells.frombytes(data)
    if byteorder == "little":
        cells.byteswap()
    return cells

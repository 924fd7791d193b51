"""The two sparse indexes of a segment, in memory and in Kafka's file layout.

A segment gets an entry whenever more than `index.interval.bytes` (4096) were appended since the
last one, just before the batch that follows. The offset index then notes (last offset of that
batch − base offset, its position) in 8 bytes, the time index (largest timestamp so far, the last
offset of the batch that has it) in 12 bytes. Big endian, ascending, no padding.

The arrays are all that lookups need: bisect in C over what the files will hold at the next roll.
"""

from array import array
from bisect import bisect_left, bisect_right
from sys import byteorder
from typing import NamedTuple

OFFSET_ENTRY_BYTES = 8
TIME_ENTRY_BYTES = 12

_SPARSE_BYTES = 8192
"""Twice `index.interval.bytes` (by default): what lies between such entries is one batch."""

_INT32_BYTES = array("i").itemsize
assert _INT32_BYTES == 4, "array('i') must hold 32-bit integers"


class TimeEntry(NamedTuple):
    """`offset` is absolute: the last offset of the batch that brought `timestamp` (ms)."""

    timestamp: int
    offset: int


class OffsetIndex:
    """Relative last offsets and positions, two parallel arrays."""

    __slots__ = ("offsets", "positions")

    def __init__(self) -> None:
        self.offsets = array("i")
        self.positions = array("i")

    def __len__(self) -> int:
        return len(self.offsets)

    def add(self, relative_offset: int, position: int) -> None:
        """Note that the batch at `position` ends with `relative_offset`."""
        self.offsets.append(relative_offset)
        self.positions.append(position)

    def lookup(self, relative_offset: int) -> tuple[int, int]:
        """(relative offset, position) of the last entry not beyond it; (-1, 0) before the first.

        What is negative in a damaged file comes out as a number that no segment reaches.
        """
        at = bisect_right(self.offsets, relative_offset)
        if not at:
            return -1, 0
        return self.offsets[at - 1] & 0xFFFFFFFF, self.positions[at - 1] & 0xFFFFFFFF

    def batch_reaching(self, relative_offset: int) -> tuple[int, int] | None:
        """(relative last offset, position) of the one batch that can hold `relative_offset`.

        Only where entries lie further apart than small batches would put them: then each batch
        has its entry, and the first one that reaches the offset is likely to hold it.
        """
        at = bisect_left(self.offsets, relative_offset)
        if at == 0 or at == len(self.offsets):
            return None
        position = self.positions[at]
        if position - self.positions[at - 1] < _SPARSE_BYTES:
            return None
        return self.offsets[at], position

    def start_of_cut_batch(self, position: int) -> int:
        """Where the batch begins that `position` cuts, if entries lie so far apart that what would
        be lost with it is little; else `position` itself.
        """
        at = bisect_right(self.positions, position)
        if at == 0 or at == len(self.positions):
            return position
        start = self.positions[at - 1]
        return start if self.positions[at] - start >= _SPARSE_BYTES else position

    def truncate(self, relative_offset: int) -> None:
        """Drop the entries of `relative_offset` and beyond."""
        at = bisect_left(self.offsets, relative_offset)
        del self.offsets[at:]
        del self.positions[at:]

    def encode(self) -> bytes:
        """The file content."""
        cells = array("i", bytes(OFFSET_ENTRY_BYTES * len(self.offsets)))
        cells[0::2] = self.offsets
        cells[1::2] = self.positions
        return _big_endian(cells)

    @classmethod
    def decode(cls, data: bytes) -> "OffsetIndex":
        """Read file content, without a partial last entry or the zeros of a preallocated file."""
        cells = _from_big_endian(data[: len(data) - len(data) % OFFSET_ENTRY_BYTES])
        index = cls()
        index.offsets = cells[0::2]
        index.positions = cells[1::2]
        while len(index) > 1 and index.positions[-1] == 0:
            del index.offsets[-1]
            del index.positions[-1]
        return index


class TimeIndex:
    """Timestamps and relative offsets, ascending in both."""

    __slots__ = ("offsets", "timestamps")

    def __init__(self) -> None:
        self.timestamps = array("q")
        self.offsets = array("i")

    def __len__(self) -> int:
        return len(self.timestamps)

    def add(self, timestamp: int, relative_offset: int) -> None:
        """Note the largest timestamp so far; ignored unless it is larger than the last entry's."""
        if timestamp > (self.timestamps[-1] if self.timestamps else -1):
            self.timestamps.append(timestamp)
            self.offsets.append(relative_offset)

    def last(self) -> tuple[int, int]:
        """(timestamp, relative offset) of the last entry; (-1, 0) when empty."""
        return (self.timestamps[-1], self.offsets[-1]) if self.timestamps else (-1, 0)

    def lookup(self, timestamp: int) -> tuple[int, int]:
        """(timestamp, relative offset) of the last entry that is not later; (-1, 0) before the
        first.

        No record up to that entry, other than in its own batch, can be later than `timestamp`.
        """
        at = bisect_right(self.timestamps, timestamp)
        return (self.timestamps[at - 1], self.offsets[at - 1]) if at else (-1, 0)

    def truncate(self, relative_offset: int) -> None:
        """Drop the entries of `relative_offset` and beyond."""
        at = bisect_left(self.offsets, relative_offset)
        del self.timestamps[at:]
        del self.offsets[at:]

    def encode(self) -> bytes:
        """The file content."""
        cells = array("i", bytes(TIME_ENTRY_BYTES * len(self.timestamps)))
        halves = _from_big_endian(_big_endian(self.timestamps))
        cells[0::3] = halves[0::2]
        cells[1::3] = halves[1::2]
        cells[2::3] = self.offsets
        return _big_endian(cells)

    @classmethod
    def decode(cls, data: bytes) -> "TimeIndex":
        """Read file content, without a partial last entry or the zeros of a preallocated file."""
        cells = _from_big_endian(data[: len(data) - len(data) % TIME_ENTRY_BYTES])
        halves = array("i", bytes(8 * (len(cells) // 3)))
        halves[0::2] = cells[0::3]
        halves[1::2] = cells[1::3]
        index = cls()
        index.timestamps.frombytes(_big_endian(halves))
        if byteorder == "little":
            index.timestamps.byteswap()
        index.offsets = cells[2::3]
        while len(index) > 1 and index.timestamps[-1] == 0:
            del index.timestamps[-1]
            del index.offsets[-1]
        return index


def _big_endian(cells: "array[int]") -> bytes:
    if byteorder == "little":
        cells = cells[:]
        cells.byteswap()
    return cells.tobytes()


def _from_big_endian(data: bytes) -> "array[int]":
    cells = array("i")
    cells.frombytes(data)
    if byteorder == "little":
        cells.byteswap()
    return cells

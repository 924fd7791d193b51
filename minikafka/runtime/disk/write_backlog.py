"""Decides which appended data a storage device must write next, and which writers must wait for it.

An append only fills the page cache. When too much of that data is unwritten, the kernel blocks
every writing thread, which for a node means all of its clients. The backlog stays far below that
limit by delaying just the writers that cause it (docs/design/disks.md#write-backpressure).

The appended data is divided into *chunks* of a few megabytes, each of which can span many files.
The newest chunks are left to the kernel. The others are *overdue*, and are written one by one.

The limit follows the kernel's, because a fixed, small one would slow every burst to the speed of
the disk, even with gigabytes of free memory.
"""

from collections import deque
from itertools import islice
from typing import Final

CHUNK_BYTES: Final = 4 << 20
BUSY_BYTES: Final = 6 * CHUNK_BYTES
"""The amount of overdue data from which heavy writers wait."""
FULL_BYTES: Final = 12 * CHUNK_BYTES
"""The amount of overdue data from which every writer waits."""
_LIGHT_BYTES: Final = CHUNK_BYTES // 16
"""The most that a light writer appends while a busy device writes one chunk."""


class Chunk:
    """About `CHUNK_BYTES` of appended data. `ends` has its end position in each file."""

    __slots__ = ("ends", "size")

    def __init__(self) -> None:
        self.ends: dict[str, int] = {}
        self.size = 0


class WriteBacklog:
    """The data that was appended to the files of one device and may not have reached it yet.

    `limit_bytes` is the amount of unwritten data at which the kernel blocks writers. The backlog
    uses a quarter of it, because other processes may write to the device too.
    """

    __slots__ = ("_chunks", "_shares", "overdue_bytes")

    def __init__(self, limit_bytes: int) -> None:
        self._chunks = deque([Chunk()])
        # This is what each writer has appended to the busy device since the last chunk was written.
        self._shares: dict[int, int] = {}
        # The value is negative while the kernel may still keep more data in memory.
        self.overdue_bytes = min(0, FULL_BYTES - limit_bytes // 4)

    def add(self, path: str, end: int, size: int) -> None:
        """Record that `size` bytes were appended to a file, which now ends at `end`."""
        chunk = self._chunks[-1]
        chunk.ends[path] = end
        chunk.size += size
        self.overdue_bytes += size
        if chunk.size >= CHUNK_BYTES:
            self._chunks.append(Chunk())

    def next_chunks(self) -> list[Chunk]:
        """Return the oldest chunk if it is overdue, followed by the next one if that is too.

        Starting the second keeps the device busy. Starting more would delay flushes and reads.
        """
        count = min(2, self.overdue_bytes // CHUNK_BYTES, len(self._chunks) - 1)
        return list(islice(self._chunks, max(count, 0)))

    def chunk_written(self) -> None:
        """Record that the oldest chunk has reached the device."""
        self.overdue_bytes -= self._chunks.popleft().size
        self._shares.clear()

    def must_wait(self, writer: int, size: int) -> bool:
        """Return whether a writer that has just appended `size` bytes must wait for the device.

        A light writer's allowance shrinks as the backlog grows, so that even thousands of them
        cannot exceed `FULL_BYTES` by more than one append each.
        """
        if self.overdue_bytes < BUSY_BYTES:
            return False
        share = self._shares[writer] = self._shares.get(writer, 0) + size
        return share > _LIGHT_BYTES * (FULL_BYTES - self.overdue_bytes) / (FULL_BYTES - BUSY_BYTES)

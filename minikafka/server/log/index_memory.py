"""Limits the memory that the indexes of a node's segments use together.

A thinned copy of each index in memory would not do, because the scan between its entries would grow
with the node's data. Rolling segments early would keep indexes small, but segments would no longer
have the size that the topic's settings ask for.

See docs/design/log.md#index-memory.
"""

from typing import Any

from minikafka.server.log.formats.indexes import OFFSET_ENTRY_BYTES, TIME_ENTRY_BYTES

DEFAULT_LIMIT_BYTES = 2 << 20

_WINDOW_ENTRIES_MAX = 512
_WINDOW_OVERHEAD_BYTES = 400
"""The size of a window's objects, without its entries."""
_WINDOWS_PER_INDEX = 8
"""A reader that passes through a segment leaves windows behind that nobody needs again."""
_COSTLY_SHARE = 0.75


class IndexMemory:
    """Gives half of `limit_bytes` to unwritten entries, and half to windows (see `index_file`).

    A window has about `window_entries` entries. An index that grows asks `may_postpone` after every
    `step_entries` entries. After a write, its newest `kept_entries` entries stay in memory. These
    last two numbers are small, and count as part of the fixed cost of a partition.

    The outlines of transaction indexes count as windows, and so do their blocks, which have
    `block_entries` entries (see `segments.transaction_index`). A window is *costly* if replacing it
    takes many reads. Others are dropped first, unless the costly ones fill most of their half.
    """

    __slots__ = (
        "_costly",
        "_costly_bytes",
        "_half_bytes",
        "_unwritten",
        "_windows",
        "block_entries",
        "kept_entries",
        "step_entries",
        "unwritten_bytes",
        "window_bytes",
        "window_entries",
    )

    def __init__(self, limit_bytes: int = DEFAULT_LIMIT_BYTES) -> None:
        self._half_bytes = limit_bytes // 2
        self.window_entries = max(4, min(_WINDOW_ENTRIES_MAX, limit_bytes >> 10))
        self.block_entries = self.window_entries // 4
        self.step_entries = max(2, self.window_entries // 16)
        self.kept_entries = max(1, self.window_entries // 32)
        self.unwritten_bytes = self.window_bytes = self._costly_bytes = 0
        self._unwritten: dict[object, int] = {}
        # These map each window, oldest first, to its size and the list in which its index keeps it.
        self._windows: dict[object, tuple[int, list[Any]]] = {}
        self._costly: dict[object, tuple[int, list[Any]]] = {}

    def may_postpone(self, owner: object, entry_count: int) -> bool:
        """Return whether `owner` may keep `entry_count` unwritten entries of both of a segment's
        indexes. If so, they count against the limit until the next call or `release`.
        """
        self.release(owner)
        size = entry_count * (OFFSET_ENTRY_BYTES + TIME_ENTRY_BYTES)
        if entry_count >= self.window_entries or self.unwritten_bytes + size > self._half_bytes:
            return False
        self._unwritten[owner] = size
        self.unwritten_bytes += size
        return True

    def release(self, owner: object) -> None:
        self.unwritten_bytes -= self._unwritten.pop(owner, 0)

    def keep(
        self, window: object, size: int, windows: list[Any], *, is_costly: bool = False
    ) -> None:
        """Add a window of `size` bytes to its index's `windows`, and drop the oldest as needed."""
        size += _WINDOW_OVERHEAD_BYTES
        windows.append(window)
        (self._costly if is_costly else self._windows)[window] = size, windows
        self.window_bytes += size
        self._costly_bytes += size if is_costly else 0
        if len(windows) > _WINDOWS_PER_INDEX:
            self.drop(windows[0])
        while self.window_bytes > self._half_bytes:
            is_crowded = self._costly_bytes > self._half_bytes * _COSTLY_SHARE
            self.drop(next(iter(self._costly if is_crowded else self._windows)))

    def drop(self, window: object) -> None:
        if window in self._costly:
            size, windows = self._costly.pop(window)
            self._costly_bytes -= size
        else:
            size, windows = self._windows.pop(window)
        windows.remove(window)
        self.window_bytes -= size

    def drop_all(self, windows: list[Any]) -> None:
        while windows:
            self.drop(windows[-1])

"""Describes how much of a file system is free.

This module is outside the package `disk`, because `system` must load without importing asyncio.
"""

from typing import NamedTuple

WORKING_BYTES = 256 << 10
"""The free space with which a node can start, change the metadata and delete data."""
_UNLIMITED_BYTES = 1 << 50


class DiskSpace(NamedTuple):
    """The size of a file system, and the part that this process can still use.

    Both inode counts are 0 if the file system has no limit on its files or does not report it.
    Some FUSE file systems report no size either, and then `total_bytes` is 0.
    """

    free_bytes: int
    total_bytes: int
    free_inodes: int = 0
    total_inodes: int = 0

    def or_unlimited(self) -> DiskSpace:
        """Return this space, or ample space if the file system reports no size.

        Only a failed write can show that such a file system is full.
        """
        if self.total_bytes:
            return self
        return self._replace(free_bytes=_UNLIMITED_BYTES, total_bytes=_UNLIMITED_BYTES)

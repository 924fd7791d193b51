"""Describes how much of a file system is free."""

from typing import NamedTuple

WORKING_BYTES = 256 << 10
"""The free space with which a node can start, change the metadata and delete data."""


class DiskSpace(NamedTuple):
    """The size of a file system, and the part that this process can still use.

    Both inode counts are 0 if the file system has no limit on its files or does not report it.
    Some FUSE file systems report no size either, and then `total_bytes` is 0.
    """

    free_bytes: int
    total_bytes: int
    free_inodes: int = 0
    total_inodes: int = 0

"""Preallocates disk space for growing files, to reduce the CPU cost of writes.

Without preallocation, ext4 allocates space for each page as it is written. That costs 0.25 instead
of 0.17 CPU-seconds per GB with 1 MB writes. XFS preallocates automatically and more aggressively.
The file size does not change. Where preallocation is not supported, writes are only slower.

Only file systems directly on a block device are asked. On btrfs, the call first waits for the
file's pending writes, which can block the event loop for seconds, and an overlay may be on btrfs.
"""

import os
import sys
from collections.abc import Callable
from functools import cache

FROM_BYTES = 8 << 20
"""The minimum file size for preallocation. There may be thousands of smaller files."""
_FRACTION = 8
_MAX_BYTES = 16 << 20
_MIN_FREE_RATIO = 64
"""The minimum ratio of free disk space to the size of a preallocation.

This keeps unused preallocations from filling the disk.
"""
_KEEP_SIZE = 1

Fallocate = Callable[[int, int, int, int], None]


def preallocate(fd: int, end: int) -> int:
    """Preallocate disk space for a file after position `end`, and return the number of bytes
    allocated.

    The amount is one eighth of the file's size, up to 16 MiB. Return 0 if preallocation does not
    suit the system, or would use too much of the free disk space. Raises `OSError` if it fails, and
    `ImportError` if Python lacks ctypes.
    """
    size = min(end // _FRACTION, _MAX_BYTES)
    if _usable_bytes(fd) < _MIN_FREE_RATIO * size:
        return 0
    _fallocate()(fd, _KEEP_SIZE, end, size)
    return size


def _usable_bytes(fd: int) -> int:
    """Return the free space, or 0 unless the file is directly on a block device of Linux."""
    if sys.platform == "linux" and os.major(os.fstat(fd).st_dev):
        status = os.fstatvfs(fd)
        return status.f_bavail * status.f_frsize
    return 0


@cache
def _fallocate() -> Fallocate:
    """Return a function that calls Linux's fallocate(2).

    `os.posix_fallocate` is not a substitute, because it changes the file size.
    """
    import ctypes  # noqa: PLC0415  # It loads slowly, and some Pythons lack it.

    libc = ctypes.CDLL(None, use_errno=True)
    # On 32-bit glibc, only the first takes 64-bit offsets. musl needs only the second.
    function = getattr(libc, "fallocate64", None) or libc.fallocate
    function.argtypes = (ctypes.c_int, ctypes.c_int, ctypes.c_int64, ctypes.c_int64)

    def fallocate(fd: int, mode: int, position: int, size: int) -> None:
        if function(fd, mode, position, size):
            code = ctypes.get_errno()
            raise OSError(code, os.strerror(code))

    return fallocate

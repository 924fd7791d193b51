"""Starts writing a file's data ahead of its flush, without waiting for the device.

A thread that flushes several files then does not wait for each file's data in turn, and the first
commit of the file system's journal covers them all. This needs Linux. The call makes nothing
durable, and takes no error away from the flush.
"""

import sys
from collections.abc import Callable
from contextlib import suppress
from functools import cache

_START = 2  # This is SYNC_FILE_RANGE_WRITE.


def start_writing(fd: int) -> None:
    """Pass the unwritten data of an open file to its device, where that is possible."""
    with suppress(OSError):  # No descriptor is free to import ctypes, so the next call tries again.
        if sync_file_range := _sync_file_range():
            sync_file_range(fd, 0, 0, _START)


@cache
def _sync_file_range() -> Callable[[int, int, int, int], int] | None:
    if sys.platform != "linux":
        return None
    try:
        import ctypes  # noqa: PLC0415  # It loads slowly, and some Pythons lack it.

        function = ctypes.CDLL(None).sync_file_range
    except ImportError, AttributeError:
        return None
    function.argtypes = (ctypes.c_int, ctypes.c_int64, ctypes.c_int64, ctypes.c_uint)
    return function

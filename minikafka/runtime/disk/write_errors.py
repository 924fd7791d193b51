"""Finds and reports writes that have failed after the kernel accepted them.

An fsync of each file costs seconds for thousands of partitions. On Linux, one call of syncfs(2)
flushes them all, and reports every error since its descriptor was opened.
"""

import errno
import os
import re
import sys
from typing import Final

_FIRST_RELIABLE_LINUX: Final = (5, 17)
"""Earlier kernels drop the errors of a file system's journal, and before 5.8 all errors."""
_RELIABLE_FILE_SYSTEMS: Final = (b"ext4", b"xfs")
"""Others, such as FUSE and overlayfs, may pass neither the call nor its errors on."""


def lost_write(cause: OSError, path: str) -> OSError:
    """Return the error for a file whose written data may be lost.

    It is EIO even if the disk was only full, because freeing space does not restore the data.
    """
    error = OSError(errno.EIO, f"written data may be lost ({cause.strerror})", path)
    error.__cause__ = cause
    return error


def confirm_all_writes(fd: int) -> bool:
    """Flush the file system that holds the open file `fd`.

    Return true only if it is certain that no write to that file system has failed since `fd` was
    opened, or since the last call with it. This call blocks.
    """
    if sys.platform != "linux":
        return False
    version = tuple(map(int, re.findall(r"\d+", os.uname().release)[:2]))
    try:
        import ctypes  # noqa: PLC0415  # It loads slowly, and some Pythons lack it.

        is_reliable = version >= _FIRST_RELIABLE_LINUX and _type_of(fd) in _RELIABLE_FILE_SYSTEMS
        if not is_reliable or ctypes.CDLL(None).syncfs(fd) != 0:
            return False
        # Before Linux 6.13, syncfs succeeds on an ext4 that has been shut down, but fsync fails.
        os.fsync(fd)
    except (ImportError, AttributeError, OSError):
        return False
    return True


def _type_of(fd: int) -> bytes | None:
    if sys.platform != "linux":
        return None
    device = os.fstat(fd).st_dev
    number = b"%d:%d" % (os.major(device), os.minor(device))
    with open("/proc/self/mountinfo", "rb") as mounts:
        for line in mounts:
            if line.split()[2] == number:
                return line.partition(b" - ")[2].split()[0]
    return None

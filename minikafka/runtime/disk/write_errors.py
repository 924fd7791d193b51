"""Finds and reports writes that have failed after the kernel accepted them.

An fsync of each file costs seconds for thousands of partitions. On Linux, one call of syncfs(2)
flushes them all, and reports every error since its descriptor was opened.
"""

import errno
import os
import re
import sys
from collections.abc import Iterable
from typing import Final

from minikafka.runtime.descriptors import lacks_descriptors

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


class WriteErrors(dict[str, OSError]):
    """The write errors that one disk must report again, by path. Any thread may add one.

    The kernel reports such an error only once, so a second flush would falsely succeed. The real
    disk and the simulated disk share this class.
    """

    def keep(self, error: BaseException | None) -> None:
        """Keep the error of a flush for the file's later flushes, if it may have lost data."""
        if not isinstance(error, OSError) or isinstance(error, FileNotFoundError):
            return  # A directory may have been renamed before its flush began.
        if error.filename and not lacks_descriptors(error):
            self[error.filename] = lost_write(error, error.filename)

    def raise_for(self, paths: Iterable[str]) -> None:
        """Raise the error of one of the given files, if any has one."""
        for path in paths:
            if path in self:
                raise self[path].with_traceback(None)

    def fill_in(self, paths: Iterable[str], outcomes: list[Exception | None]) -> None:
        """Replace the outcome of each file's flush with the file's error, if it has one."""
        for index, path in enumerate(paths):
            outcomes[index] = self.get(path, outcomes[index])

    def below(self, directory: str) -> list[str]:
        """Return the paths with an error that are equal to `directory` or inside it."""
        return [path for path in self.copy() if f"{path}/".startswith(f"{directory}/")]

    def move(self, source: str, target: str) -> None:
        """Keep the errors with their files after a file or directory has been renamed."""
        for path in self.below(source):
            self[target + path.removeprefix(source)] = self.pop(path)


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
    except ImportError, AttributeError, OSError:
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

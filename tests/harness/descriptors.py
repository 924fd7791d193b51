"""Lists this process's file descriptors, and closes the files that a test has abandoned."""

import os
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from stat import S_ISREG
from typing import Any

import pytest

from minikafka.runtime.disk.local_disk import LocalDisk, LocalLock


def open_descriptors() -> dict[int, os.stat_result]:
    """Return the status of each open descriptor. On Windows, the result is empty."""
    found = {}
    for path in () if sys.platform == "win32" else Path("/dev/fd").iterdir():
        with suppress(OSError):  # The listing includes its own descriptor, which is closed by now.
            found[int(path.name)] = os.fstat(int(path.name))
    return found


def open_files() -> set[tuple[int, int]]:
    """Return the descriptor and the inode number of each regular file that is open for writing.

    Read-only files do not count, because libraries cache some, such as matplotlib's fonts.
    """
    found = set()
    for fd, status in open_descriptors().items():
        if S_ISREG(status.st_mode):
            with suppress(OSError):
                os.write(fd, b"")
                found.add((fd, status.st_ino))
    return found


@contextmanager
def closing_disks() -> Iterator[None]:
    """On exit, close the files and locks of every `LocalDisk` that was created in the block.

    Tests imitate a crash by abandoning an open log. This function does what the operating system
    would do after the crash: it closes the descriptors and writes nothing.
    """
    create, lock = LocalDisk.__init__, LocalDisk.lock

    def create_and_remember(disk: LocalDisk, *arguments: Any, **options: Any) -> None:
        create(disk, *arguments, **options)
        stack.callback(_close, disk)

    def lock_and_remember(disk: LocalDisk, path: str) -> LocalLock:
        held = lock(disk, path)
        stack.callback(held.release)
        return held

    with ExitStack() as stack, pytest.MonkeyPatch.context() as patch:
        patch.setattr(LocalDisk, "__init__", create_and_remember)
        patch.setattr(LocalDisk, "lock", lock_and_remember)
        yield


def _close(disk: LocalDisk) -> None:
    disk.close()
    for file in list(disk._held.open):
        file.close_descriptor()

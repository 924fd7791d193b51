"""Files that hold disk space for the day when another program fills the disk.

There are several, because each also holds an inode, and because the other program may take
whatever is released. Kafka ignores unknown files in a log directory, but not subdirectories.

See docs/design/disks.md#ballast.
"""

import os
from contextlib import suppress
from hashlib import shake_128

from minikafka.runtime.disk import Disk

FILE_COUNT = 16
_FILES_FOR_STARTUP = 4
"""A running node leaves this many ballast files, so that it can start again."""
MAX_FILE_BYTES = 1 << 20


class Ballast:
    """The ballast files of one directory. All methods can raise `OSError`."""

    def __init__(self, disk: Disk, directory: str) -> None:
        self._disk = disk
        self._trial_path = f"{directory}/.ballast-trial"
        self._paths = [f"{directory}/.ballast-{number:02}" for number in range(FILE_COUNT)]
        # The first `_count` files are known to exist. An earlier run may have left more.
        self._count = 0
        self._saved_count = _FILES_FOR_STARTUP

    def grow(self, total_bytes: int) -> bool:
        """Provide the next file of a ballast of about `total_bytes`. Return False if all exist."""
        if self._count == FILE_COUNT:
            return False
        path, size = self._paths[self._count], min(total_bytes // FILE_COUNT, MAX_FILE_BYTES)
        if not self._disk.exists(path) or self._disk.stat(path).size < size:
            self._write(path, size)
        self._count += 1
        self._saved_count = _FILES_FOR_STARTUP
        return True

    def release(self, is_starting: bool) -> bool:
        """Remove one file. Return False if none is left, other than those saved for a start."""
        for number in reversed(range(0 if is_starting else self._saved_count, FILE_COUNT)):
            self._count = min(self._count, number)
            if self._disk.exists(self._paths[number]):
                with suppress(FileNotFoundError):
                    self._disk.unlink(self._paths[number])
                if number < self._saved_count:  # They were saved for this run.
                    self._saved_count = 0
                return True
        return False

    def exists(self) -> bool:
        return self._disk.exists(self._paths[0])

    def require_room(self, size: int) -> None:
        """Raise `OSError` unless `size` bytes fit."""
        self._write(self._trial_path, size)
        self._disk.unlink(self._trial_path)

    def _write(self, path: str, size: int) -> None:
        try:
            # A file system that compresses would need no space for zeros.
            self._disk.replace(path, shake_128(os.fsencode(path)).digest(size))
        except OSError:
            with suppress(FileNotFoundError):
                self._disk.unlink(f"{path}.tmp")
            raise

"""Files that hold disk space for the day when another program fills the disk (ADR 77).

There are several, because each also holds an inode, and because the other program may take
whatever is released. Kafka ignores unknown files in a log directory, but not subdirectories.
"""

from contextlib import suppress

from minikafka.runtime.disk import Disk

FILE_COUNT = 16
_MAX_FILE_BYTES = 1 << 20


class Ballast:
    """The ballast files of one directory. All methods can raise `OSError`."""

    def __init__(self, disk: Disk, directory: str) -> None:
        self._disk = disk
        self._paths = [f"{directory}/.ballast-{number:02}" for number in range(FILE_COUNT)]
        # The first `_count` files are known to exist. An earlier run may have left more.
        self._count = 0

    def grow(self, total_bytes: int) -> bool:
        """Provide the next file of a ballast of about `total_bytes`. Return False if all exist."""
        if self._count == FILE_COUNT:
            return False
        path, size = self._paths[self._count], min(total_bytes // FILE_COUNT, _MAX_FILE_BYTES)
        if not self._disk.exists(path) or self._disk.stat(path).size < size:
            from hashlib import shake_128  # Imported late for a faster startup.

            # A file system that compresses would need no space for zeros.
            self._disk.replace(path, shake_128(bytes([self._count])).digest(size))
        self._count += 1
        return True

    def release(self, keep_count: int) -> bool:
        """Remove one file. Return False if only the first `keep_count` files are left."""
        for number in reversed(range(keep_count, FILE_COUNT)):
            self._count = min(self._count, number)
            if self._disk.exists(self._paths[number]):
                with suppress(FileNotFoundError):
                    self._disk.unlink(self._paths[number])
                return True
        return False

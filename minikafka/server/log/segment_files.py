"""The files that belong to one segment. Their names are the same as in Kafka.

00000000000000000000.log           the 20-digit base offset and the file type
00000000000000000000.log.deleted   deleted, and removed after `file.delete.delay.ms`
00000000000000000000.log.cleaned   being written by compaction, and removed after a crash
00000000000000000000.log.swap      fully compacted, and replaces its sources after a crash
"""

from contextlib import suppress
from functools import partial

from minikafka.runtime.disk import Disk
from minikafka.runtime.slices import Wait

LOG_SUFFIX = ".log"
INDEX_SUFFIX = ".index"
TIME_INDEX_SUFFIX = ".timeindex"
TRANSACTION_INDEX_SUFFIX = ".txnindex"
KINDS = (LOG_SUFFIX, INDEX_SUFFIX, TIME_INDEX_SUFFIX, TRANSACTION_INDEX_SUFFIX)

DELETED_SUFFIX = ".deleted"
CLEANED_SUFFIX = ".cleaned"
SWAP_SUFFIX = ".swap"

_WHOLE_FILE = 2**31


class SegmentFiles:
    """The paths of the `.log` and index files of one segment.

    `file_suffix` is empty, or a temporary suffix such as `.cleaned` that follows each file name.
    """

    __slots__ = ("_base_offset", "_directory", "_file_suffix", "disk")

    def __init__(self, disk: Disk, directory: str, base_offset: int, file_suffix: str = "") -> None:
        self.disk = disk
        self._directory = directory
        self._base_offset = base_offset
        self._file_suffix = file_suffix

    def path(self, kind: str) -> str:
        return f"{self._directory}/{self._base_offset:020d}{kind}{self._file_suffix}"

    def read(self, kind: str) -> bytes:
        return self.disk.read_bytes(self.path(kind))

    def prefetch(self, kind: str, position: int = 0, size: int = _WHOLE_FILE) -> Wait:
        """Return a wait that loads a byte range of one of the files into the page cache."""
        return partial(self.disk.prefetch, self.path(kind), position, size)

    def existing(self) -> list[str]:
        """Return the paths of the segment's existing files, with the `.log` file last."""
        return [path for path in map(self.path, reversed(KINDS)) if self.disk.exists(path)]

    def rename(self, file_suffix: str) -> None:
        """Rename all files of the segment to have a new temporary suffix, such as `.swap`, or no
        suffix.

        The `.log` file is renamed last, because its name determines whether the rename counts as
        complete.
        """
        renamed = self._file_suffix
        for path in self.existing():
            self.disk.rename(path, path.removesuffix(renamed) + file_suffix)
        self._file_suffix = file_suffix

    def delete(self) -> list[str]:
        """Add the suffix `.deleted` to the segment's files and return their new paths."""
        deleted = []
        for path in map(self.path, KINDS):
            with suppress(FileNotFoundError):
                self.disk.rename(path, path + DELETED_SUFFIX)
                deleted.append(path + DELETED_SUFFIX)
        return deleted

    def remove(self) -> None:
        """Remove the segment's files immediately."""
        for path in map(self.path, KINDS):
            with suppress(FileNotFoundError):
                self.disk.unlink(path)

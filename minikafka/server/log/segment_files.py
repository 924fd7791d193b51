"""The files of one segment and their names, which are Kafka's.

00000000000000000000.log             base offset in 20 digits, and the kind of file
00000000000000000000.log.deleted     deleted, removed after `file.delete.delay.ms`
00000000000000000000.log.cleaned     being written by compaction; after a crash it is removed
00000000000000000000.log.swap        complete and durable: after a crash it replaces its sources
"""

from contextlib import suppress

from minikafka.runtime.disk import Disk

LOG_SUFFIX = ".log"
INDEX_SUFFIX = ".index"
TIME_INDEX_SUFFIX = ".timeindex"
TRANSACTION_INDEX_SUFFIX = ".txnindex"
KINDS = (LOG_SUFFIX, INDEX_SUFFIX, TIME_INDEX_SUFFIX, TRANSACTION_INDEX_SUFFIX)

DELETED_SUFFIX = ".deleted"
CLEANED_SUFFIX = ".cleaned"
SWAP_SUFFIX = ".swap"


class SegmentFiles:
    """The files of the segment that begins at `base_offset`; `file_suffix` follows their kind."""

    __slots__ = ("_base_offset", "_directory", "_file_suffix", "disk")

    def __init__(self, disk: Disk, directory: str, base_offset: int, file_suffix: str = "") -> None:
        self.disk = disk
        self._directory = directory
        self._base_offset = base_offset
        self._file_suffix = file_suffix

    def path(self, kind: str) -> str:
        """The path of one of them."""
        return f"{self._directory}/{self._base_offset:020d}{kind}{self._file_suffix}"

    def read(self, kind: str) -> bytes:
        """What one of them holds."""
        return self.disk.read_bytes(self.path(kind))

    def existing(self) -> list[str]:
        """The paths of those that exist, `.log` last."""
        return [path for path in map(self.path, reversed(KINDS)) if self.disk.exists(path)]

    def rename(self, file_suffix: str) -> None:
        """Give them another `file_suffix`: `.log` last, for with it the others count."""
        renamed = self._file_suffix
        for path in self.existing():
            self.disk.rename(path, path.removesuffix(renamed) + file_suffix)
        self._file_suffix = file_suffix

    def delete(self) -> list[str]:
        """Rename them to `.deleted`; returns their paths."""
        deleted = []
        for path in map(self.path, KINDS):
            with suppress(FileNotFoundError):
                self.disk.rename(path, path + DELETED_SUFFIX)
                deleted.append(path + DELETED_SUFFIX)
        return deleted

    def remove(self) -> None:
        """Remove them at once."""
        for path in map(self.path, KINDS):
            with suppress(FileNotFoundError):
                self.disk.unlink(path)

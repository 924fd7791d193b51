"""The files that belong to one segment. Kafka has no `.txncrc`, `.damaged` or `.recover` files.

00000000000000000000.log           the 20-digit base offset and the file type
00000000000000000000.log.deleted   deleted, and removed after `file.delete.delay.ms`
00000000000000000000.log.cleaned   being written by compaction, and removed after a crash
00000000000000000000.log.swap      fully compacted, and replaces its sources after a crash
00000000000000000000.index.*.tmp   being rebuilt, and removed after a crash
00000000000000000000.damaged       describes the damage that was found in the segment
00000000000000000000.recover       the log must be recovered from this segment on
"""

from collections.abc import Iterator
from contextlib import suppress
from functools import partial

from minikafka.runtime.disk import Disk
from minikafka.runtime.slices import Wait
from minikafka.server.log.errors import is_shortage

LOG_SUFFIX = ".log"
INDEX_SUFFIX = ".index"
TIME_INDEX_SUFFIX = ".timeindex"
TRANSACTION_INDEX_SUFFIX = ".txnindex"
CHECKSUM_SUFFIX = ".txncrc"
KINDS = (LOG_SUFFIX, INDEX_SUFFIX, TIME_INDEX_SUFFIX, TRANSACTION_INDEX_SUFFIX, CHECKSUM_SUFFIX)
DAMAGE_SUFFIX = ".damaged"
RECOVER_SUFFIX = ".recover"

DELETED_SUFFIX = ".deleted"
CLEANED_SUFFIX = ".cleaned"
SWAP_SUFFIX = ".swap"

_WHOLE_FILE = 2**31


class SegmentFiles:
    """The paths of the `.log` and index files of one segment.

    `file_suffix` is empty, or a temporary suffix such as `.cleaned` that follows each file name.
    """

    __slots__ = ("_base_offset", "_directory", "_suffixes", "disk")

    def __init__(self, disk: Disk, directory: str, base_offset: int, file_suffix: str = "") -> None:
        self.disk = disk
        self._directory = directory
        self._base_offset = base_offset
        # Each file has its own suffix, so that it can be found after `rename` has failed halfway.
        self._suffixes = dict.fromkeys(KINDS, file_suffix) if file_suffix else {}

    def with_suffix(self, file_suffix: str) -> SegmentFiles:
        return SegmentFiles(self.disk, self._directory, self._base_offset, file_suffix)

    def path(self, kind: str) -> str:
        return self._final_path(kind) + self._suffixes.get(kind, "")

    def _final_path(self, kind: str) -> str:
        return f"{self._directory}/{self._base_offset:020d}{kind}"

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
        complete. Only the other files may be missing. After an `OSError`, another call renames the
        remaining files.
        """
        for kind in reversed(KINDS):
            source, target = self.path(kind), self._final_path(kind) + file_suffix
            if source != target and (kind == LOG_SUFFIX or self.disk.exists(source)):
                self.disk.rename(source, target)
            self._suffixes[kind] = file_suffix

    def delete(self) -> Iterator[str]:
        """Add the suffix `.deleted` to the segment's files, and yield each new path.

        If the disk has no space for the longer name, the file is removed immediately instead. The
        offset index goes first, so that an index without a `.log` file shows a loss.
        """
        for path in map(self.path, (INDEX_SUFFIX, LOG_SUFFIX, *KINDS[2:])):
            try:
                self.disk.rename(path, path + DELETED_SUFFIX)
            except FileNotFoundError:
                continue
            except OSError as error:
                if not is_shortage(error):
                    raise
                with suppress(FileNotFoundError):
                    self.disk.unlink(path)
            else:
                yield path + DELETED_SUFFIX

    def remove(self, kinds: tuple[str, ...] = KINDS) -> None:
        """Remove the segment's files immediately."""
        for path in map(self.path, kinds):
            with suppress(FileNotFoundError):
                self.disk.unlink(path)

"""Saves the data that recovery, repair or a truncation of committed records removes.

The data is stored in the partition directory. The file name contains the offset of the data and the
time of its removal in milliseconds:

    00000000000000000123.1767225600000.cut

Neither minikafka nor Apache Kafka loads these files, and retention does not count them. The files
of the last five removals are kept. So are all restored files that could not be taken back, which
have `restored-` before the time. If crash recovery has found no complete batch in the data, the
name ends in `.torn.cut`. Those files have their own limit of five, so that they never evict
records. A name that ends in `.journal.cut` has batches from the journal that did not continue the
log. `minikafka dump-log` can read them all.

See docs/design/replication.md#offline-repair.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from errno import EIO
from functools import partial
from typing import Final, NamedTuple

from minikafka.runtime.disk import DataFile, Disk
from minikafka.runtime.slices import Steps
from minikafka.server.log.errors import is_shortage
from minikafka.server.log.formats.batches import WRONG_CRC
from minikafka.server.log.segments.indexing import find_offset
from minikafka.server.log.segments.log_segments import LogSegments
from minikafka.server.log.segments.scan_past_damage import Read, WholeBatch, scan_for_damage

CUT_SUFFIX: Final = ".cut"
_TORN_SUFFIX: Final = f".torn{CUT_SUFFIX}"
_CUTS_KEPT: Final = 5
_COPY_BYTES: Final = 1 << 20


class CutBytes(NamedTuple):
    """A summary of the data that is removed from a segment, up to byte position `end`.

    The record count and offsets describe the complete batches in that data. `is_torn` is true if
    the data is only the beginning of a single batch. `has_batch` is true if `dump-log` can print a
    batch from it, which includes one that only fails its CRC check.
    """

    end: int
    record_count: int = 0
    first_offset: int = -1
    last_offset: int = -1
    is_torn: bool = True
    has_batch: bool = False

    def __str__(self) -> str:
        if self.first_offset < 0:
            return "no intact batch" if self.has_batch else "no complete batch"
        offsets = f"offsets {self.first_offset} to {self.last_offset}"
        return f"{self.record_count} readable records at {offsets}"


def may_hold_records(name: str) -> bool:
    """Return whether a file name is that of a saved copy, other than a harmless torn tail."""
    return name.endswith(CUT_SUFFIX) and not name.endswith(_TORN_SUFFIX)


def examine_cut(file: DataFile, position: int, base_offset: int) -> Steps[CutBytes]:
    """Summarize a segment file from `position` on, ignoring trailing zeros from preallocation."""
    end = yield from _written_end(file, position)
    return (yield from examine_range(file.pread, position, end, base_offset))


def examine_range(read: Read, position: int, end: int, base_offset: int) -> Steps[CutBytes]:
    """Summarize the bytes of a segment file between `position` and `end`."""
    found = CutBytes(end)
    for part in scan_for_damage(read, position, end, base_offset):
        if isinstance(part, WholeBatch):
            header = part.header
            first_offset = header.base_offset if found.first_offset < 0 else found.first_offset
            count = found.record_count + header.record_count
            found = CutBytes(
                found.end, count, first_offset, header.last_offset, is_torn=False, has_batch=True
            )
        elif not part.is_torn:
            has_batch = found.has_batch or part.reason == WRONG_CRC
            found = found._replace(is_torn=False, has_batch=has_batch)
        yield
    return found


def _written_end(file: DataFile, position: int) -> Steps[int]:
    """Return the position in a segment file, at or after `position`, from which the file holds only
    preallocated zeros.

    The file is checked in blocks of 1 MiB, so the result may be up to one block too high. If the
    last block is not all zeros, return the file size.
    """

    def is_blank(start: int) -> bool:
        chunk = file.pread(_COPY_BYTES, start)
        return chunk.count(0) == len(chunk)

    if is_blank(max(position, file.size - _COPY_BYTES)):
        for start in range(position, file.size, _COPY_BYTES):
            if is_blank(start):
                return start
            yield
    return file.size


@contextmanager
def removed_on_failure(disk: Disk, copies: Sequence[str]) -> Iterator[None]:
    """Remove `copies` if the block that writes or flushes them fails, because they may be short.

    A write that a full disk has lost is raised as a shortage, because only a copy was affected.
    """
    try:
        yield
    except (OSError, GeneratorExit) as error:
        for path in copies:
            with suppress(FileNotFoundError):  # The log may have been deleted.
                disk.unlink(path)
        if isinstance(cause := error.__cause__, OSError) and is_shortage(cause):
            raise cause from None
        raise


class CutFiles:
    """Saves the data that one recovery or repair removes from the log in `directory`."""

    def __init__(
        self,
        disk: Disk,
        directory: str,
        wall_ms: int,
        *,
        is_permanent: bool = False,
        suffix: str = CUT_SUFFIX,
    ) -> None:
        self._suffix = suffix
        self._is_permanent = is_permanent
        self._disk = disk
        self._directory = directory
        self._wall_ms = wall_ms

    def for_tail(self, cut: CutBytes) -> CutFiles:
        """Return the files in which crash recovery saves `cut`."""
        suffix = CUT_SUFFIX if cut.has_batch else _TORN_SUFFIX
        return CutFiles(self._disk, self._directory, self._wall_ms, suffix=suffix)

    def keep_file(self, source: str, offset: int) -> str:
        """Rename a whole segment file to a `.cut` file and return the new path.

        The rename is durable only after `flush`.
        """
        path = self._prepare_path(offset)
        self._disk.rename(source, path)
        return path

    def keep_bytes(self, source: DataFile, start: int, end: int, offset: int) -> Steps[str]:
        """Do the work of `copy_bytes`, and block until the file is flushed."""
        path = yield from self.copy_bytes(source, start, end, offset)
        with removed_on_failure(self._disk, [path]):
            self._disk.sync_paths_now([path])
        return path

    def keep_batches(self, batches: Iterable[bytes], offset: int) -> Steps[str]:
        """Write batches to a `.cut` file, block until it is flushed, and return its path."""
        path = self._prepare_path(offset)
        with removed_on_failure(self._disk, [path]):
            with closing(self._disk.open(path)) as copy:
                for each in batches:
                    copy.append([each])
                    yield
            self._disk.sync_paths_now([path])
        return path

    def copy_bytes(self, source: DataFile, start: int, end: int, offset: int) -> Steps[str]:
        """Copy part of a segment to a `.cut` file, and return its path.

        If the copy fails or is abandoned, the partial file is removed.
        """
        path = self._prepare_path(offset)
        with removed_on_failure(self._disk, [path]), closing(self._disk.open(path)) as copy:
            for position in range(start, end, _COPY_BYTES):
                size = min(_COPY_BYTES, end - position)
                yield partial(source.prefetch, position, size)
                if len(data := source.pread(size, position)) < size:
                    raise OSError(EIO, f"the file ends before byte {end}", source.path)
                copy.append([data])
                yield copy.write_delay(self, size)
        return path

    def copy_tail(
        self,
        segments: LogSegments,
        offset: int,
        claim_space: Callable[[int], None] = lambda size: None,
    ) -> Steps[list[str]]:
        """Copy the batches from `offset` on to unflushed `.cut` files, and return their paths."""
        paths = []
        for segment in segments.from_offset(offset):
            first = max(offset, segment.base_offset)
            start = (yield from find_offset(segment, first)).position
            if start < segment.size:
                claim_space(segment.size - start)
                file = segment.open_file()
                paths.append((yield from self.copy_bytes(file, start, segment.size, first)))
        return paths

    def flush(self) -> None:
        """Flush the partition directory, so that the renaming of segments to `.cut` files is
        durable.
        """
        self._disk.fsync_dir_now(self._directory)

    def _prepare_path(self, offset: int) -> str:
        """Return the path for a new `.cut` file, and delete the `.cut` files of all but the last
        five recoveries or repairs. Torn tails and other copies are counted separately.
        """
        if self._is_permanent:  # The operator may have moved the only copy here.
            return f"{self._directory}/{offset:020d}.restored-{self._wall_ms}{CUT_SUFFIX}"
        times, is_torn = {}, self._suffix == _TORN_SUFFIX
        for name in self._disk.listdir(self._directory):
            if name.endswith(CUT_SUFFIX) and name.endswith(_TORN_SUFFIX) == is_torn:
                with suppress(ValueError):  # Keep files that the operator has renamed.
                    times[name] = int(name.split(".")[1])
        earlier = sorted(set(times.values()) - {self._wall_ms}, reverse=True)
        for name, cut_ms in times.items():
            if cut_ms in earlier[_CUTS_KEPT - 1 :]:
                self._disk.unlink(f"{self._directory}/{name}")
        return f"{self._directory}/{offset:020d}.{self._wall_ms}{self._suffix}"

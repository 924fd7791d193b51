"""What recovery or a repair takes out of a log stays beside it, for a person to look at (ADR 40).

    00000000000000000123.1767225600000.cut    the offset at which it lay, and when it was cut (ms)

Brokers, Apache Kafka among them, pass over these files, and retention does not count them. Those of
the last five cuts stay; `minikafka dump-log` reads them.
"""

from contextlib import suppress
from typing import Final, NamedTuple

from minikafka.runtime.disk import DataFile, Disk
from minikafka.server.log.damage.scan import WholeBatch, scan_for_damage

CUT_SUFFIX: Final = ".cut"
_CUTS_KEPT: Final = 5
_COPY_BYTES: Final = 1 << 20


class CutBytes(NamedTuple):
    """A part of a segment up to byte `end`, and the whole batches in it. `is_torn`: there is only
    the beginning of one batch.
    """

    end: int
    record_count: int = 0
    first_offset: int = -1
    last_offset: int = -1
    is_torn: bool = True

    def __str__(self) -> str:
        if self.first_offset < 0:
            return "no whole batch"
        offsets = f"offsets {self.first_offset} to {self.last_offset}"
        return f"{self.record_count} readable records of {offsets}"


def examine_cut(file: DataFile, position: int, base_offset: int) -> CutBytes:
    """What a segment's `.log` holds from `position` on, without the zeros of `preallocate`."""
    found = CutBytes(_written_end(file, position))
    for part in scan_for_damage(file.pread, position, found.end, base_offset):
        if isinstance(part, WholeBatch):
            header = part.header
            first_offset = header.base_offset if found.first_offset < 0 else found.first_offset
            count = found.record_count + header.record_count
            found = CutBytes(found.end, count, first_offset, header.last_offset, is_torn=False)
        elif not part.is_torn:
            found = found._replace(is_torn=False)
    return found


def _written_end(file: DataFile, position: int) -> int:
    """Of a file that ends in zeros only so much is read as it takes to get to them."""

    def is_blank(start: int) -> bool:
        chunk = file.pread(_COPY_BYTES, start)
        return chunk.count(0) == len(chunk)

    if not is_blank(max(position, file.size - _COPY_BYTES)):
        return file.size
    return next(filter(is_blank, range(position, file.size, _COPY_BYTES)), file.size)


class CutFiles:
    """Keeps what is cut from the log in `directory` at one time."""

    def __init__(self, disk: Disk, directory: str, wall_ms: int) -> None:
        self._disk = disk
        self._directory = directory
        self._wall_ms = wall_ms

    def keep_file(self, source: str, offset: int) -> str:
        """Rename a whole segment; the new path. Durable after `flush`."""
        path = self._make_room(offset)
        self._disk.rename(source, path)
        return path

    def keep_bytes(self, source: DataFile, start: int, end: int, offset: int) -> str:
        """Copy a part of a segment, durably; the path of the copy. An OSError leaves none."""
        path = self._make_room(offset)
        copy = self._disk.open(path)
        try:
            for position in range(start, end, _COPY_BYTES):
                copy.append([source.pread(min(_COPY_BYTES, end - position), position)])
        except OSError:
            self._disk.unlink(path)
            raise
        finally:
            copy.close()
        self._disk.sync_paths_now([path])
        return path

    def flush(self) -> None:
        """Make the names in the directory durable."""
        self._disk.fsync_dir_now(self._directory)

    def _make_room(self, offset: int) -> str:
        """Remove the files of the oldest cuts; the path for a new one."""
        times = {}
        for name in self._disk.listdir(self._directory):
            if name.endswith(CUT_SUFFIX):
                with suppress(ValueError):  # somebody has renamed it, and wants to keep it
                    times[name] = int(name.split(".")[1])
        earlier = sorted(set(times.values()) - {self._wall_ms}, reverse=True)
        for name, cut_ms in times.items():
            if cut_ms in earlier[_CUTS_KEPT - 1 :]:
                self._disk.unlink(f"{self._directory}/{name}")
        return f"{self._directory}/{offset:020d}.{self._wall_ms}{CUT_SUFFIX}"

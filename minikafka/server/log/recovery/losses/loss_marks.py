"""Remembers what a partition's only replica has skipped or filled, so that it can be undone.

    .skipped-0-1199       the log start offset has skipped these offsets
    .filled-2000-4999     a copy of the batches that have filled these offsets
    .expired              compaction has removed tombstones or markers since such a loss

A skipped start is a guess that the files are gone for good, so the checkpoint keeps the start
offset that DeleteRecords or retention has set. Unlike a `lost-offsets` note, a mark stays when the
operator dismisses the loss. `restored_files` undoes the losses.

See docs/design/replication.md#files-that-come-back.
"""

import re
from collections.abc import Collection, Iterable
from contextlib import closing, suppress

from minikafka.records.batch import has_valid_crc, walk
from minikafka.records.errors import CorruptRecordError
from minikafka.runtime.disk import Disk
from minikafka.server.log.errors import tolerating_shortage
from minikafka.server.log.formats.batches import NoBatchError, scan_batches
from minikafka.server.log.formats.loss_notes import noted_losses
from minikafka.server.log.formats.segment_files import LOG_SUFFIX

_SKIPPED, _FILLED, _EXPIRED = ".skipped-", ".filled-", ".expired"
_OFFSETS = re.compile(r"(\d+)-(\d+)", re.ASCII)


class LossMarks:
    """The marks among the file `names` of one log. `skipped` and `filled` are in ascending order.

    `deleted_below` is the highest start offset that is known to come from a deletion.
    """

    __slots__ = ("_directory", "_disk", "deleted_below", "filled", "has_expired", "skipped")

    def __init__(self, disk: Disk, directory: str, names: Collection[str]) -> None:
        self._disk = disk
        self._directory = directory
        self.skipped = _marked(_SKIPPED, names)
        self.filled = _marked(_FILLED, names)
        self.has_expired = _EXPIRED in names
        self.deleted_below = 0

    def final_start(self, log_start_offset: int) -> int:
        """Return the start offset to checkpoint, which is the one before the latest skips."""
        start = log_start_offset
        for lost in reversed(self.skipped):
            if lost.start < start <= lost.stop:
                start = lost.start
        return max(start, min(self.deleted_below, log_start_offset))

    def note_deletion(self, offset: int) -> None:
        """Record that the records below `offset` were deleted on purpose."""
        self.deleted_below = max(self.deleted_below, offset)

    def add_skipped(self, lost: range) -> None:
        """Mark a skipped start. A log must open on a full disk, so this tolerates a shortage."""
        if lost not in self.skipped:
            self.skipped = _in_order((*self.skipped, lost))
            with tolerating_shortage():
                self._create(self._path(_SKIPPED, lost))

    def add_filled(self, lost: range, filler: bytes) -> None:
        self._disk.replace_atomically_now(self._path(_FILLED, lost), filler)
        self.filled = _in_order({*self.filled, lost})

    def filler(self, lost: range) -> bytes:
        """Return the batches that have filled `lost`, or b"" if their copy is damaged."""
        data = self._disk.read_bytes(self._path(_FILLED, lost))
        with suppress(CorruptRecordError):
            batches = [data[at : at + header.size_bytes] for at, header in walk(data)]
            if all(map(has_valid_crc, batches)) and sum(map(len, batches)) == len(data):
                return data
        return b""

    def is_filler(self, base_offset: int, size: int) -> bool:
        """Return whether a segment holds the batches that fill a lost end, and no others."""
        return any(
            lost.start == base_offset and len(self.filler(lost)) == size > 0 for lost in self.filled
        )

    def may_be_overwritten(self, base_offset: int, next_offset: int) -> bool:
        """Return whether restoring a lost end can replace a segment between these offsets."""
        return any(base_offset < lost.stop and lost.start <= next_offset for lost in self.filled)

    def note_expiry(self) -> None:
        """Record that compaction is about to remove tombstones or transaction markers."""
        if (self.skipped or self.filled) and not self.has_expired:
            self._create(f"{self._directory}/{_EXPIRED}")
            self.has_expired = True

    def remove(self, losses: Collection[range]) -> None:
        for prefix, marked in ((_SKIPPED, self.skipped), (_FILLED, self.filled)):
            for lost in marked:
                if lost in losses:
                    self._unlink(self._path(prefix, lost))
        self.skipped = tuple(lost for lost in self.skipped if lost not in losses)
        self.filled = tuple(lost for lost in self.filled if lost not in losses)
        if self.has_expired and not (self.skipped or self.filled):
            self._unlink(f"{self._directory}/{_EXPIRED}")
            self.has_expired = False

    def remove_above(self, offset: int) -> None:
        """Prepare for a truncation, whose new records must not look like restored ones."""
        self.remove([lost for lost in (*self.skipped, *self.filled) if lost.stop > offset])

    def copy_to(self, other: LossMarks) -> None:
        """Give the marks to the log's copy in another log directory."""
        for lost in self.skipped:
            other.add_skipped(lost)
        for lost in self.filled:
            other.add_filled(lost, self.filler(lost))
        if self.has_expired:
            other.note_expiry()
        other.deleted_below = self.deleted_below

    def unmarked_notes(self, names: Collection[str]) -> list[range]:
        """Return the losses that have a `lost-offsets` note but no mark."""
        marked = (*self.skipped, *self.filled)
        return [
            lost
            for lost in noted_losses(names)
            if not any(each.start < lost.stop and lost.start < each.stop for each in marked)
        ]

    def _path(self, prefix: str, lost: range) -> str:
        return f"{self._directory}/{prefix}{lost.start}-{lost.stop - 1}"

    def _create(self, path: str) -> None:
        """Create a mark durably, because a power failure could keep only the renames after it.

        This blocks, but happens only once or twice for each loss.
        """
        self._disk.open(path).close()
        self._disk.fsync_dir_now(self._directory)

    def _unlink(self, path: str) -> None:
        with suppress(FileNotFoundError):
            self._disk.unlink(path)


def skipped_end(names: Iterable[str]) -> int:
    """Return the offset to which a log with the file `names` has skipped, or 0."""
    return max((lost.stop for lost in _marked(_SKIPPED, names)), default=0)


def has_losses(names: Collection[str]) -> bool:
    """Return whether a log with the file `names` has a mark or a note of a loss."""
    return bool(_marked(_SKIPPED, names) or _marked(_FILLED, names) or noted_losses(names))


def read_filler(disk: Disk, directory: str, lost: range) -> bytes:
    """Return the batches that have filled `lost`, or b"" if no segment begins with them."""
    path, filler = f"{directory}/{lost.start:020d}{LOG_SUFFIX}", b""
    with suppress(FileNotFoundError, NoBatchError), closing(disk.open(path, create=False)) as file:
        for _, header, batch in scan_batches(file, path, file.size):
            if header.record_count and not (header.is_control and filler):
                break
            filler += batch
            if header.next_offset >= lost.stop and (header.is_control or header.producer_id < 0):
                return filler
    return b""


def _marked(prefix: str, names: Iterable[str]) -> tuple[range, ...]:
    found = (_OFFSETS.fullmatch(name, len(prefix)) for name in names if name.startswith(prefix))
    return _in_order(range(int(each[1]), int(each[2]) + 1) for each in found if each)


def _in_order(losses: Iterable[range]) -> tuple[range, ...]:
    return tuple(sorted(losses, key=lambda lost: (lost.stop, lost.start)))

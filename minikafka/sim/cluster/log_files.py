"""Reads logs on a simulated disk without using the broker's log classes.

Flipped bits and zeroed pages are invisible here, so the checkers see what the broker has written.
"""

from collections.abc import Iterator
from typing import NamedTuple

from minikafka.records.batch import BatchHeader, has_valid_crc, walk
from minikafka.records.errors import CorruptRecordError
from minikafka.server.log.formats.checkpoints import PARTITION_METADATA
from minikafka.sim.disk import SimDisk
from minikafka.sim.inode import DirectoryNode, FileNode

_SUFFIX = ".log"


class Batch(NamedTuple):
    """The parsed header and the bytes of a record batch."""

    header: BatchHeader
    data: bytes


class LogReader:
    """A reader of one log on a simulated disk, which returns the record batches in order.

    `next_offset` is the offset at which reading continues. Set `directory` when the log has moved.
    """

    def __init__(self, disk: SimDisk, directory: str) -> None:
        self._disk = disk
        self.directory = directory
        self.next_offset = 0
        self._base = -1
        self._file: FileNode | None = None
        self._position = 0

    def rewind(self, offset: int) -> None:
        """Continue reading at `offset`, for example after the log was truncated there."""
        self.next_offset = offset
        self._base, self._file = -1, None

    def below(self, offset: int) -> Iterator[Batch]:
        """Yield the unread batches that end at or below `offset`.

        If the log starts above `next_offset`, reading continues at the log start.
        """
        while self.next_offset < offset:
            batch = self._next(offset)
            if batch is None:
                return
            self.next_offset = batch.header.next_offset
            yield batch

    def _next(self, limit: int) -> Batch | None:
        for base, node in self._segments():
            # Compaction and moves replace files, and a position is valid only in its own file.
            position = self._position if node is self._file else 0
            for batch in _batches(node, position):
                position += len(batch.data)
                if node.originals and self._is_given_up(base, node, position, batch):
                    continue
                if batch.header.next_offset > limit:
                    return None
                if batch.header.next_offset > self.next_offset:
                    self._base, self._file, self._position = base, node, position
                    return batch
        return None

    def _is_given_up(self, base: int, node: FileNode, end_position: int, batch: Batch) -> bool:
        """Return whether a fault has destroyed a batch, and a later segment has taken its offsets.

        Recovery does this with an unflushed batch that follows damage to flushed ones.
        """
        is_intact = node.data.endswith(batch.data, 0, end_position)
        return not is_intact and any(
            base < later < batch.header.next_offset
            for later, _ in segments(self._disk, self.directory)
        )

    def _segments(self) -> Iterator[tuple[int, FileNode]]:
        """Yield (base offset, file) for the log segments in which to search for the next unread
        batch.

        The most recently read segment comes first, if it still exists. Then follow the segment that
        contains `next_offset` and all later segments.
        """
        current = self._disk.names.find(_segment_path(self.directory, self._base))
        if isinstance(current, FileNode):
            yield self._base, current
        found = segments(self._disk, self.directory)
        first = max((n for n, (base, _) in enumerate(found) if base <= self.next_offset), default=0)
        yield from found[first:]


def segments(disk: SimDisk, directory: str) -> list[tuple[int, FileNode]]:
    """Return (base offset, file) for each segment in a directory, ordered by offset."""
    node = disk.names.find(directory)
    if not isinstance(node, DirectoryNode):
        return []
    names = sorted([name for name in node.names if name[-4:] == _SUFFIX])
    return [
        (int(name[:-4]), file) for name in names if isinstance(file := node.names[name], FileNode)
    ]


def holds(disk: SimDisk, directory: str, batch: Batch, *, surely: bool) -> bool:
    """Return whether a log contains `batch`. If `surely` is true, the batch must also be certain to
    survive a power loss.
    """
    for base, node in reversed(segments(disk, directory)):
        if base <= batch.header.base_offset:
            data = disk.surely(_segment_path(directory, base)) if surely else node.data
            return data is not None and data.rfind(batch.data) >= 0
    return False


def is_journaled(disk: SimDisk, directory: str, batch: Batch) -> bool:
    """Return whether a log would have `batch` after a power loss and the replay of its journal."""
    bases = [base for base, _ in segments(disk, directory) if base <= batch.header.base_offset]
    return bool(bases) and batch.data in disk.journals.replayed(_segment_path(directory, bases[-1]))


def log_end(disk: SimDisk, directory: str) -> int:
    """Return the offset that follows the last intact batch of a log on a simulated disk, or 0 if
    the log has no segments.
    """
    end = 0
    for base, node in segments(disk, directory)[-1:]:
        end = max([base, *(batch.header.next_offset for batch in _batches(node, 0))])
    return end


def durable_end(disk: SimDisk, directory: str) -> int:
    """Return the offset below which every batch would survive a power loss right now."""
    end = 0
    for base, node in segments(disk, directory):
        path = _segment_path(directory, base)
        sure = disk.journals.replayed(path) or disk.surely(path)
        if sure is None:
            return end
        end = max(end, base)
        for batch in _batches(node, 0):
            if batch.data not in sure:
                return end
            end = batch.header.next_offset
    return end


def has_durable_topic_id(disk: SimDisk, directory: str) -> bool:
    """Return whether the file partition.metadata would survive a power loss right now.

    After a restart, the broker does not use a log that has lost its topic id.
    """
    return bool(disk.surely(f"{directory}/{PARTITION_METADATA}"))


def _batches(node: FileNode, position: int) -> Iterator[Batch]:
    return intact_batches(node.undamaged(position))


def intact_batches(view: bytes) -> Iterator[Batch]:
    """Yield the batches up to the first torn one, as log recovery does."""
    try:
        for at, header in walk(view):
            batch = view[at : at + header.size_bytes]
            if not has_valid_crc(batch):
                return
            yield Batch(header, batch)
    except CorruptRecordError:
        return


def _segment_path(directory: str, base_offset: int) -> str:
    return f"{directory}/{base_offset:020}{_SUFFIX}"

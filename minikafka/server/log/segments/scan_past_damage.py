"""Scans a segment file past any damage, and reports the valid batches and the damaged ranges."""

from collections.abc import Callable, Generator, Iterator
from typing import NamedTuple

from minikafka.records.batch import ATTRIBUTES_AT, HEADER_BYTES, MAGIC, BatchHeader, read_header
from minikafka.records.crc import crc32c
from minikafka.server.log.formats.batches import WRONG_CRC, NoBatchError, check_header
from minikafka.server.log.formats.blocks import BLOCK_BYTES
from minikafka.server.log.segments.segment_indexes import MAX_RELATIVE_OFFSET

Read = Callable[[int, int], bytes]
"""A function that reads bytes from a file, given (size, position), like `DataFile.pread`."""

_MAGIC_POSITION = 16


class WholeBatch(NamedTuple):
    """A batch with a valid CRC. The CRC does not cover the base offset or the leader epoch."""

    position: int
    header: BatchHeader

    @property
    def size(self) -> int:
        return self.header.size_bytes


class Damage(NamedTuple):
    """A range of bytes that is not a valid batch.

    `is_torn` is true if the only problem is that the file ends in the middle of its last batch.
    """

    position: int
    size: int
    reason: str
    is_torn: bool = False


class Pause(NamedTuple):
    """A point at which a scan can pause. It then reads up to `BLOCK_BYTES` at `position`."""

    position: int


def scan_for_damage(
    read: Read, position: int, end: int, base_offset: int
) -> Iterator[WholeBatch | Damage]:
    """Yield the valid batches and damaged ranges between `position` and `end`, in order.

    `base_offset` is the base offset of the segment.
    """
    parts = scan_with_pauses(read, position, end, base_offset)
    return (part for part in parts if not isinstance(part, Pause))


def scan_with_pauses(
    read: Read, position: int, end: int, base_offset: int
) -> Iterator[WholeBatch | Damage | Pause]:
    """Like `scan_for_damage`, but do a bounded amount of work between two pauses."""
    while position < end:
        try:
            header = yield from _whole_batch(read, position, end)
        except NoBatchError as fault:
            resumed = yield from _next_batch(read, position, end, base_offset)
            is_torn = resumed == end and _claimed_end(read, position) > end
            yield Damage(position, resumed - position, fault.reason, is_torn)
            position = resumed
        else:
            yield WholeBatch(position, header)
            position += header.size_bytes


def _whole_batch(read: Read, position: int, end: int) -> Generator[Pause, None, BatchHeader]:
    if end - position < HEADER_BYTES:
        raise NoBatchError(position, "the file ends in the middle of a batch header")
    header = read_header(read(HEADER_BYTES, position))
    check_header(header, position, end)
    crc, batch_end = 0, position + header.size_bytes  # A damaged length can span the whole file.
    for start in range(position + ATTRIBUTES_AT, batch_end, BLOCK_BYTES):
        yield Pause(start)
        crc = crc32c(read(min(BLOCK_BYTES, batch_end - start), start), crc)
    if crc != header.crc:
        raise NoBatchError(position, WRONG_CRC)
    return header


def _claimed_end(read: Read, position: int) -> int:
    data = read(HEADER_BYTES, position)
    return position + (read_header(data).size_bytes if len(data) == HEADER_BYTES else HEADER_BYTES)


def _next_batch(
    read: Read, damaged: int, end: int, base_offset: int
) -> Generator[Pause, None, int]:
    """Return the position of the first valid batch after `damaged`, or `end` if there is none."""
    for position in _candidates(read, damaged, end):
        if isinstance(position, Pause):
            yield position
        elif damaged < position <= end - HEADER_BYTES:
            yield Pause(position)
            offset = read_header(read(HEADER_BYTES, position)).base_offset
            if 0 <= offset - base_offset <= MAX_RELATIVE_OFFSET:
                try:
                    yield from _whole_batch(read, position, end)
                except NoBatchError:
                    continue
                return position
    return end


def _candidates(read: Read, damaged: int, end: int) -> Iterator[int | Pause]:
    """Yield the positions at which a valid batch might start after a damaged batch.

    The first position is the end of the damaged batch according to its length field. It is
    preferred because a record value inside the damaged batch may look like a batch. The remaining
    positions are those at which a batch header would have the magic byte 2.
    """
    yield _claimed_end(read, damaged)
    for start in range(damaged + 1, end, BLOCK_BYTES):
        yield Pause(start)
        chunk = read(min(BLOCK_BYTES, end - start), start)
        at = chunk.find(MAGIC)
        while at >= 0:
            yield start + at - _MAGIC_POSITION
            at = chunk.find(MAGIC, at + 1)

"""Scans a segment file past any damage, and reports the valid batches and the damaged ranges."""

from collections.abc import Callable, Iterator
from typing import NamedTuple

from minikafka.records.batch import HEADER_BYTES, MAGIC, BatchHeader, has_valid_crc, read_header
from minikafka.server.log.batches import NoBatchError, check_header
from minikafka.server.log.segment import MAX_RELATIVE_OFFSET

Read = Callable[[int, int], bytes]
"""A function that reads bytes from a file, given (size, position), like `DataFile.pread`."""

_MAGIC_POSITION = 16
_SEARCH_BYTES = 1 << 20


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


def scan_for_damage(
    read: Read, position: int, end: int, base_offset: int
) -> Iterator[WholeBatch | Damage]:
    """Yield the valid batches and damaged ranges between `position` and `end`, in order.

    `base_offset` is the base offset of the segment.
    """
    while position < end:
        try:
            header = _whole_batch(read, position, end)
        except NoBatchError as fault:
            resumed = _next_batch(read, position, end, base_offset)
            is_torn = resumed == end and _claimed_end(read, position) > end
            yield Damage(position, resumed - position, fault.reason, is_torn)
            position = resumed
        else:
            yield WholeBatch(position, header)
            position += header.size_bytes


def _whole_batch(read: Read, position: int, end: int) -> BatchHeader:
    if end - position < HEADER_BYTES:
        raise NoBatchError(position, "the file ends in the middle of a batch header")
    header = read_header(read(HEADER_BYTES, position))
    check_header(header, position, end)
    if not has_valid_crc(read(header.size_bytes, position)):
        raise NoBatchError(position, "the batch does not match its CRC")
    return header


def _claimed_end(read: Read, position: int) -> int:
    data = read(HEADER_BYTES, position)
    return position + (read_header(data).size_bytes if len(data) == HEADER_BYTES else HEADER_BYTES)


def _next_batch(read: Read, damaged: int, end: int, base_offset: int) -> int:
    """Return the position of the first valid batch after `damaged`, or `end` if there is none."""
    for position in _candidates(read, damaged, end):
        if damaged < position <= end - HEADER_BYTES:
            offset = read_header(read(HEADER_BYTES, position)).base_offset
            if 0 <= offset - base_offset <= MAX_RELATIVE_OFFSET:
                try:
                    _whole_batch(read, position, end)
                except NoBatchError:
                    continue
                return position
    return end


def _candidates(read: Read, damaged: int, end: int) -> Iterator[int]:
    """Yield the positions at which a valid batch might start after a damaged batch.

    The first position is the end of the damaged batch according to its length field. It is
    preferred because a record value inside the damaged batch may look like a batch. The remaining
    positions are those at which a batch header would have the magic byte 2.
    """
    yield _claimed_end(read, damaged)
    for start in range(damaged + 1, end, _SEARCH_BYTES):
        chunk = read(min(_SEARCH_BYTES, end - start), start)
        at = chunk.find(MAGIC)
        while at >= 0:
            yield start + at - _MAGIC_POSITION
            at = chunk.find(MAGIC, at + 1)

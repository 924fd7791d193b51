"""Reads a segment file in blocks of batches, so that a long scan can pause between the blocks."""

from collections.abc import Iterator
from typing import NamedTuple

from minikafka.records.batch import HEADER_BYTES, LOG_OVERHEAD_BYTES, BatchHeader, read_header
from minikafka.server.log.formats.batches import (
    NoBatchError,
    check_header,
    old_format_reason,
    with_max_timestamp,
)

BLOCK_BYTES = 128 << 10
_BLOCK_BATCHES = 256
"""Processing this many batches takes about a millisecond."""


class Block(NamedTuple):
    """One or more consecutive batches between the byte positions `start` and `end` of a segment.

    `headers` has a (position, header) pair for each batch. `data` holds the bytes from `start` on.
    If the block is a single large batch, `data` may hold only the beginning of that batch.
    """

    start: int
    end: int
    headers: list[tuple[int, BatchHeader]]
    data: bytes

    def batches(self) -> Iterator[tuple[int, BatchHeader, memoryview]]:
        """Yield (position, header, bytes) for each batch."""
        view, start = memoryview(self.data), self.start
        for position, header in self.headers:
            at = position - start
            yield position, header, view[at : at + LOG_OVERHEAD_BYTES + header.batch_length]


def decode_block(data: bytes, start: int, stop: int, segment_size: int) -> Block:
    """Decode the batches that begin before the position `stop` in `data`, read at `start`.

    The block ends before an invalid batch. Raises `NoBatchError` if that is the first batch.
    """
    if len(data) < HEADER_BYTES:
        raise NoBatchError(start, "the file ends in the middle of a batch header")
    headers: list[tuple[int, BatchHeader]] = []
    position, data_end = start, start + len(data)
    stop = min(stop, data_end - HEADER_BYTES + 1)
    while position < stop and len(headers) < _BLOCK_BATCHES:
        header = read_header(data, position - start)
        try:
            check_header(header, position, data_end if headers else segment_size)
        except NoBatchError:
            if headers:
                break
            if reason := old_format_reason(lambda size, at: data[at : at + size], 0, header):
                raise NoBatchError(start, reason) from None
            raise
        headers.append((position, with_max_timestamp(header)))
        position += LOG_OVERHEAD_BYTES + header.batch_length
    return Block(start, position, headers, data)

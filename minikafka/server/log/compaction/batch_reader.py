"""Reads the batches of a sealed segment for compaction."""

from collections.abc import Iterator

from minikafka.records.batch import HEADER_BYTES, BatchHeader, compute_crc
from minikafka.records.limits import STORED_LIMITS
from minikafka.records.record import expand
from minikafka.records.record_sizes import ANY_RECORD_SIZE, require_record_sizes
from minikafka.runtime.slices import Steps
from minikafka.server.log.formats.batches import NoBatchError
from minikafka.server.log.segments.gaps import Gaps
from minikafka.server.log.segments.segment import Segment

_READ_AHEAD_BYTES = 512 << 10
_CHUNK_BYTES = 16 << 10
"""Small batches share one read of this size. The search for the next header reads less."""


class BatchReader:
    """Reads a segment's batches in order, and keeps the page cache ahead of them.

    The caller must call `warm` before it uses a batch that ends after the position `warm_until`.
    """

    def __init__(self, segment: Segment) -> None:
        self.segment = segment
        self.warm_until = 0
        self._chunk, self._chunk_position = b"", 0

    def warm(self, position: int, size: int) -> Steps[None]:
        """Wait until `size` bytes at `position` and the data after them are cached."""
        self.warm_until = position + size + _READ_AHEAD_BYTES - _CHUNK_BYTES
        yield from self.segment.warm(position, size + _READ_AHEAD_BYTES)

    def read(self, position: int, header: BatchHeader) -> bytes:
        """Return the batch at `position`.

        Raises `CorruptLogError` if the CRC does not match, and `OSError` if the read fails.
        """
        at, size = position - self._chunk_position, header.size_bytes
        if at < 0 or at + size > len(self._chunk):
            self._chunk = self.segment.open_file().pread(max(size, _CHUNK_BYTES), position)
            self._chunk_position, at = position, 0
        batch = self._chunk[at : at + size]
        if compute_crc(batch) != header.crc:
            reason = f"the CRC of the batch at offset {header.base_offset} is wrong"
            raise self.segment.mark_damaged(NoBatchError(position, reason))
        return batch


def complete_headers(
    segment: Segment, next_offset: int, gaps: Gaps
) -> Iterator[tuple[int, BatchHeader]]:
    """Yield (position, header) for each batch of a segment that must end at `next_offset`.

    Raises `CorruptLogError` if batches are out of order or lost, because a compacted segment would
    hide that.
    """
    end_offset = segment.base_offset
    for position, header in segment.headers():
        if header.base_offset < end_offset or (end_offset := header.next_offset) > next_offset:
            reason = f"the batch at offset {header.base_offset} is out of order"
            raise segment.mark_damaged(NoBatchError(position, reason))
        yield position, header
    gaps.mark_if_lost(segment, end_offset, next_offset)


def records_of(
    header: BatchHeader, batch: bytes, max_record_bytes: int = ANY_RECORD_SIZE
) -> tuple[bytes, int]:
    """Return the uncompressed data of a batch and the position of its first record in that data.

    An uncompressed batch is not copied. Raises `CorruptRecordError` if decompression fails,
    `DecompressionLimitError` if the batch exceeds `STORED_LIMITS`, and `OversizedRecordError` if a
    decompressed record is too large. Compaction never parses headers.
    """
    if not header.codec or not header.record_count:
        return batch, HEADER_BYTES
    data = expand(memoryview(batch), header, STORED_LIMITS)
    require_record_sizes(data, header.record_count, max_record_bytes)
    return data, 0

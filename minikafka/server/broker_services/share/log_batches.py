"""Lazily reads the batch headers in a byte range of a log file for a share fetch.

Records are decoded only to find the gaps in a small, compacted batch of which a member is about to
acquire just a part.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from typing import TYPE_CHECKING, Final

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.records.batch import HEADER_BYTES, has_valid_crc, read_header
from minikafka.records.errors import CorruptRecordError
from minikafka.records.limits import BatchLimits
from minikafka.records.record import decode_batch

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from minikafka.records.batch import BatchHeader
    from minikafka.runtime.disk import FileRegion
    from minikafka.server.log.formats.transaction_index import AbortedTransaction

_READ_BYTES: Final = 4096
"""The number of bytes to read at a time when scanning batch headers.

One read covers many small batches, but does not read much unneeded data from a large batch.
"""
_DECODING_LIMITS: Final = BatchLimits(bytes=1 << 20, records=2_000, headers=2_000)
"""The largest batch that is searched for gaps. A share fetch cannot pause while it acquires."""


class LogBatches:
    """The record batches that a share fetch has read from the log. Their headers are decoded on
    demand.

    `region` is a byte range of a log file that starts with a complete batch, and the caller must
    release it. `aborted` lists the aborted transactions whose batches must not be delivered. The
    methods raise `OSError` if a read fails, and `CORRUPT_MESSAGE` for invalid data.
    """

    __slots__ = (
        "_aborted",
        "_buffer",
        "_buffer_position",
        "_headers",
        "_last_offsets",
        "_positions",
        "_record_offsets",
        "_region",
        "first_offset",
    )

    def __init__(self, region: FileRegion, aborted: Iterable[AbortedTransaction]) -> None:
        self._region = region
        self._aborted: dict[int, list[int]] = {}
        """Maps each producer id to the offsets of its aborted transactions, as [first, last, first,
        last, ...].
        """
        for producer_id, first, last, _ in sorted(aborted):
            self._aborted.setdefault(producer_id, []).extend((first, last))
        self._buffer, self._buffer_position = b"", 0
        self._headers: list[BatchHeader] = []
        self._last_offsets: list[int] = []
        self._positions = [0]
        """The start position of each batch, followed by the end position of the last batch."""
        self._record_offsets: dict[int, list[int] | None] = {}
        """The offsets in each decoded batch, because one batch can span many available ranges."""
        if not self._read_header():
            raise KafkaError(ErrorCode.CORRUPT_MESSAGE)
        self.first_offset = self._headers[0].base_offset

    def end_of_batch(self, offset: int) -> int:
        """Return the last offset of the first batch that ends at or after `offset`.

        If all batches end before `offset`, return the last offset of the last batch.
        """
        last_offsets = self._last_offsets
        while last_offsets[-1] < offset:
            if not self._read_header():
                return last_offsets[-1]
        return last_offsets[bisect_left(last_offsets, offset)]

    def borders(self, first_offset: int, last_offset: int) -> list[int]:
        """Return the base offsets of the batches that start after `first_offset` and at or before
        `last_offset`.
        """
        headers = self._between(first_offset, last_offset)
        return [each.base_offset for each in headers if each.base_offset > first_offset]

    def aborted(self, first_offset: int, last_offset: int) -> Iterator[tuple[int, int]]:
        """Yield (first offset, last offset) for each batch between `first_offset` and `last_offset`
        that belongs to an aborted transaction.

        Abort markers are not included.
        """
        for header in self._between(first_offset, last_offset) if self._aborted else ():
            if self._is_aborted(header):
                yield max(header.base_offset, first_offset), min(header.last_offset, last_offset)

    def next_record(self, first_offset: int, last_offset: int) -> int:
        """Return the lowest offset from `first_offset` on that may hold a deliverable record.

        Transaction markers, aborted batches and the offsets that compaction has removed hold none.
        The search ends with the batch that contains or follows `last_offset`.
        """
        offset, last_offsets = first_offset, self._last_offsets
        for index in range(bisect_left(last_offsets, offset), len(last_offsets)):
            offset = self._next_in_batch(index, offset, last_offset)
            if offset <= last_offsets[index] or offset > last_offset:
                break
        return offset

    def narrow_region(self, first_offset: int, last_offset: int) -> None:
        """Shrink the log file range that a share fetch will send, so that it holds only the batches
        from `first_offset` to `last_offset`.
        """
        begin = self._positions[bisect_left(self._last_offsets, first_offset)]
        end = self._positions[bisect_left(self._last_offsets, last_offset) + 1]
        self._region.position += begin
        self._region.size = end - begin

    def _is_aborted(self, header: BatchHeader) -> bool:
        ends = self._aborted.get(header.producer_id, ())
        # After an odd number of ends, the offset lies between a first offset and its last one.
        return header.is_transactional and bisect_right(ends, header.base_offset) % 2 == 1

    def _next_in_batch(self, index: int, offset: int, last_offset: int) -> int:
        """Return the lowest offset from `offset` on at which a batch may hold a deliverable record,
        or else the offset after the batch.

        If the batch is too large or is damaged, the client reports the gap or the damage.
        """
        header = self._headers[index]
        if self._is_aborted(header):
            return header.next_offset
        if header.is_control or not header.record_count:
            # Damage can hide records this way, and reads do not verify newly written batches.
            return offset if self._read_intact(index) is None else header.next_offset
        offset = max(offset, header.base_offset)
        overlap = min(last_offset, header.last_offset) - offset + 1
        removed = header.next_offset - header.base_offset - header.record_count
        # Decoding can help only if compaction may have removed every offset of the overlap.
        if not 0 < overlap <= removed:
            return offset
        if index not in self._record_offsets:
            self._record_offsets[index] = self._decode_offsets(index)
        if (offsets := self._record_offsets[index]) is None:
            return offset
        at = bisect_left(offsets, offset)
        return offsets[at] if at < len(offsets) else header.next_offset

    def _decode_offsets(self, index: int) -> list[int] | None:
        """Return the offsets of a batch's records, or None if it is too large or is damaged."""
        if (batch := self._read_intact(index)) is None:
            return None
        try:
            return sorted(each.offset for each in decode_batch(batch, _DECODING_LIMITS))
        except CorruptRecordError:
            return None

    def _read_intact(self, index: int) -> bytes | None:
        """Return a batch if it is small enough to decode and has a valid CRC."""
        header, limits = self._headers[index], _DECODING_LIMITS
        if header.size_bytes > limits.bytes or header.record_count > limits.records:
            return None
        batch = self._region.read(self._positions[index], header.size_bytes)
        return batch if len(batch) == header.size_bytes and has_valid_crc(batch) else None

    def _between(self, first_offset: int, last_offset: int) -> list[BatchHeader]:
        begin = bisect_left(self._last_offsets, first_offset)
        end = bisect_left(self._last_offsets, last_offset) + 1
        return [each for each in self._headers[begin:end] if each.base_offset <= last_offset]

    def _read_header(self) -> bool:
        """Decode the next batch header in the fetched part of the log file. Return False if no
        further complete batch follows.
        """
        position, region = self._positions[-1], self._region
        if position + HEADER_BYTES > region.size:
            return False
        if position + HEADER_BYTES > self._buffer_position + len(self._buffer):
            self._buffer, self._buffer_position = region.read(position, _READ_BYTES), position
            if len(self._buffer) < HEADER_BYTES:
                raise KafkaError(ErrorCode.CORRUPT_MESSAGE)
        header = read_header(self._buffer, position - self._buffer_position)
        end = position + header.size_bytes
        if end < position + HEADER_BYTES:
            raise KafkaError(ErrorCode.CORRUPT_MESSAGE)
        if end > region.size:
            return False
        self._headers.append(header)
        self._last_offsets.append(header.last_offset)
        self._positions.append(end)
        return True

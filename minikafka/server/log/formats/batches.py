"""Finds and iterates over the record batches in a segment file, using few and small reads."""

import zlib
from collections.abc import Callable, Iterator
from struct import Struct
from typing import NamedTuple

from minikafka.records.batch import (
    HEADER_BYTES,
    LOG_OVERHEAD_BYTES,
    MAGIC,
    BatchHeader,
    has_valid_crc,
    read_header,
)
from minikafka.runtime.disk import DataFile
from minikafka.server.log.errors import CorruptLogError

WRONG_CRC = "the batch does not match its CRC"
OLD_FORMAT_ADVICE = (
    "keep the file, because Apache Kafka can still read it, and see "
    "docs/operating/migrating.md#move-an-existing-kafka-cluster-to-minikafka"
)

_SHORT_HEADER = Struct(">qi4xb6xi")
"""The header fields needed for a search: base offset, batch length, magic and last offset delta."""

_SHORT_HEADER_BYTES = _SHORT_HEADER.size
_SEARCH_BYTES = 4096
"""The read size for a header search, which is about the distance between two index entries."""

_SCAN_BYTES = 1 << 20
_MINIMUM_LENGTH = HEADER_BYTES - LOG_OVERHEAD_BYTES
_LEGACY_MAGICS = (0, 1)
_LEGACY_CRC_BYTES = 4
_LEGACY_MINIMUM_LENGTH = 14

_unpack_short_header = _SHORT_HEADER.unpack_from


class NoBatchError(Exception):
    """A segment file has no complete, valid record batch at the byte position `position`.

    `reason` describes what was found instead.
    """

    def __init__(self, position: int, reason: str) -> None:
        super().__init__(f"at byte {position}: {reason}")
        self.position = position
        self.reason = reason


class BatchLocation(NamedTuple):
    """Where a search for an offset has ended in a segment file.

    `position` and `size` are in bytes. If the search found no batch, `size` is 0, `position` is
    where it stopped, and both offsets are the one that it looked for.
    """

    position: int
    size: int
    base_offset: int
    last_offset: int


def find_batch(
    file: DataFile, offset: int, position: int, end: int, expected_last_offset: int, stop: int
) -> BatchLocation:
    """Scan forward from `position` to the first batch whose last offset is at least `offset`.

    The batch must begin before the position `stop`. `end` is the size of the segment.
    `expected_last_offset` is the last offset that the index records for the batch at `position`, or
    -1. Raises `NoBatchError` if the data is not a valid batch or does not match the index.
    """
    if expected_last_offset >= 0 and position >= end:
        raise NoBatchError(position, f"the index points past the end of the file ({end} bytes)")
    chunk = b""
    at = 0
    while position < stop:
        if at + _SHORT_HEADER_BYTES > len(chunk):
            chunk = file.pread(_SEARCH_BYTES, position)
            at = 0
            if len(chunk) < _SHORT_HEADER_BYTES:
                raise NoBatchError(position, "the file ends in the middle of a batch header")
        base_offset, length, magic, delta = _unpack_short_header(chunk, at)
        if magic != MAGIC or length < _MINIMUM_LENGTH or delta < 0:
            raise NoBatchError(position, f"invalid batch header: magic {magic}, length {length}")
        last_offset = base_offset + delta
        if expected_last_offset >= 0:
            if last_offset != expected_last_offset:
                raise NoBatchError(
                    position,
                    f"a batch ends at offset {last_offset}, but the index says "
                    f"{expected_last_offset}",
                )
            expected_last_offset = -1
        size = length + LOG_OVERHEAD_BYTES
        if position + size > end:
            raise NoBatchError(
                position, f"the batch length {length} extends past the end of the file"
            )
        if last_offset >= offset:
            return BatchLocation(position, size, base_offset, last_offset)
        position += size
        at += size
    return BatchLocation(position, 0, offset, offset)


def batch_holding(
    file: DataFile, offset: int, position: int, last_offset: int
) -> BatchLocation | None:
    """Return the location of the batch at `position` in a segment file, if it holds `offset`.

    `last_offset` is the batch's last offset according to the offset index. Return None if the batch
    starts after `offset`, does not end at `last_offset`, or has an invalid header.
    """
    chunk = file.pread(_SHORT_HEADER_BYTES, position)
    if len(chunk) < _SHORT_HEADER_BYTES:
        return None
    base_offset, length, magic, delta = _unpack_short_header(chunk, 0)
    if base_offset > offset or base_offset + delta != last_offset:
        return None
    if magic != MAGIC or length < _MINIMUM_LENGTH:
        return None
    return BatchLocation(position, length + LOG_OVERHEAD_BYTES, base_offset, last_offset)


def begins_with_batch(data: bytes, base_offset: int, size: int) -> bool:
    """Return whether `data` is the start of a batch at `base_offset` of at most `size` bytes."""
    if len(data) < HEADER_BYTES:
        return False
    found, length, magic, _ = _unpack_short_header(data)
    fits: bool = _MINIMUM_LENGTH <= length <= size - LOG_OVERHEAD_BYTES
    return fits and found == base_offset and magic == MAGIC


def walk_headers(file: DataFile, position: int, end: int) -> Iterator[tuple[int, BatchHeader]]:
    """Yield (position, header) for each batch between `position` and `end` in the file.

    Only the headers are read, so a large batch costs one small read. Raises `NoBatchError` if a
    batch is truncated or its header is invalid.
    """
    chunk = b""
    at = 0
    while position < end:
        if at + HEADER_BYTES > len(chunk):
            chunk = file.pread(_SEARCH_BYTES, position)
            at = 0
            if len(chunk) < HEADER_BYTES:
                raise NoBatchError(position, "the file ends in the middle of a batch header")
        header = with_max_timestamp(read_header(chunk, at))
        check_header(header, position, end)
        yield position, header
        size = header.batch_length + LOG_OVERHEAD_BYTES
        position += size
        at += size


def scan_batches(
    file: DataFile, path: str, end: int, position: int = 0
) -> Iterator[tuple[int, BatchHeader, memoryview]]:
    """Yield (position, header, bytes) for each batch from `position` on, and verify each CRC.

    Raises `NoBatchError` at the first torn or corrupt batch. Raises `CorruptLogError` for the
    message formats of Kafka 0.10 and earlier, because that is valid data which recovery must not
    truncate.
    """
    chunk = memoryview(b"")
    at = 0
    while position < end:
        if at + HEADER_BYTES > len(chunk):
            chunk, at = memoryview(file.pread(_SCAN_BYTES, position)), 0
            if len(chunk) < HEADER_BYTES:
                raise NoBatchError(position, "the file ends in the middle of a batch header")
        header = read_header(chunk, at)
        if header.magic != MAGIC and (reason := old_format_reason(file.pread, position, header)):
            raise CorruptLogError(path, position, reason)
        check_header(header, position, end)
        header = with_max_timestamp(header)
        size = header.size_bytes
        if at + size > len(chunk):
            chunk, at = memoryview(file.pread(max(size, _SCAN_BYTES), position)), 0
        batch = chunk[at : at + size]
        if not has_valid_crc(batch):
            raise NoBatchError(
                position, f"the CRC of the batch at offset {header.base_offset} is wrong"
            )
        yield position, header, batch
        position += size
        at += size


def with_max_timestamp(header: BatchHeader) -> BatchHeader:
    """Return a batch header in which a missing maximum timestamp (-1 or 0) is replaced by the base
    timestamp.

    A log has such a header if the producer omitted the maximum and the leader did not fill it in
    (docs/design/log.md#batch-validation). The header is unchanged if its base timestamp is also
    missing or holds a delete horizon.
    """
    if header.max_timestamp > 0 or header.base_timestamp <= 0 or header.has_delete_horizon:
        return header
    return header._replace(max_timestamp=header.base_timestamp)


def old_format_reason(read: Callable[[int, int], bytes], position: int, header: BatchHeader) -> str:
    """Return what to report if `read` finds a valid message in format v0 or v1, or else "".

    A v2 batch that was torn after its length field also has a zero magic byte. The legacy CRC
    distinguishes the two cases. It is stored where v2 has the leader epoch, and covers everything
    from the magic byte on.
    """
    if header.magic not in _LEGACY_MAGICS or header.batch_length < _LEGACY_MINIMUM_LENGTH:
        return ""
    crc, end = 0, position + header.size_bytes  # A damaged length can span the whole file.
    for start in range(position + LOG_OVERHEAD_BYTES + _LEGACY_CRC_BYTES, end, _SCAN_BYTES):
        crc = zlib.crc32(read(min(_SCAN_BYTES, end - start), start), crc)
    if crc != header.partition_leader_epoch & 0xFFFFFFFF:
        return ""
    return f"message format v{header.magic} is not supported, only v2 is; {OLD_FORMAT_ADVICE}"


def check_header(header: BatchHeader, position: int, end: int) -> None:
    """Raise `NoBatchError` if the header is invalid or the batch at `position` ends after `end`."""
    length = header.batch_length
    if header.magic != MAGIC or length < _MINIMUM_LENGTH or header.last_offset_delta < 0:
        raise NoBatchError(position, f"invalid batch header: magic {header.magic}, length {length}")
    if position + length + LOG_OVERHEAD_BYTES > end:
        raise NoBatchError(position, f"the batch length {length} extends past the end of the file")

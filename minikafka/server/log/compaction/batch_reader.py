"""Reads the batches of a sealed segment for compaction."""

from collections.abc import Generator

from minikafka.records.batch import HEADER_BYTES, BatchHeader, compute_crc
from minikafka.records.compression import decompress
from minikafka.records.record import DECOMPRESSED_LIMIT_BYTES
from minikafka.server.log.batches import NoBatchError
from minikafka.server.log.segment import Segment


def read_batch(segment: Segment, position: int, header: BatchHeader) -> Generator[int, None, bytes]:
    """Returns the batch at `position`, after a step that yields its size.

    Raises CorruptLogError if its CRC is wrong, OSError.
    """
    batch = segment.file.pread(header.size_bytes, position)
    yield len(batch)
    if compute_crc(batch) != header.crc:
        reason = f"the CRC of the batch at offset {header.base_offset}"
        raise segment.corrupt(NoBatchError(position, reason))
    return batch


def records_of(header: BatchHeader, batch: bytes) -> tuple[bytes, int]:
    """(data, position of the first record in it); an uncompressed batch is not copied.

    Raises CorruptRecordError, MissingExtraError.
    """
    if not header.codec or not header.record_count:
        return batch, HEADER_BYTES
    return decompress(header.codec, memoryview(batch)[HEADER_BYTES:], DECOMPRESSED_LIMIT_BYTES), 0

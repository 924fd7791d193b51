"""Hides empty markers, which are control batches whose record compaction has removed.

The format allows them, but aiokafka and kafka-python fail at one with `read_committed`. minikafka
does not write them. Those that Kafka or an earlier release wrote are served as empty data batches,
because their log may never be compacted again (ADR 40).
"""

from bisect import bisect_left

from minikafka.records.batch import (
    HEADER_BYTES,
    NO_PRODUCER_EPOCH,
    NO_PRODUCER_ID,
    BatchHeader,
    encode_batch,
    read_header,
)
from minikafka.runtime.disk import FileRegion
from minikafka.server.log.blocks import Block
from minikafka.server.log.segment import Segment

_IN_MEMORY_BYTES = 32 << 10


def as_data_batch(header: BatchHeader) -> bytes:
    """Return a data batch with the size and the offset of an empty marker, and no producer."""
    return encode_batch(
        header._replace(attributes=0, producer_id=NO_PRODUCER_ID, producer_epoch=NO_PRODUCER_EPOCH),
        b"",
    )


def note_empty_markers(segment: Segment, block: Block) -> None:
    """Add the positions of the block's empty markers to `segment.empty_markers`."""
    found = [at for at, header in block.headers if not header.record_count and header.is_control]
    if found:
        known = segment.empty_markers
        low, high = bisect_left(known, block.start), bisect_left(known, block.end)
        segment.empty_markers = (*known[:low], *found, *known[high:])


def without_empty_markers(segment: Segment, position: int, size: int) -> bytes | FileRegion:
    """Return the verified batches in a byte range of a segment, or at least the first of them."""
    known = segment.empty_markers
    first = bisect_left(known, position)
    if first == len(known) or known[first] + HEADER_BYTES > position + size:
        return segment.file.region(position, size)
    if known[first] + HEADER_BYTES > position + _IN_MEMORY_BYTES:
        return segment.file.region(position, known[first] - position)
    data = bytearray(segment.file.pread(min(size, _IN_MEMORY_BYTES), position))
    for marker in known[first : bisect_left(known, position + len(data) - HEADER_BYTES + 1)]:
        at = marker - position
        data[at : at + HEADER_BYTES] = as_data_batch(read_header(data, at))
    return bytes(data)

"""Hides empty markers, which are control batches whose record compaction has removed.

The format allows them, but aiokafka and kafka-python fail at one with `read_committed`. minikafka
does not write them. Those that Kafka or an earlier release wrote are served as empty data batches,
because their log may never be compacted again.
"""

from bisect import bisect_left
from collections.abc import Iterable

from minikafka.records.batch import (
    HEADER_BYTES,
    NO_PRODUCER_EPOCH,
    NO_PRODUCER_ID,
    BatchHeader,
    encode_batch,
    read_header,
)
from minikafka.runtime.disk import FileRegion
from minikafka.server.log.segments.segment import Segment


def as_data_batch(header: BatchHeader) -> bytes:
    """Return a data batch with the size and the offset of an empty marker, and no producer."""
    return encode_batch(
        header._replace(attributes=0, producer_id=NO_PRODUCER_ID, producer_epoch=NO_PRODUCER_EPOCH),
        b"",
    )


def note_empty_markers(segment: Segment, batches: Iterable[tuple[int, BatchHeader]]) -> None:
    """Add the positions of the empty markers among `batches` to `segment.empty_markers`.

    `batches` has the (position, header) pairs of all empty batches in a byte range, in order.
    """
    if found := [at for at, header in batches if header.is_control and not header.record_count]:
        known = segment.empty_markers
        low, high = bisect_left(known, found[0]), bisect_left(known, found[-1] + 1)
        segment.empty_markers = (*known[:low], *found, *known[high:])


def without_empty_markers(segment: Segment, position: int, size: int) -> bytes | FileRegion:
    """Return the verified batches in a byte range of a segment, up to the first empty marker. If
    the range begins with one, return only its replacement.
    """
    known = segment.empty_markers
    at = bisect_left(known, position)
    if at < len(known):
        if known[at] == position:
            return as_data_batch(read_header(segment.open_file().pread(HEADER_BYTES, position)))
        size = min(size, known[at] - position)
    return segment.open_file().region(position, size)

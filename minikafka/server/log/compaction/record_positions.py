"""Where the records of a batch begin, found without decoding them.

All functions raise MalformedRecordError or IndexError.
"""

from collections.abc import Sequence

from minikafka.records.batch import BatchHeader
from minikafka.records.boundaries import FIRST_OF_LENGTH
from minikafka.records.varint import MalformedRecordError, read_varint

RECORDS_PER_STEP = 800


def record_offsets(header: BatchHeader) -> range:
    """The base offset plus each record's index.

    That is below the real offset in a batch with gaps, but orders the records in the same way.
    """
    if header.record_count > header.last_offset_delta + 1:
        raise MalformedRecordError("more records than offsets")
    return range(header.base_offset, header.base_offset + header.record_count)


def record_bounds(data: bytes, at: int, left: int) -> Sequence[int]:
    """For one step of the `left` records from `at` on: where each begins, and the last ends."""
    bounds = [at]
    for _ in range(min(left, RECORDS_PER_STEP)):
        if (low := data[at]) < 0x80:
            at += FIRST_OF_LENGTH[low]
        elif (high := data[at + 1]) < 0x80:
            at += FIRST_OF_LENGTH[low] + high * 64
        else:
            length, at = read_varint(data, at)
            if length < 0:
                raise MalformedRecordError("negative length of a record")
            at += length
        bounds.append(at)
    if at > len(data):
        raise MalformedRecordError("the last record is cut short")
    return bounds

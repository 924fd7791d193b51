"""Where the records of a batch begin, found without decoding them.

Each record's length says where the next one begins, which takes a pass of Python for each. Records
of one layout are checked in columns instead (`records.columns`), and lie at equal distances.
All functions raise MalformedRecordError or IndexError.
"""

from collections.abc import Sequence
from typing import NamedTuple

from minikafka.records.batch import BatchHeader
from minikafka.records.boundaries import read_record
from minikafka.records.columns import FEWEST_IN_COLUMNS, Columns
from minikafka.records.varint import MalformedRecordError, read_varint

RECORDS_PER_STEP = 800

RECORD_BYTES = [
    1 << 40 if byte & 1 else 1 + (byte >> 7) + (byte & 0x7F) // 2 for byte in range(256)
]
"""What the first byte of a length of one or two bytes adds to the size of a record, the length's
own bytes included. A negative length leads out of the batch."""


class LikeRecords(NamedTuple):
    """Consecutive records of `size` bytes whose keys end `key_end` bytes into each."""

    record_count: int
    size: int
    key_end: int
    key_length: int


def record_offsets(header: BatchHeader) -> range:
    """The base offset plus each record's index.

    That is below the real offset in a batch with gaps, but orders the records in the same way.
    """
    if header.record_count > header.last_offset_delta + 1:
        raise MalformedRecordError("more records than offsets")
    return range(header.base_offset, header.base_offset + header.record_count)


def like_records(data: bytes, at: int, left: int) -> LikeRecords | None:
    """One step of the `left` records from `at` on; None unless enough are like the first."""
    if left <= FEWEST_IN_COLUMNS:
        return None
    first = read_record(data, at)
    following = min(left, RECORDS_PER_STEP) - 1
    columns = Columns(data, len(data), None)
    more = columns.run(at, first.stop, first.value_at, first.headers_at, following)
    if more < FEWEST_IN_COLUMNS:
        return None
    return LikeRecords(1 + more, first.stop - at, first.value_at - at, first.key_length)


def record_bounds(data: bytes, at: int, left: int) -> Sequence[int]:
    """For one step of the `left` records from `at` on: where each begins, and the last ends."""
    if (like := like_records(data, at, left)) is not None:
        return range(at, at + like.record_count * like.size + 1, like.size)
    bounds = [at]
    for _ in range(min(left, RECORDS_PER_STEP)):
        if (low := data[at]) < 0x80:
            at += RECORD_BYTES[low]
        elif (high := data[at + 1]) < 0x80:
            at += RECORD_BYTES[low] + high * 64
        else:
            length, at = read_varint(data, at)
            if length < 0:
                raise MalformedRecordError("negative length of a record")
            at += length
        bounds.append(at)
    if at > len(data):
        raise MalformedRecordError("the last record is cut short")
    return bounds

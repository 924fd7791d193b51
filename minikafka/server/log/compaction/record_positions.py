"""Finds the positions of the records in a batch without decoding the records.

The functions raise `MalformedRecordError` or `IndexError` for malformed batches.
"""

from collections.abc import Sequence

from minikafka.records.batch import BatchHeader
from minikafka.records.boundaries import FIRST_OF_LENGTH
from minikafka.records.varint import MalformedRecordError, read_varint, read_varlong
from minikafka.runtime.slices import Steps

RECORDS_PER_STEP = 800


def record_offsets(header: BatchHeader) -> range:
    """Return a nominal offset for each record: the batch's base offset plus the record's index.

    In a batch with gaps, this can be lower than the real offset, but the order of the records is
    the same.
    """
    if header.record_count > header.last_offset_delta + 1:
        raise MalformedRecordError("the batch has more records than offsets")
    return range(header.base_offset, header.base_offset + header.record_count)


def record_bounds(data: bytes, at: int, left: int) -> Sequence[int]:
    """Return the start positions of several consecutive records, followed by the end of the last
    record.

    The first record starts at position `at`. `left` is the number of records that remain in the
    batch. The result covers at most `RECORDS_PER_STEP` of them.
    """
    bounds = [at]
    for _ in range(min(left, RECORDS_PER_STEP)):
        if (low := data[at]) < 0x80:
            at += FIRST_OF_LENGTH[low]
        elif (high := data[at + 1]) < 0x80:
            at += FIRST_OF_LENGTH[low] + high * 64
        else:
            length, at = read_varint(data, at)
            if length < 0:
                raise MalformedRecordError("a record has a negative length")
            at += length
        bounds.append(at)
    if at > len(data):
        raise MalformedRecordError("the last record of the batch is truncated")
    return bounds


def check_records(data: bytes, at: int, offsets: range) -> Steps[None]:
    """Raise `MalformedRecordError` unless `data` has a record for each offset from position `at`.

    This slow check shows whether the data is the reason why a faster parser has failed. Like those
    parsers, it does not read the headers of a record.
    """
    for _ in offsets:
        try:
            length, at = read_varint(data, at)
            end = at + length
            _, at = read_varlong(data, at + 1)
            _, at = read_varint(data, at)
            for _field in ("key", "value"):
                length, at = read_varint(data, at)
                at += max(length, 0)
        except IndexError:
            raise MalformedRecordError("the last record of the batch is truncated") from None
        if not at < end <= len(data):
            raise MalformedRecordError("the fields of a record do not match its declared length")
        at = end
        yield

"""Checks the record boundaries in a batch body. This is the expensive part of validation.

A record consists of a varint length, one byte of attributes, a varlong timestamp delta, a varint
offset delta, a varint key length and the key, a varint value length and the value, and a varint
header count and the headers. All varints are zig-zag encoded. A body is well-formed if the fields
of each record add up to exactly the record's length, and the records add up to exactly the body's
length.

`read_record` is the reference parser. `walk_records` is a fast path that skips fields of common
widths by table lookup. It falls back to `read_record` whenever the fields do not end where the
record ends.
"""

from contextlib import suppress
from itertools import repeat
from typing import NamedTuple

from minikafka.protocol.types import Buffer
from minikafka.records.varint import (
    MalformedRecordError,
    read_varint,
    read_varlong,
    skip_headers,
    varint,
)

_COPY_UP_TO_BYTES = 16 << 20
"""Bodies up to this size are copied to `bytes`, which is faster to index than a memoryview.

Larger bodies are not copied, because that would double their memory use.
"""

# These tables map each byte of a varint length to the number of bytes to skip, including the varint
# itself. An unusual encoding maps to a position outside the body, which causes an IndexError.
_OUT_OF_BOUNDS = 1 << 40
FIRST_OF_LENGTH = [_OUT_OF_BOUNDS if b & 1 else 1 + (b >> 7) + (b & 0x7F) // 2 for b in range(256)]
SECOND_OF_LENGTH = [b << 6 if b < 0x80 else _OUT_OF_BOUNDS for b in range(256)]
# These tables handle one-byte lengths and map wider lengths to 0. A negative length means null,
# which is not allowed for a header key.
_FIELD = [0 if b >= 0x80 else 1 if b & 1 else 1 + b // 2 for b in range(256)]
_HEADER_KEY = [_OUT_OF_BOUNDS if b & 1 else _FIELD[b] for b in range(256)]
_HEADER_COUNT = [-1 if b & 1 or b >= 0x80 else b // 2 for b in range(256)]


class RecordParts(NamedTuple):
    """The positions of a record's fields in the batch body, and its timestamp and offset deltas."""

    stop: int
    timestamp_delta: int
    offset_delta: int
    key_at: int
    """The position of the key's length prefix in the batch body.

    Similarly, `value_at` is the position of the value's length, and `headers_at` is the position of
    the header count.
    """
    key_length: int
    """The length of the key, or a negative number for null. The same applies to `value_length`."""
    value_at: int
    value_length: int
    headers_at: int


# A function call for each field would double the running time.
def walk_records(body: Buffer, count: int) -> tuple[int, int, bool]:  # noqa: C901, PLR0915  # See above.
    """Check that `body` contains exactly `count` well-formed records. `count` must be at least 1.

    Return the largest timestamp delta, the smallest timestamp delta (both in ms), and whether any
    key is null. Offset deltas and record contents are not checked. Raises `MalformedRecordError`
    for a malformed body.
    """
    end = len(body)
    data = body.tobytes() if type(body) is memoryview and end <= _COPY_UP_TO_BYTES else body
    first, second, field = FIRST_OF_LENGTH, SECOND_OF_LENGTH, _FIELD
    largest, smallest, has_null_key = -(1 << 64), 1 << 64, False
    start, last_stamp = 0, -1
    for _ in repeat(None, count):
        try:
            byte = data[start]
            if byte < 0x80:
                stop, at = start + first[byte], start + 2
            else:
                stop, at = start + first[byte] + second[data[start + 1]], start + 3
            stamp = data[at]
            if stamp >= 0x80:
                at += 1
                stamp += 2 * second[data[at]] - 0x80
            at += 2
            if data[at - 1] >= 0x80:  # the offset delta
                at += 1 if data[at] < 0x80 else 2 if data[at + 1] < 0x80 else _OUT_OF_BOUNDS
            key_byte = data[at]
            at += field[key_byte] or _wide_field(data, at)
            byte = data[at]
            at += field[byte] or first[byte] + second[data[at + 1]]
            headers = _HEADER_COUNT[data[at]]
            at += 1
            while headers > 0:
                at += _HEADER_KEY[data[at]] or _wide_field(data, at)
                at += field[data[at]] or _wide_field(data, at)
                headers -= 1
            if at != stop or stop > end or headers or stamp >= 1 << 14:
                raise IndexError
        except IndexError:
            stop, delta, _, _, key_length, _, _, _ = read_record(data, start)
            stamp, key_byte = (delta << 1) ^ (delta >> 63), key_length < 0
        if key_byte & 1:
            has_null_key = True
        if stamp != last_stamp:
            last_stamp = stamp
            delta = (stamp >> 1) ^ -(stamp & 1)
            if delta > largest:
                largest = delta
            if delta < smallest:
                smallest = delta
        start = stop
    if start != end:
        raise MalformedRecordError("the batch has unexpected bytes after its last record")
    return largest, smallest, has_null_key


def _wide_field(data: Buffer, at: int) -> int:
    """Return the encoded size of a key or header field that has a two-byte length prefix."""
    return FIRST_OF_LENGTH[data[at]] + SECOND_OF_LENGTH[data[at + 1]]


def offsets_in_order(data: Buffer, count: int) -> bool:
    """Return whether the offset deltas of the `count` records in a well-formed batch body are 0, 1,
    2 and so on.
    """
    start = 0
    for index in range(count):
        length, at = read_varint(data, start)
        start = at + length
        at += 1
        while data[at] >= 0x80:
            at += 1
        expected = varint(index)
        at += 1
        if data[at : at + len(expected)] != expected and read_varint(data, at)[0] != index:
            return False
    return True


def has_more_than(data: Buffer, count: int, max_records: int, max_headers: int) -> bool:
    """Return whether a batch body with `count` records has more than `max_records` records or more
    than `max_headers` headers in total.

    The scan stops as soon as a limit is exceeded, or at the first malformed field. It ignores each
    record's length prefix, as Kafka does in a compressed batch.
    """
    if count > max_records:
        return True
    at = header_count = 0
    with suppress(IndexError, MalformedRecordError):
        for _ in range(count):
            _, at = read_varint(data, at)
            _, at = read_varlong(data, at + 1)
            _, at = read_varint(data, at)
            for _field in ("key", "value"):
                length, at = read_varint(data, at)
                at += max(length, 0)
            header_count += read_varint(data, at)[0]
            if header_count > max_headers:
                return True
            at = skip_headers(data, at)
    return False


def read_record(data: Buffer, start: int) -> RecordParts:
    """Parse the record at position `start` of a batch body, accepting varints of any valid width.

    Raises `MalformedRecordError` if the record is malformed.
    """
    try:
        try:
            length, at = read_varint(data, start)
        except MalformedRecordError as error:
            raise MalformedRecordError(error.reason, unreadable_length=True) from None
        stop = at + length
        if stop > len(data):
            raise MalformedRecordError("a record extends past the end of its batch")
        timestamp_delta, at = read_varlong(data, at + 1)
        offset_delta, at = read_varint(data, at)
        key_at = at
        key_length, at = read_varint(data, at)
        value_at = at + max(key_length, 0)
        value_length, at = read_varint(data, value_at)
        headers_at = at + max(value_length, 0)
        at = skip_headers(data, headers_at)
    except IndexError:
        raise MalformedRecordError("the batch ends in the middle of a record") from None
    if at != stop:
        raise MalformedRecordError("the fields of a record do not match its declared length")
    return RecordParts(
        stop,
        timestamp_delta,
        offset_delta,
        key_at,
        key_length,
        value_at,
        value_length,
        headers_at,
    )

"""Walks the record boundaries of a batch body: the part of validation that costs time.

A record is: varint length, attributes (1 byte), varlong timestamp delta, varint offset delta,
varint key length and key, varint value length and value, varint header count and headers; all
varints zig-zag. A body is sound when the fields of each record fill its length exactly, and the
records the body.

`read_record` says what a sound record is. `walk_records` steps over the fields of the usual widths
by tables, and asks `read_record` about every record in which that does not come out at its end.
"""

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
"""Bodies up to this size are copied to `bytes`, which is cheaper to index than a view; larger ones
would double their memory."""

# By one byte of a length: how many bytes it stands for, the length's own included. What is not as
# usual leads out of the body, to an IndexError.
_NOWHERE = 1 << 40
FIRST_OF_LENGTH = [_NOWHERE if b & 1 else 1 + (b >> 7) + (b & 0x7F) // 2 for b in range(256)]
SECOND_OF_LENGTH = [b << 6 if b < 0x80 else _NOWHERE for b in range(256)]
# Lengths of one byte; 0 for wider ones. A negative one is null, which a header's key must not be.
_FIELD = [0 if b >= 0x80 else 1 if b & 1 else 1 + b // 2 for b in range(256)]
_HEADER_KEY = [_NOWHERE if b & 1 else _FIELD[b] for b in range(256)]
_HEADER_COUNT = [-1 if b & 1 or b >= 0x80 else b // 2 for b in range(256)]


class RecordParts(NamedTuple):
    """Where the parts of one record lie in its body, and what its deltas are."""

    stop: int
    timestamp_delta: int
    offset_delta: int
    key_at: int
    """Where the key length begins; so for value and headers."""
    key_length: int
    """Negative for null; so for the value."""
    value_at: int
    value_length: int
    headers_at: int


def walk_records(body: Buffer, count: int) -> tuple[int, int, bool]:  # noqa: C901, PLR0915 -- one loop: a call for each field would double its time
    """Check that `body` holds exactly `count` sound records (at least one).

    Returns the largest and the smallest timestamp delta (ms), and whether a key is null. Offset
    deltas may be anything, contents too. Raises MalformedRecordError.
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
                at += 1 if data[at] < 0x80 else 2 if data[at + 1] < 0x80 else _NOWHERE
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
        raise MalformedRecordError("bytes left over after the last record")
    return largest, smallest, has_null_key


def _wide_field(data: Buffer, at: int) -> int:
    """The bytes of a key or header whose length takes two."""
    return FIRST_OF_LENGTH[data[at]] + SECOND_OF_LENGTH[data[at + 1]]


def offsets_in_order(data: Buffer, count: int) -> bool:
    """Whether the offset deltas of a sound body of `count` records are 0, 1, 2 and so on."""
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


def read_record(data: Buffer, start: int) -> RecordParts:
    """The record at `start`, whatever the widths of its varints.

    Raises MalformedRecordError when there is no sound one.
    """
    try:
        try:
            length, at = read_varint(data, start)
        except MalformedRecordError as error:
            raise MalformedRecordError(error.reason, unreadable_length=True) from None
        stop = at + length
        if stop > len(data):
            raise MalformedRecordError("record longer than what is left of the batch")
        timestamp_delta, at = read_varlong(data, at + 1)
        offset_delta, at = read_varint(data, at)
        key_at = at
        key_length, at = read_varint(data, at)
        value_at = at + max(key_length, 0)
        value_length, at = read_varint(data, value_at)
        headers_at = at + max(value_length, 0)
        at = skip_headers(data, headers_at)
    except IndexError:
        raise MalformedRecordError("batch ends within a record") from None
    if at != stop:
        raise MalformedRecordError("record whose fields do not fill its length")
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

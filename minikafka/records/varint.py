"""Encodes and decodes the zig-zag varints in records (KIP-98, based on Protocol Buffers)."""

from collections.abc import Iterable
from itertools import chain, cycle, islice, repeat
from operator import add

from minikafka.protocol.types import Buffer

INT64_BITS = (1 << 64) - 1
ANY_COUNT = 1 << 31
"""A limit that no count or length in a batch can reach."""


class MalformedRecordError(Exception):
    """The body of a batch does not contain the records that the batch header declares.

    `unreadable_length` is true if a record's length prefix is longer than five bytes. Kafka returns
    a different error code in that case.
    """

    def __init__(self, reason: str, *, unreadable_length: bool = False) -> None:
        super().__init__(reason)
        self.reason = reason
        self.unreadable_length = unreadable_length


def int64(number: int) -> int:
    """Wrap a number around to a signed 64-bit integer, like Java's `long` arithmetic."""
    return ((number + (1 << 63)) & INT64_BITS) - (1 << 63)


def read_varint(data: Buffer, position: int) -> tuple[int, int]:
    """Read a 32-bit varint and return its value and the next position.

    Like Kafka, accept up to five bytes and drop the excess bits. Raises `MalformedRecordError` if
    the varint is longer, and `IndexError` if it is truncated.
    """
    byte = data[position]
    if byte < 0x80:
        return (byte >> 1) ^ -(byte & 1), position + 1
    shift = value = 0
    for at in range(position, position + 5):
        byte = data[at]
        value |= (byte & 0x7F) << shift
        if byte < 0x80:
            value &= 0xFFFFFFFF
            return (value >> 1) ^ -(value & 1), at + 1
        shift += 7
    raise MalformedRecordError("a varint is longer than five bytes")


def read_varlong(data: Buffer, position: int) -> tuple[int, int]:
    """Read a 64-bit varint and return its value and the next position.

    Like Kafka, accept up to ten bytes and drop the excess bits. Raises `MalformedRecordError` if
    the varint is longer, and `IndexError` if it is truncated.
    """
    shift = value = 0
    for at in range(position, position + 10):
        byte = data[at]
        value |= (byte & 0x7F) << shift
        if byte < 0x80:
            value &= INT64_BITS
            return (value >> 1) ^ -(value & 1), at + 1
        shift += 7
    raise MalformedRecordError("a varlong is longer than ten bytes")


def _encode(number: int) -> bytes:
    zigzag = ((number << 1) ^ (number >> 63)) & INT64_BITS
    out = bytearray()
    while zigzag > 0x7F:
        out.append(zigzag & 0x7F | 0x80)
        zigzag >>= 7
    out.append(zigzag)
    return bytes(out)


_BYTES = [bytes((byte,)) for byte in range(256)]
_FIRST_BYTES = _BYTES[0x80::2]
TABLE = _BYTES[:0x80:2] + [first + last for last in _BYTES[1:0x80] for first in _FIRST_BYTES]
"""The precomputed varints of one or two bytes, which encode the numbers 0 to 8,191."""
_TABLE_BELOW = len(TABLE)
NULL_LENGTH = _encode(-1)


def varints_below(count: int) -> Iterable[bytes]:
    """Return the varints of the numbers from 0 to `count` - 1, in order."""
    if count <= _TABLE_BELOW:
        return TABLE[:count]
    # Each run of 64 numbers differs only in the first byte, so the rest is encoded once.
    rests = (repeat(_encode(number)[1:], 64) for number in range(_TABLE_BELOW, count, 64))
    return islice(chain(TABLE, map(add, cycle(_FIRST_BYTES), chain.from_iterable(rests))), count)


def varint(number: int) -> bytes:
    """Encode a number of at most 64 bits as a zig-zag varint."""
    if 0 <= number < _TABLE_BELOW:
        return TABLE[number]
    return _encode(number)


def skip_headers(data: Buffer, position: int, max_count: int = ANY_COUNT) -> int:
    """Return the position after the record headers that start at `position`.

    Raises `MalformedRecordError` for an invalid header count or a null header key, and `IndexError`
    if the headers are truncated.
    """
    count, at = read_varint(data, position)
    if count < 0 or count > len(data) - at or count > max_count:
        raise MalformedRecordError("a record has an invalid number of headers")
    for _ in range(count):
        length = data[at]
        if length & 1:
            raise MalformedRecordError("a record header has a null key")
        if length < 0x80:
            at += 1 + (length >> 1)
        else:
            length, at = read_varint(data, at)
            at += length
        length = data[at]
        if length < 0x80:
            at += 1 if length & 1 else 1 + (length >> 1)
        else:
            length, at = read_varint(data, at)
            at += max(length, 0)
    return at

"""Decodes only the values or the keys of a batch, which is faster than decoding whole records.

A record consists of its length, attributes, timestamp delta, offset delta, key length, key, value
length, value and headers. Lengths and deltas are zigzag varints. This module reports no errors. An
inconsistent batch is left to `minikafka.records.record`, which explains what is wrong.

See docs/design/sdk.md#record-encoding.
"""

from minikafka.records.record import FIRST_BYTE, ONE_BYTE, SECOND_BYTE, read_bytes
from minikafka.records.varint import MalformedRecordError, read_varint


def decode_values(body: bytes, count: int) -> list[bytes | None] | None:
    """Return the values of the `count` records in the decompressed body of a record batch.

    Return None if the body is malformed.
    """
    values: list[bytes | None] = []
    short, low, high = ONE_BYTE, FIRST_BYTE, SECOND_BYTE
    at = 0
    try:
        for _ in range(count):
            if (length := low[body[at]] + high[body[at + 1]]) >= 0:
                at += 2
            else:
                length, at = read_varint(body, at)
            stop = at + length
            at += 1
            while body[at] >= 0x80:  # timestamp delta
                at += 1
            at += 1
            while body[at] >= 0x80:  # offset delta
                at += 1
            if (length := short[body[at + 1]]) >= 0:
                at += length + 2
            else:
                at = read_bytes(body, at + 1)[1]
            value: bytes | None
            if (length := low[body[at]] + high[body[at + 1]]) >= 0:
                value = body[at + 2 : (at := at + (length + 2))]
            else:
                value, at = read_bytes(body, at)
            if at >= stop:
                return None
            values.append(value)
            at = stop
    except MalformedRecordError, IndexError:
        return None
    return values if at == len(body) and count >= 0 else None


def decode_keys(body: bytes, count: int) -> list[bytes | None] | None:
    """Like `decode_values`, but return the keys."""
    # One loop with a flag for both would slow `decode_values` by about 3 %.
    keys: list[bytes | None] = []
    short, low, high = ONE_BYTE, FIRST_BYTE, SECOND_BYTE
    at = 0
    try:
        for _ in range(count):
            if (length := low[body[at]] + high[body[at + 1]]) >= 0:
                at += 2
            else:
                length, at = read_varint(body, at)
            stop = at + length
            at += 1
            while body[at] >= 0x80:  # timestamp delta
                at += 1
            at += 1
            while body[at] >= 0x80:  # offset delta
                at += 1
            key: bytes | None
            if (length := short[body[at + 1]]) >= 0:
                key = body[at + 2 : (at := at + (length + 2))]
            else:
                key, at = read_bytes(body, at + 1)
            if at >= stop:
                return None
            keys.append(key)
            at = stop
    except MalformedRecordError, IndexError:
        return None
    return keys if at == len(body) and count >= 0 else None


def has_no_negative_delta(body: bytes, count: int) -> bool:
    """Return True if the body is known to have no timestamp before its batch's base timestamp."""
    low, high = FIRST_BYTE, SECOND_BYTE
    at = 0
    try:
        for _ in range(count):
            if (length := low[body[at]] + high[body[at + 1]]) >= 0:
                at += 2
            else:
                length, at = read_varint(body, at)
            if body[at + 1] & 1 or length < 0:  # A zigzag varint's lowest bit is its sign.
                return False
            at += length
    except MalformedRecordError, IndexError:
        return False
    return at == len(body)

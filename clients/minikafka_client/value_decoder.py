"""Cuts the values out of a record batch, for a third of what whole records cost (ADR 27).

A record is: length, attributes, timestamp delta, offset delta, key length, key, value length,
value, headers. Lengths and deltas are zigzag varints. Nothing is refused here: a batch that does
not add up is left to `minikafka.records.record`, which says what is wrong with it.
"""

from minikafka.records.record import FIRST_BYTE, ONE_BYTE, SECOND_BYTE, read_bytes
from minikafka.records.varint import MalformedRecordError, read_varint


def decode_values(body: bytes, count: int) -> list[bytes | None] | None:
    """The values of the `count` records in a decompressed body; None if they do not fit it."""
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
    except (MalformedRecordError, IndexError):
        return None
    return values if at == len(body) and count >= 0 else None

"""A validation fast path for batches of equally sized values without keys or headers.

Load generators send only such batches. Apart from the values and timestamps, the body of such a
batch is identical to a template. One strided slice extracts the same byte from every record, so a
few slices are enough to compare the whole body with the template. This module never rejects a
batch. A body that differs from the template is checked by `boundaries.walk_records`.

See docs/design/requests.md#fast-paths.
"""

from collections.abc import Callable
from functools import lru_cache
from operator import itemgetter

from minikafka.protocol.types import Buffer
from minikafka.records.boundaries import FIRST_OF_LENGTH, SECOND_OF_LENGTH, read_record
from minikafka.records.varint import NULL_LENGTH, varint

_MIN_RECORDS = 8
_ONE_BYTE_OFFSETS, _TWO_BYTE_OFFSETS = 64, 8192
_LEAST_RECORD_BYTES = 7
_DELTA = [(byte >> 1) ^ -(byte & 1) for byte in range(0x80)]

_Model = tuple[Callable[[bytes], object], object, list[slice]]
"""A template for quickly validating a batch of equally sized records.

It consists of a function that extracts all bytes except values and timestamps from a batch body,
the expected result of that function, and the slices that select the timestamp deltas.
"""


def walk_repeats(body: Buffer, count: int) -> tuple[int, int, bool] | None:
    """Quickly validate a batch body whose records have equally sized values and no keys or headers.

    Return the largest timestamp delta, the smallest timestamp delta, and True (meaning that a key
    is null). Return None if this fast path does not apply, in which case the caller must use
    `walk_records`.
    """
    if not _MIN_RECORDS <= count <= _TWO_BYTE_OFFSETS or len(body) < count * _LEAST_RECORD_BYTES:
        return None
    size = FIRST_OF_LENGTH[body[0]] + (SECOND_OF_LENGTH[body[1]] if body[0] >= 0x80 else 0)
    wider = count - _ONE_BYTE_OFFSETS if count > _ONE_BYTE_OFFSETS else 0
    if len(body) != count * size + wider or (model := _model(size, count)) is None:
        return None
    structure, expected, stamp_columns = model
    data = bytes(body)
    stamps = b"".join(map(data.__getitem__, stamp_columns))
    if structure(data) != expected or not stamps.isascii():
        return None
    deltas = sorted(map(_DELTA.__getitem__, set(stamps)))
    return deltas[-1], deltas[0], True


@lru_cache(maxsize=256)
def _model(size: int, count: int) -> _Model | None:
    """Build the template of a batch body with `count` records that have values of equal size.

    `size` is the encoded size of the first record in bytes. Return None if no such template can be
    built for that size.
    """
    lengths = range(max(size - _LEAST_RECORD_BYTES - 2, 0), size)
    value_bytes = next((each for each in lengths if len(_record(0, each)) == size), None)
    if value_bytes is None:
        return None
    body = bytearray()
    columns: list[slice] = []
    stamp_columns: list[slice] = []
    # From offset delta 64 on, each record is one byte longer.
    for offsets in (range(count)[:_ONE_BYTE_OFFSETS], range(_ONE_BYTE_OFFSETS, count)):
        if not offsets:
            break
        start = len(body)
        body += b"".join([_record(offset, value_bytes) for offset in offsets])
        parts = read_record(body, start)
        if parts.stop - start != size + (start > 0):
            return None  # The record's length prefix has also grown by a byte.
        stamp_at = parts.key_at - len(varint(offsets[0])) - 1
        for at in (*range(start, parts.headers_at - value_bytes), parts.headers_at):
            column = slice(at, len(body), parts.stop - start)
            (stamp_columns if at == stamp_at else columns).append(column)
    structure = itemgetter(*columns)
    return structure, structure(bytes(body)), stamp_columns


def _record(offset: int, value_bytes: int) -> bytes:
    fields = b"\0\0" + varint(offset) + NULL_LENGTH + varint(value_bytes) + bytes(value_bytes + 1)
    return varint(len(fields)) + fields

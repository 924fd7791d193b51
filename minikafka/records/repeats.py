"""Spares the walk over records of one size, which is all that load generators send (ADR 26).

Such a body equals a model in every byte but for contents and timestamps. Byte j of all its records
is one strided slice, so a few slices compare them all. Nothing is accepted or refused here: one
record for each timestamp is left for `boundaries.walk_records` to judge.
"""

from collections.abc import Callable
from functools import lru_cache
from operator import itemgetter
from typing import NamedTuple

from minikafka.protocol.types import Buffer
from minikafka.records.boundaries import read_record
from minikafka.records.varint import varint

_FEWEST_RECORDS = 24
_MOST_BYTES = 2 << 20
_ONE_BYTE_OFFSETS, _TWO_BYTE_OFFSETS = 64, 8192


class _Model(NamedTuple):
    """A body of `size` bytes whose `structure(body)` is `expected`.

    Its records lie in `runs` of equal distance, which the width of their offset deltas divides:
    (where the run begins, the slice of its timestamp deltas).
    """

    size: int
    structure: Callable[[bytes], object]
    expected: object
    runs: list[tuple[int, slice]]


def without_repeats(body: Buffer, count: int) -> tuple[Buffer, int]:
    """A body and its count of which a walk finds the same; mostly the given ones.

    Raises MalformedRecordError as `read_record` does for the first record.
    """
    if not _FEWEST_RECORDS <= count <= _TWO_BYTE_OFFSETS or len(body) > _MOST_BYTES:
        return body, count
    first = read_record(body, 0)
    if not 0 <= len(body) - count * first.stop <= 2 * count or first.headers_at + 1 < first.stop:
        return body, count
    model, data = _model(first.key_length, first.value_length, count), bytes(body)
    if len(data) != model.size or model.structure(data) != model.expected:
        return data, count
    kept = {}
    for start, column in model.runs:
        stamps = data[column]
        if not stamps.isascii():  # of more than one byte
            return data, count
        for stamp in set(stamps):
            at = start + stamps.index(stamp) * column.step
            kept[stamp] = data[at : at + column.step]
    return b"".join(kept.values()), len(kept)


@lru_cache(maxsize=256)
def _model(key_length: int, value_length: int, count: int) -> _Model:
    """Of `count` records without headers whose timestamp deltas take one byte."""
    key_bytes, value_bytes = max(key_length, 0), max(value_length, 0)
    fields = varint(key_length) + bytes(key_bytes) + varint(value_length) + bytes(value_bytes + 1)
    body, columns, runs = bytearray(), [], []
    for offsets in filter(
        None, (range(count)[:_ONE_BYTE_OFFSETS], range(_ONE_BYTE_OFFSETS, count))
    ):
        start = len(body)
        for offset in offsets:
            record = b"\0\0" + varint(offset) + fields
            body += varint(len(record)) + record
        parts = read_record(body, start)
        stamp_at = parts.key_at - len(varint(offsets[0])) - 1
        head = range(start, parts.value_at - key_bytes)
        for at in (*head, *range(parts.value_at, parts.headers_at - value_bytes), parts.headers_at):
            column = slice(at, len(body), parts.stop - start)
            if at == stamp_at:
                runs.append((start, column))
            else:
                columns.append(column)
    structure = itemgetter(*columns)
    return _Model(len(body), structure, structure(bytes(body)), runs)

"""Compares the segment files of a partition's replicas byte for byte."""

import struct
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import NamedTuple

from harness.brokers.segments import segment_files

_HEAD = struct.Struct(">qi")
_HEAD_BYTES = 12
_LAST_OFFSET_DELTA_AT = 23


class StoredBatch(NamedTuple):
    base_offset: int
    last_offset: int
    content: bytes


def stored_batches(log_dir: Path, topic: str, partition: int) -> Iterator[StoredBatch]:
    """Yield the complete batches of a replica, regardless of where its segments are split."""
    for path in segment_files(log_dir, topic, partition):
        data, position = path.read_bytes(), 0
        while position + _HEAD_BYTES <= len(data):
            base_offset, length = _HEAD.unpack_from(data, position)
            end = position + _HEAD_BYTES + length
            if length <= 0 or end > len(data):
                break  # A kill has left the last batch incomplete.
            (delta,) = struct.unpack_from(">i", data, position + _LAST_OFFSET_DELTA_AT)
            yield StoredBatch(base_offset, base_offset + delta, data[position:end])
            position = end


def assert_equal(log_dirs: Iterable[Path], topic: str, partition: int, high_watermark: int) -> None:
    """Assert that all replicas reach the high watermark and hold the same batches below it."""
    first: list[StoredBatch] | None = None
    for log_dir in log_dirs:
        found = [
            batch
            for batch in stored_batches(log_dir, topic, partition)
            if batch.base_offset < high_watermark
        ]
        end = found[-1].last_offset + 1 if found else 0
        where = f"{topic}-{partition} in {log_dir}"
        assert end == high_watermark, f"{where} ends at {end}, not {high_watermark}"
        if first is None:
            first = found
        differing = [mine for mine, other in zip(found, first, strict=True) if mine != other]
        assert not differing, f"{where} differs at {differing[0].base_offset}"

"""Lookups by timestamp apply `max.decompressed.message.bytes` to the records that they read."""

from pathlib import Path

import pytest
from unit.log.making import append, open_log, record_at
from unit.records.raw import WALL_MS

from minikafka.records.builder import build_batch
from minikafka.records.compression import Codec
from minikafka.records.errors import OversizedRecordError


def test_lookup_fails_only_if_it_reaches_the_oversized_record(tmp_path: Path) -> None:
    log = open_log(tmp_path / "t-0", max_decompressed_message_bytes=1000)
    records = [(WALL_MS + n, None, bytes(size), ()) for n, size in enumerate((1, 5000, 1))]
    append(log, memoryview(bytearray(build_batch(records, codec=Codec.GZIP))))
    found = record_at(log, WALL_MS)
    assert found is not None
    assert found.offset == 0
    for timestamp in (WALL_MS + 1, WALL_MS + 2):
        with pytest.raises(OversizedRecordError):
            record_at(log, timestamp)
    with pytest.raises(OversizedRecordError):
        record_at(log, None)

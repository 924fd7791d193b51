"""Compares the SDK's record encoding and decoding with aiokafka's pure Python implementation."""

from random import Random

import pytest
from aiokafka.record.default_records import (  # type: ignore[import-untyped]  # it has no types
    _DefaultRecordBatchBuilderPy,
    _DefaultRecordBatchPy,
)

from minikafka.records.batch import TRANSACTIONAL_BIT, read_header
from minikafka.records.builder import RecordFields, encode_headers, encode_payload, key_and_value
from minikafka.records.compression import Codec
from minikafka_client import FetchedBatch
from minikafka_client.producer.batch import ProducerBatch, ProducerIdAndEpoch
from minikafka_client.producer.record import check_headers

# These lengths are near the points where a varint grows or exceeds the lookup table.
LENGTHS = (None, 0, 1, 14, 50, 63, 64, 300, 1023, 1024, 8191, 8192)
NAMES = ("", "sent", "größe", "n" * 64, "n" * 1024)
SHAPES = [(1, LENGTHS), (2, LENGTHS), (200, LENGTHS), (8200, LENGTHS[:4])]


def random_records(count: int, lengths: tuple[int | None, ...]) -> list[RecordFields]:
    random = Random(count)

    def data() -> bytes | None:
        length = random.choice(lengths)
        return None if length is None else random.randbytes(length)

    records: list[RecordFields] = []
    for _ in range(count):
        timestamp_ms = (1 << 40) + random.choice([0, 0, 1, -1, 63, 64, 8191, 8192, -9000, 1 << 35])
        (header_count,) = random.choices([0, 1, 3, 64], [50, 50, 10, 1])
        headers = tuple((random.choice(NAMES), data()) for _ in range(header_count))
        records.append((timestamp_ms, data(), data(), headers))
    return records


@pytest.mark.parametrize(("count", "lengths"), SHAPES)
@pytest.mark.parametrize("attributes", [Codec.NONE, Codec.GZIP | TRANSACTIONAL_BIT])
def test_aiokafka_reads_what_the_producer_writes(
    count: int, lengths: tuple[int | None, ...], attributes: int
) -> None:
    records = random_records(count, lengths)
    batch = ProducerBatch("t", 0, 0.0, 1.0)
    batch.sequence = 9
    for timestamp_ms, key, value, headers in records:
        payload = encode_payload(key, value, encode_headers(check_headers(headers)))
        assert key_and_value(payload) == (key, value)
        batch.append(timestamp_ms, payload)
    read = _DefaultRecordBatchPy(batch.encode(attributes, ProducerIdAndEpoch(7, 3)))
    assert read.validate_crc()
    assert (read.producer_id, read.producer_epoch, read.base_sequence) == (7, 3, 9)
    assert (read.attributes, read.max_timestamp) == (attributes, max(r[0] for r in records))
    found = [(r.offset, (r.timestamp, r.key, r.value, tuple(r.headers))) for r in read]
    assert found == list(enumerate(records))
    assert [batch.metadata(n).timestamp_ms for n in range(count)] == [r[0] for r in records]


@pytest.mark.parametrize(("count", "lengths"), SHAPES)
def test_the_consumer_reads_what_aiokafka_writes(
    count: int, lengths: tuple[int | None, ...]
) -> None:
    records = random_records(count, lengths)
    builder = _DefaultRecordBatchBuilderPy(2, 0, False, -1, -1, -1, 1 << 30)
    for offset, (timestamp_ms, key, value, headers) in enumerate(records):
        builder.append(offset, timestamp_ms, key, value, list(headers))
    data = memoryview(bytes(builder.build()))
    batch: FetchedBatch = FetchedBatch(("t", 4), data, read_header(data), 0, count)
    assert list(batch) == [("t", 4, offset, *each) for offset, each in enumerate(records)]
    assert batch.values() == [each[2] for each in records]

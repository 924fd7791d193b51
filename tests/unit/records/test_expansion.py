"""A small compressed batch cannot make the leader parse millions of records or headers."""

import tracemalloc
from contextlib import suppress
from functools import partial
from random import Random

import pytest
from unit.records.raw import WALL_MS, batch, gzip, gzipped, record

from minikafka.protocol.errors import ErrorCode
from minikafka.records import compression
from minikafka.records.batch import HEADER_BYTES
from minikafka.records.compression import Codec, compress, decompress
from minikafka.records.errors import (
    CorruptRecordError,
    DecompressionLimitError,
    OversizedBatchError,
)
from minikafka.records.validation import InvalidRecordsError, ProduceRules, validate

COMPACTED = ProduceRules(compacted=True)
MANY_HEADERS = {"header_count": 600_000, "tail": b"\0\0" * 600_000}


@pytest.mark.parametrize(
    "records",
    [
        [record(value=bytes(10))] * 100_001,
        [record(**MANY_HEADERS)],
        [record(length=1), record(1, **MANY_HEADERS)],
    ],
    ids=["records", "headers", "headers after a wrong length"],
)
def test_too_many_records_or_headers_are_refused(records):
    with pytest.raises(InvalidRecordsError) as caught:
        validate(memoryview(bytearray(gzipped(records))), COMPACTED, WALL_MS)
    assert caught.value.code == ErrorCode.MESSAGE_TOO_LARGE


def unchecked_causes(sent, **rules):
    causes = []
    batch, rules = memoryview(bytearray(sent)), ProduceRules(**rules)
    validate(batch, rules, WALL_MS, "t-0", lambda _, excess: causes.append(excess.unit))
    assert batch == sent
    return causes


@pytest.mark.parametrize("codec", list(Codec)[1:])
def test_ordinary_batch_is_checked_up_to_8_mib(codec):
    invalid = partial(batch, compress=partial(compress, codec), attributes=codec)
    beyond = invalid(body=bytes((8 << 20) + 1))
    assert unchecked_causes(beyond) == ["bytes"]
    assert unchecked_causes(invalid(body=bytes(2001)), decompression_bytes=2000) == ["bytes"]
    for sent, rules in [
        (invalid(body=bytes(8 << 20)), {}),
        (invalid(body=bytes((8 << 20) + 1), base_timestamp=WALL_MS - 5001), {}),
        (beyond, {"max_message_bytes": 9 << 20}),
        (beyond, {"compacted": True}),
    ]:
        with pytest.raises(InvalidRecordsError, match="INVALID_RECORD"):
            unchecked_causes(sent, **rules)


SMALL_NODE = {"decompression_bytes": 2 << 20, "max_message_bytes": 50 << 20}


def peak_of_validation(sent, rules, on_unchecked=None):
    compression.keep_freed_memory()
    tracemalloc.start()
    try:
        with suppress(OversizedBatchError):
            validate(sent, rules, WALL_MS, "t-0", on_unchecked)
        return tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()


def large_batch(codec, value, **header):
    compressor = partial(compress, codec)
    return batch([record(value=value)], compress=compressor, attributes=codec, **header)


@pytest.mark.parametrize("codec", list(Codec)[1:])
@pytest.mark.parametrize("age_ms", [0, 60_000])
@pytest.mark.parametrize("random_bytes", [0, 1_500_000, 8 << 20])
def test_optional_check_stays_within_the_memory_budget(codec, age_ms, random_bytes):
    value = Random(0).randbytes(random_bytes).ljust(9 << 20, b"\0")
    sent = large_batch(codec, value, base_timestamp=WALL_MS - age_ms)
    stored, rules, causes = memoryview(bytearray(sent)), ProduceRules(**SMALL_NODE), []
    peak_bytes = peak_of_validation(stored, rules, lambda _, excess: causes.append(excess.reason))
    assert peak_bytes < 3 * rules.decompression_bytes
    assert stored == sent
    assert causes == [DecompressionLimitError(rules.decompression_bytes).message]


@pytest.mark.parametrize("codec", [Codec.GZIP, Codec.SNAPPY])
def test_tiny_blocks_do_not_take_a_check_beyond_the_memory_budget(codec):
    def in_single_bytes(body):
        return b"".join(compress(codec, body[at : at + 1]) for at in range(len(body)))

    sent = batch([record(value=bytes(10_000))], compress=in_single_bytes, attributes=codec)
    rules = ProduceRules(decompression_bytes=len(sent))
    assert decompress(codec, sent[HEADER_BYTES:], len(sent)) == record(value=bytes(10_000))
    assert peak_of_validation(memoryview(bytearray(sent)), rules) < 2 * rules.decompression_bytes


@pytest.mark.parametrize("codec", list(Codec)[1:])
@pytest.mark.parametrize(
    ("rules", "header"),
    [
        ({"compacted": True}, {}),
        ({"max_record_bytes": 4 << 20}, {}),
        ({"compression_type": "uncompressed"}, {}),
        ({}, {"max_timestamp": -1}),
    ],
    ids=["compacted", "record size", "conversion", "no maximum timestamp"],
)
def test_necessary_check_may_exceed_the_memory_budget(codec, rules, header):
    sent = memoryview(bytearray(large_batch(codec, Random(0).randbytes(3 << 20), **header)))
    rules = ProduceRules(**SMALL_NODE, **rules)
    _, stored = validate(sent, rules, WALL_MS, "t-0", lambda *_: pytest.fail("not checked"))
    assert stored.max_timestamp == WALL_MS


def test_small_maximum_size_keeps_a_necessary_check_within_the_memory_budget():
    sent = memoryview(bytearray(large_batch(Codec.GZIP, bytes(20 << 20))))
    assert peak_of_validation(sent, ProduceRules(**SMALL_NODE, compacted=True)) > 20 << 20
    rules = ProduceRules(decompression_bytes=2 << 20, max_message_bytes=2 << 20, compacted=True)
    assert peak_of_validation(sent, rules) < 3 * rules.decompression_bytes


@pytest.mark.parametrize("codec", [Codec.GZIP, Codec.SNAPPY])
def test_conversion_needs_half_the_maximum_size_to_stay_within_the_memory_budget(codec):
    budget = SMALL_NODE["decompression_bytes"]

    def peak_with_largest_batch(limit):
        sent = memoryview(bytearray(large_batch(codec, Random(0).randbytes(limit - 60_000))))
        rules = {"decompression_bytes": budget, "max_message_bytes": limit}
        return peak_of_validation(sent, ProduceRules(**rules, compression_type="lz4"))

    assert peak_with_largest_batch(budget // 2) < 3 * budget < peak_with_largest_batch(budget)


def test_only_an_unchecked_batch_keeps_a_maximum_timestamp_that_is_too_low():
    records = [record(), record(1, delta=60_000, value=bytes(3 << 20))]
    sent = gzipped(records, base_timestamp=WALL_MS - 60_000)
    for rules, expected_ms in (SMALL_NODE, WALL_MS - 60_000), ({}, WALL_MS):
        _, stored = validate(memoryview(bytearray(sent)), ProduceRules(**rules), WALL_MS)
        assert stored.max_timestamp == expected_ms


def test_ordinary_batch_with_too_many_records_or_headers_is_stored():
    assert unchecked_causes(gzipped([record(value=bytes(10))] * 100_001)) == ["records"]
    assert unchecked_causes(gzipped([record(**MANY_HEADERS)])) == ["headers"]


@pytest.mark.parametrize(
    ("codec", "body"),
    [
        (Codec.SNAPPY, b"\xff\xff\xff\x7f rubbish"),
        (
            Codec.LZ4,
            b"\x04\x22\x4d\x18\x60\x40\x82" + (b"\0\1\0\0" + b"\xff" * 256) * 200 + bytes(4),
        ),
        (Codec.ZSTD, b"\x28\xb5\x2f\xfd\0\x58" + b"\x24\0\0\xff\xff\xff\xff" * 100 + b"\1\0\0"),
    ],
    ids=["snappy", "lz4", "zstd"],
)
def test_invalid_data_does_not_pass_for_an_oversized_batch(codec, body):
    with pytest.raises(DecompressionLimitError):
        decompress(codec, body, 8 << 20)
    with pytest.raises(InvalidRecordsError, match="UNKNOWN_SERVER_ERROR"):
        unchecked_causes(batch(body=body, attributes=codec))


def test_batch_may_expand_far_beyond_the_maximum_size():
    records = [record(n, value=bytes(10_000), headers=[(b"a", b"b")]) for n in range(1000)]
    _, header = validate(memoryview(bytearray(gzipped(records))), COMPACTED, WALL_MS)
    assert header.record_count == 1000


def test_later_gzip_members_may_have_any_size():
    parts = [b"first", b"", batch([record(n) for n in range(9000)]), b"last"]
    data = b"".join(map(gzip, parts))
    assert decompress(Codec.GZIP, data + b"trailing", 1 << 20) == b"".join(parts)
    with pytest.raises(CorruptRecordError, match="truncated"):
        decompress(Codec.GZIP, data[:-1], 1 << 20)


def test_record_size_limit_applies_only_to_compressed_batches():
    """Apache Kafka 4.4 has the same boundary: the record's length field may equal the limit."""
    rules = ProduceRules(max_record_bytes=107)
    fits, too_large = ([record(), record(1, key=b"k", value=bytes(size))] for size in (99, 100))
    validate(memoryview(bytearray(gzipped(fits))), rules, WALL_MS)
    validate(memoryview(bytearray(batch(too_large))), rules, WALL_MS)
    with pytest.raises(InvalidRecordsError) as caught:
        validate(memoryview(bytearray(gzipped(too_large))), rules, WALL_MS)
    assert caught.value.code == ErrorCode.INVALID_RECORD


@pytest.mark.parametrize("member_count", [1, 2])
def test_gzip_output_may_span_several_parts(monkeypatch, member_count):
    monkeypatch.setattr(compression, "_GZIP_PART_BYTES", 64)
    for size in (63, 64, 65, 128, 5000):
        for content in (bytes(size), Random(size).randbytes(size)):
            data, whole = gzip(content) * member_count, content * member_count
            assert decompress(Codec.GZIP, data, len(whole)) == whole
            with pytest.raises(DecompressionLimitError):
                decompress(Codec.GZIP, data, len(whole) - 1)

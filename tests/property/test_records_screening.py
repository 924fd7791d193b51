"""Screening passes only batches that validation accepts unchanged, and it passes the usual ones."""

from itertools import product
from random import Random

import pytest

from minikafka.records import boundaries, screening
from minikafka.records.batch import HEADER_BYTES, encode_batch, read_header, rewrite_crc
from minikafka.records.builder import build_batch
from minikafka.records.compression import Codec
from minikafka.records.layouts import KnownLayouts
from minikafka.records.rules import ProduceRules
from minikafka.records.screening import screen
from minikafka.records.validation import require_one_batch, validate

NOW_MS = 1_800_000_000_000
UNUSUAL_RULES = [
    {"max_message_bytes": 150},
    {"segment_bytes": 150},
    {"compression_type": "lz4"},
    {"compression_type": "uncompressed"},
    {"timestamp_type": "LogAppendTime"},
    {"before_max_ms": 100},
    {"after_max_ms": 100},
    {"compacted": True},
]


def random_batch(draw):
    """Valid, or with one byte changed, mostly in the header and under a fitting CRC."""
    start_ms = draw.choice([NOW_MS, NOW_MS, NOW_MS - 99, NOW_MS + 99, 0, -2])
    spread_ms, key = draw.choice([0, 0, 2, 200]), draw.choice([None, b"k"])
    records = [
        (start_ms + draw.randint(-spread_ms, spread_ms), key, b"value", ())
        for _ in range(draw.choice([1, 3, 20]))
    ]
    producer = draw.choice([{}, {"producer_id": 7, "producer_epoch": 0, "base_sequence": 0}])
    codec = draw.choice([Codec.NONE, Codec.NONE, Codec.LZ4, Codec.ZSTD])
    batch = bytearray(build_batch(records, codec=codec, **producer))
    if draw.random() < 0.7:
        batch[draw.randrange(draw.choice([HEADER_BYTES, len(batch)]))] ^= 1 << draw.randrange(8)
    if draw.random() < 0.9:
        rewrite_crc(batch)
    return bytes(batch)


@pytest.mark.parametrize("settings", [{}, *UNUSUAL_RULES], ids=str)
def test_what_passes_is_valid_as_it_is(settings):
    draw, rules, passed = Random(str(settings)), ProduceRules(**settings), 0
    for _ in range(3000):
        batch, version = random_batch(draw), draw.choice([6, 7])
        if screened := screen([memoryview(batch)], 5, rules, version, NOW_MS):
            one = require_one_batch(memoryview(bytearray(batch)), version)
            stored, header = validate(one, rules, NOW_MS)
            assert stored == batch
            end, time_ms, size = 5 + header.record_count, header.max_timestamp, len(batch)
            has_producer = header.producer_id >= 0 or header.is_transactional
            sequenced = [header._replace(base_offset=5)] if has_producer else []
            assert screened == ([5, end], [(end - 1, time_ms, size)], size, time_ms, sequenced)
            passed += 1
    assert passed > 100 or "timestamp_type" in settings


def test_a_batch_without_records_does_not_pass():
    batch = build_batch([(NOW_MS, None, b"v", ())], codec=Codec.LZ4)
    header = read_header(batch)._replace(record_count=0, last_offset_delta=-1)
    assert screen([memoryview(encode_batch(header, b""))], 0, ProduceRules(), 7, NOW_MS) is None


@pytest.mark.parametrize("codec", Codec)
def test_usual_batches_pass_unless_a_damaged_one_is_among_them(codec):
    good = memoryview(build_batch([(NOW_MS + n, None, b"v", ()) for n in range(20)], codec=codec))
    assert screen([good, good], 0, ProduceRules(), 7, NOW_MS)[0] == [0, 20, 40]
    assert screen([good, good[:-1], good], 0, ProduceRules(), 7, NOW_MS) is None


def uniform_batch(key, headers=(), step_ms=0, fill=b"v"):
    """Records of one size; without keys, two such runs."""
    values = [fill * 70] * 9 + [fill * 3] * 9
    if key:
        values = values[:9]
    return build_batch([(NOW_MS + n * step_ms, key, v, headers) for n, v in enumerate(values)])


def passes(*batches, **settings):
    return screen(map(memoryview, batches), 0, ProduceRules(**settings), 7, NOW_MS) is not None


@pytest.fixture
def no_layouts(monkeypatch):
    monkeypatch.setattr(boundaries, "_known", KnownLayouts())


LAYOUTS = [(None, ()), (b"key", ()), (b"k", (("name", b"content"),))]


@pytest.mark.parametrize("step_ms", [0, 1])
@pytest.mark.parametrize(("key", "headers"), LAYOUTS)
def test_records_of_a_known_layout_are_not_walked(key, headers, step_ms, no_layouts, monkeypatch):
    assert passes(*[uniform_batch(key, headers, step_ms)] * 2)
    monkeypatch.delattr(screening, "walk_records")
    assert passes(uniform_batch(key, headers, fill=b"w"))


@pytest.mark.parametrize(("key", "headers"), LAYOUTS)
def test_a_skeleton_overlooks_no_wrong_bit(key, headers, no_layouts):
    good = uniform_batch(key, headers)
    for at, bit in product(range(len(good)), range(8)):
        batch = bytearray(good)
        batch[at] ^= 1 << bit
        rewrite_crc(batch)
        boundaries._known.clear()
        when_walked = passes(batch)
        boundaries._known.clear()
        assert passes(good, good)
        assert passes(good, batch) == when_walked, (at, bit)


def test_a_skeleton_holds_for_its_size_count_and_topic_only(no_layouts):
    good = uniform_batch(None)
    header, body = read_header(good), good[HEADER_BYTES:]
    assert passes(good, good)
    assert not passes(good, compacted=True)
    assert not passes(good, encode_batch(header, body + b"\0"))
    fewer = header._replace(record_count=17, last_offset_delta=16)
    assert not passes(good, encode_batch(fewer, body))

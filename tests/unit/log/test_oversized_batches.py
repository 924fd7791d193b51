"""Lookups and compaction stay small and correct when a stored batch expands beyond their limits."""

import tracemalloc
from collections.abc import Iterator
from contextlib import contextmanager
from random import Random

import pytest
from unit.log.compacting import clean, end_transaction, put, rows, shape, texts
from unit.log.making import NOW_MS, append, open_log, record_at, stored
from unit.records.raw import batch, gzip, gzipped, record, varint

from minikafka.records import compression
from minikafka.records.builder import build_batch
from minikafka.records.compression import Codec
from minikafka.records.limits import BatchLimits
from minikafka.runtime.disk.local_disk import LocalDisk
from minikafka.server.log.compaction import batch_reader
from minikafka.server.log.reading import lookups

LATER_MS = NOW_MS + 10 * 86_400_000
FILLER = ("filler", "x" * 2000)


def store(log, raw):
    append(log, memoryview(bytearray(raw)))
    log.roll(NOW_MS)


def huge_value(mib=400):
    """Build a batch with one record of `mib` MiB, without holding that many bytes."""
    start = b"\0\0\0\2k" + varint(mib << 20)
    start = varint(len(start) + (mib << 20) + 1) + start
    body = gzip(start) + gzip(bytes(1 << 20)) * mib + gzip(b"\0")
    return batch(body=body, attributes=1, base_timestamp=NOW_MS)


def many_headers():
    headers = {"header_count": 8_000_000, "tail": b"\0\1" * 8_000_000}
    return gzipped([record(**headers)], base_timestamp=NOW_MS)


@contextmanager
def memory_below(mib: int) -> Iterator[None]:
    tracemalloc.start()
    try:
        yield
        assert tracemalloc.get_traced_memory()[1] < mib << 20
    finally:
        tracemalloc.stop()


@pytest.fixture
async def disk():
    made = LocalDisk()
    yield made
    made.close()


@pytest.fixture
def log(tmp_path, disk):
    made = open_log(tmp_path / "t-0", disk=disk, cleanup_policy="compact")
    yield made
    made.close()


@pytest.fixture(params=["bytes", "records"])
def low_limits(request, monkeypatch):
    """Make a compressed batch oversized if it has `FILLER` and another record."""
    limits = BatchLimits(1000, 9, 9) if request.param == "bytes" else BatchLimits(9000, 1, 9)
    monkeypatch.setattr(batch_reader, "STORED_LIMITS", limits)
    monkeypatch.setattr(lookups, "PRODUCED_LIMITS", limits)


def put_oversized(log, *pairs, **options):
    put(log, *pairs, FILLER, codec=Codec.GZIP, **options)


def without_filler(log):
    return [text for text in texts(log) if "filler" not in text]


async def clean_until_tombstones_expire(disk, log):
    first_dirty = await clean(disk, log)
    for wall_ms in (LATER_MS, 2 * LATER_MS):
        first_dirty = await clean(disk, log, first_dirty, wall_ms=wall_ms)
    assert first_dirty == log.log_end_offset


@pytest.mark.parametrize("build", [huge_value, many_headers])
async def test_memory_stays_small(disk, log, build):
    store(log, raw := build())
    with memory_below(130):
        assert record_at(log, NOW_MS).offset == record_at(log, None).offset == 0
        assert await clean(disk, log) == 1
    assert stored(log)[16:] == raw[16:]


@pytest.mark.usefixtures("low_limits")
async def test_lookups_skip_no_record(log):
    put(log, ("a", "1"))
    put_oversized(log, ("b", "1"), ("c", "1"), timestamp=NOW_MS + 10)
    put(log, ("d", "1"), timestamp=NOW_MS + 11)
    for timestamp in (NOW_MS + 1, NOW_MS + 11, NOW_MS + 12, None):
        assert record_at(log, timestamp).offset == 1
    assert record_at(log, NOW_MS + 13) is None


@pytest.mark.usefixtures("low_limits")
async def test_lookup_in_an_uncompressed_batch_is_always_exact(log):
    put(log, *[FILLER] * 1200)
    assert record_at(log, NOW_MS + 1100).offset == 1100


@pytest.mark.usefixtures("low_limits")
async def test_later_tombstones_stay_and_everything_else_is_compacted(disk, log):
    put(log, ("early", "1"), ("early", None), ("a", "1"))
    put_oversized(log, ("deleted", "1"), ("only here", "1"))
    put(log, ("deleted", None), ("a", "2"), ("a", "3"))
    await clean_until_tombstones_expire(disk, log)
    assert without_filler(log) == ["3 deleted=1", "4 only here=1", "6 deleted=-", "8 a=3"]


@pytest.mark.usefixtures("low_limits")
async def test_tombstone_in_the_batch_stays_with_the_value_that_it_deletes(disk, log):
    put(log, ("deleted", "1"))
    put_oversized(log, ("deleted", None))
    put(log, ("a", "1"))
    await clean_until_tombstones_expire(disk, log)
    assert without_filler(log) == ["0 deleted=1", "1 deleted=-", "3 a=1"]


@pytest.mark.usefixtures("low_limits")
async def test_no_key_returns_if_a_later_release_can_read_the_batch(disk, log, monkeypatch):
    put_oversized(log, ("deleted", "1"))
    put(log, ("deleted", None))
    put(log, ("a", "1"))
    first_dirty = await clean(disk, log)
    monkeypatch.undo()
    for days in range(1, 5):
        first_dirty = await clean(disk, log, first_dirty, wall_ms=days * LATER_MS)
    assert without_filler(log) == ["3 a=1"]


@pytest.mark.usefixtures("low_limits")
@pytest.mark.parametrize("committed", [False, True])
async def test_only_a_committed_batch_stays_and_keeps_its_marker(disk, log, committed):
    put_oversized(log, ("a", "1"), producer=(7, 0, 0), transactional=True)
    end_transaction(log, 7, 0, committed=committed)
    put(log, ("a", None))
    put(log, ("b", "1"))
    await clean_until_tombstones_expire(disk, log)
    assert without_filler(log) == (["0 a=1", "3 a=-", "4 b=1"] if committed else ["4 b=1"])
    assert not committed or (2, 2, 1) in shape(log)


@pytest.mark.usefixtures("low_limits")
@pytest.mark.parametrize("seed", range(3))
async def test_random_histories_keep_the_latest_value_of_each_key(disk, log, seed):
    random, expected, first_dirty = Random(seed), {}, 0
    for step in range(30):
        key, value = random.choice("abcd"), random.choice([None, str(step)])
        (put_oversized if random.random() < 0.2 else put)(log, (key, value))
        expected[key.encode()] = value and value.encode()
        if random.random() < 0.4:
            keys_max = random.choice([2, 100])
            wall_ms = step * LATER_MS
            first_dirty = await clean(disk, log, first_dirty, wall_ms=wall_ms, keys_max=keys_max)
            found = {key: value for _, key, value in rows(log)}
            assert {key: found.get(key) for key in expected} == expected


@pytest.mark.parametrize("codec", list(Codec))
async def test_largest_timestamp_is_found_in_the_middle_of_a_batch(log, codec):
    records = [(NOW_MS + delta, b"k", b"v", [("a", b"b")]) for delta in (1, 9, 9, -3)]
    store(log, build_batch(records, codec=codec))
    assert record_at(log, None)[:2] == record_at(log, NOW_MS + 2)[:2] == (1, NOW_MS + 9)


def search_in_steps(log, timestamp):
    """Return the offset that a lookup finds, and how often it could have paused."""
    steps, pause_count = log.reader.search_by_time(timestamp), 0
    while True:
        try:
            next(steps)
        except StopIteration as end:
            return end.value.offset, pause_count
        pause_count += 1


async def test_lookup_stops_inflating_at_the_record_that_it_finds(log):
    store(log, huge_value())
    with memory_below(4):
        offset, pause_count = search_in_steps(log, NOW_MS)
    assert offset == 0
    assert pause_count < 20


async def test_lookup_skips_a_large_gzip_record_in_small_steps(log):
    records = [(NOW_MS, b"k", bytes(20 << 20), []), (NOW_MS + 1, b"k", b"v", [])]
    store(log, build_batch(records, codec=Codec.GZIP))
    with memory_below(2):
        offset, pause_count = search_in_steps(log, NOW_MS + 1)
    assert offset == 1
    assert pause_count >= 80


@pytest.mark.parametrize("codec", list(Codec))
async def test_lookup_pauses_between_many_small_records(log, codec):
    store(log, build_batch([(NOW_MS + n, b"k", b"", []) for n in range(10_000)], codec=codec))
    offset, pause_count = search_in_steps(log, NOW_MS + 9999)
    assert offset == 9999
    assert pause_count >= 19


@pytest.mark.parametrize("codec", [Codec.GZIP, Codec.SNAPPY, Codec.LZ4, Codec.ZSTD])
async def test_small_node_limits_its_lookups_but_still_compacts_the_batch(log, disk, codec):
    log.settings.decompression_bytes = 2 << 20
    records = [(NOW_MS, b"k", bytes(12 << 20), []), (NOW_MS + 1, b"k", b"v", [])]
    store(log, build_batch(records, codec=codec))
    with memory_below(5):
        assert record_at(log, NOW_MS + 1).offset == (1 if codec == Codec.GZIP else 0)
    await clean(disk, log)
    assert record_at(log, NOW_MS).offset == 1


@pytest.mark.parametrize("codec", [Codec.LZ4, Codec.ZSTD])
def test_large_result_is_not_copied(codec):
    content = b"abc" * (4 << 20) + b"end"
    compressed = compression.compress(codec, content)
    with memory_below(14):
        result = compression.decompress(codec, compressed, 100 << 20)
    assert type(result) is bytes
    assert result == content


@pytest.mark.parametrize("piece_bytes", [16, 17, 50])
async def test_records_may_span_pieces_anywhere(log, monkeypatch, piece_bytes):
    monkeypatch.setattr(compression, "PIECE_BYTES", piece_bytes)
    records = [(NOW_MS + (n << 30), None, bytes(n), []) for n in range(70)]
    store(log, build_batch(records, codec=Codec.GZIP))
    assert [record_at(log, each[0]).offset for each in records] == list(range(70))

"""Tests which records and batches a compaction pass retains."""

from collections.abc import AsyncIterator
from pathlib import Path
from random import Random
from typing import Any

import pytest
from unit.log.compacting import NeverPausing, clean, end_transaction, put, records, shape, texts
from unit.log.making import NOW_MS, append, batch, headers, open_log, record_at, stored

from minikafka.records.batch import HEADER_BYTES, encode_batch, read_header
from minikafka.records.builder import build_batch
from minikafka.records.compression import Codec
from minikafka.records.record import Record
from minikafka.runtime.disk.local_disk import LocalDisk
from minikafka.runtime.slices import run_to_completion
from minikafka.server.log.compaction.compaction_pass import compact
from minikafka.server.log.compaction.dirty_range import dirty_span, is_due
from minikafka.server.log.compaction.offset_map import ENTRY_BYTES, RECENT_KEYS_MAX, OffsetMap
from minikafka.server.log.errors import CorruptLogError, LogChangedError
from minikafka.server.log.formats.transaction_index import AbortedEntries
from minikafka.server.log.jobs import CompactionJob
from minikafka.server.log.partition_log import PartitionLog

DAY_MS = 86_400_000


class Bench:
    """A compacted log with its own `LocalDisk`."""

    def __init__(self, path: Path) -> None:
        self.path = path / "t-0"
        self.disk = LocalDisk()
        self.log = self.open()

    def open(self, **overrides: Any) -> PartitionLog:
        compacted = {"cleanup_policy": frozenset({"compact"})} | overrides
        return open_log(self.path, disk=self.disk, **compacted)

    async def clean(self, first_dirty: int = 0, **how: Any) -> int:
        return await clean(self.disk, self.log, first_dirty, **how)

    def names(self) -> list[str]:
        return sorted(found.name for found in self.path.iterdir())


@pytest.fixture
async def bench(tmp_path: Path) -> AsyncIterator[Bench]:
    made = Bench(tmp_path)
    yield made
    made.disk.close()


async def test_newest_record_of_each_key_keeps_its_offset(bench: Bench) -> None:
    put(bench.log, ("a", "1"), ("b", "1"), ("a", "2"))
    put(bench.log, ("b", "2"), ("c", "1"))
    put(bench.log, ("a", "3"), roll=False)
    assert await bench.clean() == 5
    assert texts(bench.log) == ["2 a=2", "3 b=2", "4 c=1", "5 a=3"]
    assert shape(bench.log) == [(0, 2, 1), (3, 4, 2), (5, 5, 1)]


async def test_the_active_segment_is_never_touched(bench: Bench) -> None:
    put(bench.log, ("a", "1"), ("a", "2"), roll=False)
    assert await bench.clean() == 0
    assert texts(bench.log) == ["0 a=1", "1 a=2"]


async def test_fully_retained_batch_is_copied_unchanged(bench: Bench) -> None:
    put(bench.log, ("a", "1"), ("b", "1"), codec=Codec.GZIP)
    put(bench.log, ("c", "1"), roll=False)
    before = stored(bench.log)
    await bench.clean()
    assert stored(bench.log) == before


@pytest.mark.parametrize("codec", list(Codec))
async def test_filtered_batch_keeps_its_codec(bench: Bench, codec: Codec) -> None:
    put(bench.log, ("a", "1" * 100), ("b", "2" * 100), codec=codec)
    put(bench.log, ("a", "3"))
    await bench.clean()
    assert headers(stored(bench.log))[0].codec == codec
    assert texts(bench.log) == [f"1 b={'2' * 100}", "2 a=3"]


async def test_timestamps_are_kept_and_the_maximum_is_recomputed(bench: Bench) -> None:
    put(bench.log, ("a", "1"), ("b", "1"), ("c", "1"), timestamp=NOW_MS)
    put(bench.log, ("c", "2"), timestamp=NOW_MS - 500)
    await bench.clean()
    first = headers(stored(bench.log))[0]
    assert first.max_timestamp == NOW_MS + 1
    stamps = [record.timestamp for record in records(stored(bench.log))]
    assert stamps == [NOW_MS, NOW_MS + 1, NOW_MS - 500]
    assert record_at(bench.log, None) == (1, NOW_MS + 1, 0)


async def test_log_append_time_is_kept_for_all_records(bench: Bench) -> None:
    put(bench.log, ("a", "1"), ("b", None), append_time=NOW_MS + 77)
    put(bench.log, ("a", "2"), append_time=NOW_MS + 78)
    await bench.clean()
    stamps = [record.timestamp for record in records(stored(bench.log))]
    assert stamps == [NOW_MS + 77, NOW_MS + 78]


async def test_tombstone_is_removed_after_its_delete_horizon(bench: Bench) -> None:
    put(bench.log, ("a", "1"))
    put(bench.log, ("a", None), ("b", "1"), timestamp=NOW_MS - 33)
    await bench.clean()
    assert texts(bench.log) == ["1 a=-", "2 b=1"]
    found = next(header for header in headers(stored(bench.log)) if header.record_count)
    assert (found.attributes, found.base_timestamp) == (0x40, NOW_MS + DAY_MS)
    assert [record.timestamp for record in records(stored(bench.log))] == [NOW_MS - 33, NOW_MS - 32]
    await bench.clean(wall_ms=NOW_MS + DAY_MS - 1)
    assert texts(bench.log) == ["1 a=-", "2 b=1"]
    await bench.clean(wall_ms=NOW_MS + DAY_MS)
    assert texts(bench.log) == ["2 b=1"]
    assert [record.timestamp for record in records(stored(bench.log))] == [NOW_MS - 32]


async def test_last_batch_of_a_producer_is_kept_as_an_empty_batch(bench: Bench) -> None:
    put(bench.log, ("a", "1"), ("b", "1"), producer=(7, 3, 10))
    put(bench.log, ("a", "2"), ("b", "2"))
    put(bench.log, ("c", "1"))
    await bench.clean()
    empty = headers(stored(bench.log))[0]
    assert (empty.last_offset_delta, empty.record_count, empty.base_timestamp) == (1, 0, -1)
    assert (empty.producer_id, empty.producer_epoch, empty.base_sequence) == (7, 3, 10)
    bench.log.close()
    (bench.path / "00000000000000000005.snapshot").unlink()
    bench.log = bench.open(clean=False)
    assert bench.log.producers.entries[7].last_sequence == 11


async def test_earlier_batches_of_a_producer_are_removed_entirely(bench: Bench) -> None:
    put(bench.log, ("a", "1"), producer=(7, 3, 10))
    put(bench.log, ("a", "2"), producer=(7, 3, 11))
    put(bench.log, ("a", "3"))
    await bench.clean()
    assert shape(bench.log) == [(1, 1, 0), (2, 2, 1)]


async def test_aborted_records_are_removed_before_their_marker(bench: Bench) -> None:
    put(bench.log, ("a", "1"))
    put(bench.log, ("a", "x"), ("y", "x"), producer=(7, 0, 0), transactional=True)
    end_transaction(bench.log, 7, 0, committed=False)
    put(bench.log, ("b", "1"), producer=(7, 0, 2))
    await bench.clean()
    assert texts(bench.log) == ["0 a=1", "4 b=1"]
    marker = next(header for header in headers(stored(bench.log)) if header.is_control)
    assert marker.attributes == 0x30
    await bench.clean(wall_ms=NOW_MS + 1)
    marker = next(header for header in headers(stored(bench.log)) if header.is_control)
    assert (marker.attributes, marker.base_timestamp) == (0x70, NOW_MS + 1 + DAY_MS)
    await bench.clean(wall_ms=NOW_MS + 1 + DAY_MS)
    assert [header.base_offset for header in headers(stored(bench.log))] == [0, 4]


async def test_abort_marker_is_kept_if_the_index_lacks_its_transaction(bench: Bench) -> None:
    put(bench.log, ("a", "x"), producer=(7, 0, 0), transactional=True, roll=False)
    end_transaction(bench.log, 7, 0, committed=False)
    put(bench.log, ("b", "1"))
    await bench.clean()
    bench.log.segments.all[0].transaction_index.replace(AbortedEntries())
    for days in (1, 3):
        await bench.clean(wall_ms=NOW_MS + days * DAY_MS)
    assert shape(bench.log) == [(0, 0, 0), (1, 1, 1), (2, 2, 1)]


async def test_nothing_above_an_open_transaction_is_compacted(bench: Bench) -> None:
    put(bench.log, ("a", "1"))
    put(bench.log, ("a", "2"), producer=(7, 0, 0), transactional=True)
    put(bench.log, ("a", "3"))
    assert await bench.clean() == 1
    assert texts(bench.log) == ["0 a=1", "1 a=2", "2 a=3"]


async def test_nothing_above_the_high_watermark_is_compacted(bench: Bench) -> None:
    put(bench.log, ("a", "1"), ("a", "2"))
    put(bench.log, ("a", "3"))
    assert await bench.clean(high_watermark=2) == 2
    assert texts(bench.log) == ["1 a=2", "2 a=3"]


async def test_records_within_min_compaction_lag_are_not_compacted(bench: Bench) -> None:
    bench.log.settings.min_compaction_lag_ms = 1000
    put(bench.log, ("a", "1"), ("a", "2"), timestamp=NOW_MS - 2000)
    put(bench.log, ("a", "3"), ("a", "4"), timestamp=NOW_MS - 500)
    assert await bench.clean() == 2
    assert texts(bench.log) == ["1 a=2", "2 a=3", "3 a=4"]


async def test_max_compaction_lag_makes_a_log_due(bench: Bench) -> None:
    bench.log.settings.max_compaction_lag_ms = 5000
    bench.log.settings.min_cleanable_dirty_ratio = 1.0
    put(bench.log, ("a", "1"), timestamp=NOW_MS)
    for wall_ms, due in ((NOW_MS + 5000, False), (NOW_MS + 5001, True)):
        span = dirty_span(bench.log, 0, high_watermark=1, wall_ms=wall_ms)
        assert is_due(bench.log, span) is due


async def test_the_active_segment_is_rolled_before_it_is_too_old(bench: Bench) -> None:
    bench.log.settings.max_compaction_lag_ms = 5000
    bench.log.settings = bench.log.settings
    put(bench.log, ("a", "1"), timestamp=NOW_MS, roll=False)
    put(bench.log, ("a", "2"), timestamp=NOW_MS + 5000, roll=False)
    assert bench.log.segments.base_offsets == [0]
    put(bench.log, ("a", "3"), timestamp=NOW_MS + 5001, roll=False)
    assert bench.log.segments.base_offsets == [0, 2]


async def test_a_log_is_due_by_its_dirty_ratio(bench: Bench) -> None:
    for value in "123":
        put(bench.log, ("a", value))
    span = dirty_span(bench.log, 2, high_watermark=3, wall_ms=NOW_MS)
    assert (span.first_dirty, span.end) == (2, 3)
    assert span.dirty_ratio == pytest.approx(1 / 3)
    bench.log.settings.min_cleanable_dirty_ratio = 0.33
    assert is_due(bench.log, span)
    bench.log.settings.min_cleanable_dirty_ratio = 0.34
    assert not is_due(bench.log, span)


async def test_keys_beyond_the_map_capacity_are_left_for_the_next_pass(bench: Bench) -> None:
    for number in range(10):
        put(bench.log, (f"k{number}", "1"), (f"k{number}", "2"))
    first_dirty, passes = 0, 0
    while first_dirty < 20:
        before = first_dirty
        first_dirty = await bench.clean(first_dirty, keys_max=3)
        assert first_dirty > before
        passes += 1
    assert passes > 3
    assert texts(bench.log) == [f"{2 * n + 1} k{n}=2" for n in range(10)]


async def test_compaction_progresses_with_a_map_smaller_than_a_batch(bench: Bench) -> None:
    for value in "123":
        put(bench.log, *[(f"k{n}", value) for n in range(250)], roll=value == "3")
    for first_dirty in (0, 250, 500):
        assert await bench.clean(first_dirty, keys_max=10) == first_dirty + 250
    assert texts(bench.log) == [f"{500 + n} k{n}=3" for n in range(250)]


async def test_a_pass_may_begin_inside_a_batch_with_gaps(bench: Bench) -> None:
    put(bench.log, *[(f"k{n}", "1") for n in range(300)])
    put(bench.log, *[(f"k{n}", "2") for n in range(0, 300, 2)])
    await bench.clean()
    expected = texts(bench.log)
    for first_dirty in (1, 100, 299):
        assert await bench.clean(first_dirty) == 450
        assert texts(bench.log) == expected


async def test_offset_map_distinguishes_short_and_long_keys(bench: Bench) -> None:
    offsets = OffsetMap(ENTRY_BYTES * 6)
    keys = [b"", b"a", b"b" * 46, b"b" * 47, b"b" * 48, b"c" * 1000]
    records = build_batch([(NOW_MS, key, b"", ()) for key in keys])[HEADER_BYTES:]
    list(offsets.put_records(records, 0, range(len(keys))))
    assert [offsets.latest(key) for key in keys] == list(range(6))
    assert offsets.latest(b"d" * 1000) == -1
    assert offsets.is_full


@pytest.mark.parametrize(
    ("timestamp", "is_kept"), [(NOW_MS - DAY_MS, True), (NOW_MS - DAY_MS - 1, False), (-1, True)]
)
async def test_record_without_a_key_stays_until_it_is_known_to_be_old(
    bench: Bench, timestamp: int, is_kept: bool
) -> None:
    bench.log.settings.retention_ms = DAY_MS
    append(bench.log, memoryview(bytearray(build_batch([(timestamp, None, b"keyless", ())]))))
    put(bench.log, ("a", "1"))
    await bench.clean()
    assert [each.value for each in records(stored(bench.log))] == [b"keyless"] * is_kept + [b"1"]


def survivors(bench: Bench) -> list[Record]:
    """Return the newest record of each key, and the records without a key, which are recent."""
    found = records(stored(bench.log))
    newest = {each.offset if each.key is None else each.key: each for each in found}
    return sorted(newest.values(), key=lambda record: record.offset)


async def test_records_of_every_varint_width_are_compacted(bench: Bench) -> None:
    draw = Random(1)
    written = [
        (
            NOW_MS + draw.choice([0, -1, 70, 10_000, 1 << 36]),
            draw.choice([None, (b"%d" % draw.randrange(500)).ljust(draw.choice([0, 36, 50, 70]))]),
            bytes(9000) if number % 97 == 0 else draw.choice([None, b"", bytes(50), bytes(200)]),
            draw.choice([(), [("header", b"1")]]),
        )
        for number in range(8400)
    ]
    written[0] = (NOW_MS, b"", b"an empty key is a key", ())
    for part in (written[:8300], written[8300:]):
        append(bench.log, memoryview(bytearray(build_batch(part))))
    bench.log.roll(NOW_MS)
    expected = survivors(bench)
    for _ in range(2):  # In the second pass, the batches have gaps.
        await bench.clean(keys_max=10_000)
        assert list(records(stored(bench.log))) == expected


@pytest.mark.parametrize("codec", [Codec.NONE, Codec.LZ4])
async def test_runs_of_similar_records_are_compacted(bench: Bench, codec: Codec) -> None:
    """Adjacent runs often have the same record size and differ only in their key lengths."""
    draw, written = Random(2), []
    for _ in range(60):
        width, delay_ms = draw.choice([4, 5, 46, 47, 70]), draw.choice([0, 1, 70])
        value = draw.choice([None, bytes(80 - width), bytes(80 - width)])
        has_keys = draw.random() < 0.9
        for _ in range(draw.choice([1, 8, 9, 10, 100, 900])):
            key = b"%0*d" % (width, draw.randrange(300)) if has_keys else None
            written.append((NOW_MS + delay_ms, key, value, ()))
    append(bench.log, memoryview(bytearray(build_batch(written, codec=codec))))
    bench.log.roll(NOW_MS)
    expected = survivors(bench)
    for _ in range(2):  # In the second pass, the batch has gaps.
        await bench.clean(keys_max=10_000)
        assert list(records(stored(bench.log))) == expected


async def test_offset_map_spills_recent_keys_into_shards(bench: Bench) -> None:
    count = RECENT_KEYS_MAX * 3 // 2
    for value in "12":
        put(bench.log, *[(f"{n:06}", value) for n in range(count)])
    put(bench.log, ("000000", "3"))
    await bench.clean(keys_max=20 * count)
    assert texts(bench.log) == [
        *(f"{count + n} {n:06}=2" for n in range(1, count)),
        f"{2 * count} 000000=3",
    ]


async def test_one_pass_compacts_a_key_for_every_24_bytes(bench: Bench, monkeypatch) -> None:
    """The first keys go into the shards, and are packed when more keys follow."""
    monkeypatch.setattr("minikafka.server.log.compaction.offset_map.RECENT_KEYS_MAX", 100)
    draw, keys = Random(3), [f"{n}".ljust(n % 60) for n in range(3000)]
    for value in "123":
        put(bench.log, *[(key, value) for key in draw.sample(keys, 2010)])
    newest = {each.key: each for each in records(stored(bench.log))}
    assert await bench.clean(keys_max=3200 * 24 // ENTRY_BYTES) == bench.log.log_end_offset
    assert list(records(stored(bench.log))) == sorted(newest.values())


async def test_small_adjacent_segments_are_merged(bench: Bench) -> None:
    bench.log.settings.segment_bytes = 3 * 80
    for number in range(7):
        put(bench.log, (f"k{number}", "1"))
    assert len(bench.log.segments.base_offsets) == 8
    await bench.clean()
    assert bench.log.segments.base_offsets == [0, 3, 6, 7]


async def test_compaction_runs_in_small_steps(bench: Bench) -> None:
    put(bench.log, *[(f"key{n % 50}", "value" * 10) for n in range(20_000)])
    pace = NeverPausing()
    await bench.clean(pace=pace)
    assert len(texts(bench.log)) == 50
    assert pace.steps > 2 * 20_000 / 200


async def test_truncation_during_a_pass_abandons_the_pass(bench: Bench) -> None:
    put(bench.log, ("a", "1"), ("a", "2"))
    put(bench.log, ("a", "3"))

    class Cut(NeverPausing):
        def is_over(self, moved_bytes: int) -> bool:
            return True

        async def rest(self) -> None:
            bench.log.truncate_to(2)

    with pytest.raises(LogChangedError):
        await bench.clean(pace=Cut())
    assert texts(bench.log) == ["0 a=1", "1 a=2"]
    assert not [name for name in bench.names() if ".cleaned" in name or ".swap" in name]


async def test_pass_continues_while_a_truncation_is_being_prepared(bench: Bench) -> None:
    put(bench.log, ("a", "1"))
    put(bench.log, ("a", "2" * 100_000), roll=False)  # The next header needs another read.
    put(bench.log, ("a", "3"))

    class Preparing(NeverPausing):
        def is_over(self, moved_bytes: int) -> bool:
            return True

        async def rest(self) -> None:
            run_to_completion(bench.log.producers_after_truncation(0))

    await bench.clean(pace=Preparing())
    assert texts(bench.log) == ["2 a=3"]


async def test_pass_continues_after_retention(bench: Bench) -> None:
    bench.log.settings.cleanup_policy = frozenset({"compact", "delete"})
    bench.log.settings.retention_ms = 1000
    put(bench.log, ("a", "1"), ("a", "2"), timestamp=NOW_MS - 5000)
    put(bench.log, ("a", "3"), ("a", "4"))

    class Aging(NeverPausing):
        def is_over(self, moved_bytes: int) -> bool:
            return True

        async def rest(self) -> None:
            bench.log.delete_old_segments(NOW_MS, 4)

    assert await bench.clean(pace=Aging()) == 4
    assert texts(bench.log) == ["3 a=4"]


async def test_closing_the_log_abandons_the_pass(bench: Bench) -> None:
    put(bench.log, ("a", "1"), ("a", "2"))
    span = dirty_span(bench.log, 0, high_watermark=2, wall_ms=NOW_MS)
    offsets, pace = OffsetMap(ENTRY_BYTES), NeverPausing()
    job = CompactionJob(bench.log, is_open=lambda: False)
    with pytest.raises(LogChangedError):
        await compact(bench.disk, job, span, offsets, wall_ms=NOW_MS, pace=pace)
    assert not [name for name in bench.names() if ".cleaned" in name]


async def test_corrupt_batch_fails_the_pass_and_is_not_modified(bench: Bench) -> None:
    put(bench.log, ("a", "1"), ("a", "2"))
    path = bench.path / "00000000000000000000.log"
    data = bytearray(path.read_bytes())
    data[-3] ^= 1
    path.write_bytes(data)
    with pytest.raises(CorruptLogError, match="CRC"):
        await bench.clean()
    assert path.read_bytes() == data
    assert not [name for name in bench.names() if ".cleaned" in name]


async def test_open_region_stays_readable_after_compaction(bench: Bench) -> None:
    put(bench.log, ("a", "1"), ("a", "2"))
    read = bench.log.read(0, 1000, max_offset=2, min_one_batch=True)
    assert read.region is not None
    before = read.region.read(0, read.size)
    await bench.clean()
    assert read.region.intact
    assert read.region.read(0, read.size) == before
    read.region.release()


async def test_appends_continue_during_a_pass(bench: Bench) -> None:
    put(bench.log, ("a", "1"), ("a", "2"))

    class Appending(NeverPausing):
        def is_over(self, moved_bytes: int) -> bool:
            self.steps += 1
            return self.steps < 5

        async def rest(self) -> None:
            append(bench.log, batch(1))
            bench.log.roll(NOW_MS)

    assert await bench.clean(pace=Appending()) == 2
    assert shape(bench.log)[0] == (0, 1, 1)
    assert bench.log.log_end_offset == 6


async def test_compaction_leaves_only_regular_segment_files(bench: Bench) -> None:
    put(bench.log, ("a", "1"), ("a", "2"))
    put(bench.log, ("b", "1"))
    await bench.clean()
    await bench.log.segments.purge(NOW_MS + 10 * DAY_MS)
    bench.log.close()
    assert bench.names() == [
        ".segments-0-2",
        "00000000000000000000.index",
        "00000000000000000000.log",
        "00000000000000000000.timeindex",
        "00000000000000000003.index",
        "00000000000000000003.log",
        "00000000000000000003.snapshot",
        "00000000000000000003.timeindex",
        "leader-epoch-checkpoint",
    ]
    bench.log = bench.open(clean=True)
    assert texts(bench.log) == ["1 a=2", "2 b=1"]


async def test_cleaner_offset_of_an_earlier_log_does_not_revive_a_deleted_key(bench: Bench) -> None:
    for pair in (("a", "1"), ("a", None), ("b", "1")):
        put(bench.log, pair)
    first_dirty = 2
    for week in range(3):
        put(bench.log, ("b", "2"))
        wall_ms = NOW_MS + week * 7 * 86_400_000
        first_dirty = await clean(bench.disk, bench.log, first_dirty, wall_ms=wall_ms)
    assert (texts(bench.log), first_dirty) == (["5 b=2"], 6)


async def test_commit_marker_expires_only_after_its_records(bench: Bench) -> None:
    log = bench.log
    put(log, ("a", "1"), producer=(7, 0, 0), transactional=True)
    end_transaction(log, 7, 0, committed=True)
    put(log, ("a", "2"), producer=(7, 0, 1), transactional=True)
    end_transaction(log, 7, 0, committed=True)
    for days in (0, 2, 4):
        await bench.clean(wall_ms=NOW_MS + days * DAY_MS)
    assert texts(log) == ["2 a=2"]
    assert shape(log) == [(2, 2, 1), (3, 3, 1)]


async def test_marker_that_fenced_a_producer_stays(bench: Bench) -> None:
    end_transaction(bench.log, 7, 1, committed=False)
    put(bench.log, ("a", "1"))
    for days in (0, 2, 4):
        await bench.clean(wall_ms=NOW_MS + days * DAY_MS)
    assert shape(bench.log) == [(0, 0, 1), (1, 1, 1)]


@pytest.mark.parametrize("first_dirty", [0, 2])
@pytest.mark.parametrize("missing_bytes", [1, 5, 9])
async def test_truncated_records_with_a_valid_crc_are_corrupt(
    bench: Bench, first_dirty: int, missing_bytes: int
) -> None:
    whole = build_batch([(NOW_MS, b"a", b"1", ())] * 2)
    truncated = encode_batch(read_header(whole), whole[HEADER_BYTES:-missing_bytes])
    append(bench.log, memoryview(bytearray(truncated)))
    bench.log.roll(NOW_MS)
    put(bench.log, ("b", "2"))
    with pytest.raises(CorruptLogError, match="record"):
        await clean(bench.disk, bench.log, first_dirty)


async def test_batch_with_a_delete_horizon_and_the_smallest_timestamp_is_compacted_again(
    bench: Bench,
) -> None:
    put(bench.log, ("a", None), ("b", "1"), timestamp=-(1 << 63))
    await bench.clean()
    put(bench.log, ("b", "2"))
    await bench.clean()
    assert texts(bench.log) == ["0 a=-", "2 b=2"]

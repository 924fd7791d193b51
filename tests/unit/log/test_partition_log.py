"""Tests appending to, reading from and truncating a partition's log."""

import errno
import resource
from pathlib import Path
from random import Random

import pytest
from unit.log.making import (
    NOW_MS,
    append,
    batch,
    headers,
    largest_timestamp,
    marker,
    open_log,
    record_at,
    stored,
)

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.records.batch import ATTRIBUTES_AT, has_valid_crc, read_header, rewrite_crc
from minikafka.records.compression import Codec
from minikafka.records.errors import CorruptRecordError
from minikafka.runtime.disk.local_disk import LocalDisk
from minikafka.server.log.errors import BatchAroundStartError
from minikafka.server.log.partition_log import PartitionLog
from minikafka.server.log.reading.requests import LogRead


def fill(log: PartitionLog, sizes: list[int]) -> list[int]:
    """Append a one-record batch for each value size, and return the batch sizes."""
    made = [batch(size=size, timestamp=NOW_MS + n) for n, size in enumerate(sizes)]
    for one in made:
        append(log, one)
    return [len(one) for one in made]


def taken(read: LogRead) -> bytes:
    if read.region is None:
        assert read.size == 0
        return b""
    data = read.region.read(0, read.size)
    assert len(data) == read.size
    read.region.release()
    return data


def test_append_stamps_the_batch_in_place_and_keeps_its_crc(tmp_path: Path) -> None:
    log = open_log(tmp_path / "t-0")
    first, second = batch(3), batch(2)
    assert append(log, first, epoch=4) == 0
    assert append(log, second, epoch=4) == 3
    assert read_header(second).base_offset == 3
    assert read_header(second).partition_leader_epoch == 4
    assert has_valid_crc(second)
    assert log.log_end_offset == 5
    assert log.segments.size_bytes == len(first) + len(second)
    data = (tmp_path / "t-0" / "00000000000000000000.log").read_bytes()
    assert data == bytes(first) + bytes(second)
    assert stored(log) == data


def test_a_read_begins_with_the_batch_that_holds_the_offset(tmp_path: Path) -> None:
    log = open_log(tmp_path / "t-0")
    for _ in range(3):
        append(log, batch(10))
    for offset in (10, 15, 19):
        data = taken(log.read(offset, 1 << 20, max_offset=30, min_one_batch=True))
        assert [h.base_offset for h in headers(data)] == [10, 20]
    assert taken(log.read(30, 100, max_offset=30, min_one_batch=True)) == b""


def test_read_outside_the_log_is_out_of_range(tmp_path: Path) -> None:
    log = open_log(tmp_path / "t-0")
    append(log, batch(10))
    log.advance_log_start(4)
    for offset in (-1, 0, 3, 11):
        with pytest.raises(KafkaError) as raised:
            log.read(offset, 100, max_offset=10, min_one_batch=True)
        assert raised.value.code == ErrorCode.OFFSET_OUT_OF_RANGE
    assert headers(taken(log.read(4, 100, max_offset=10, min_one_batch=True)))[0].base_offset == 0


def test_read_honors_max_bytes_and_min_one_batch(
    tmp_path: Path,
) -> None:
    log = open_log(tmp_path / "t-0")
    sizes = fill(log, [3000] * 5)
    one = sizes[0]

    def size(limit: int, *, whole: bool) -> int:
        return len(taken(log.read(0, limit, max_offset=5, min_one_batch=whole)))

    assert size(5000, whole=True) == 5000
    assert size(7000, whole=False) == 7000
    assert size(one, whole=False) == one
    assert size(one - 1, whole=True) == one
    assert size(0, whole=True) == one
    assert size(one - 1, whole=False) == 0
    assert size(0, whole=False) == 0
    assert size(1 << 30, whole=False) == sum(sizes)


def test_read_stops_at_max_offset(tmp_path: Path) -> None:
    log = open_log(tmp_path / "t-0")
    for _ in range(300):
        append(log, batch(10, size=20))
    for bound in (0, 5, 10, 1500, 1505, 2990, 2999, 3000, 4000):
        data = taken(log.read(0, 1 << 30, max_offset=bound, min_one_batch=True))
        expected = min(bound, 3000) // 10
        assert [h.base_offset for h in headers(data)] == [10 * n for n in range(expected)]
        again = taken(log.read(0, 1 << 30, max_offset=bound, min_one_batch=True))
        assert again == data
    assert taken(log.read(1507, 1000, max_offset=1508, min_one_batch=True)) == b""


def test_segments_roll_by_size_and_reads_stay_inside_one(tmp_path: Path) -> None:
    log = open_log(tmp_path / "t-0", segment_bytes=10_000)
    sizes = fill(log, [3000] * 10)
    assert log.segments.base_offsets == [0, 3, 6, 9]
    assert len(taken(log.read(1, 1 << 20, max_offset=10, min_one_batch=True))) == 2 * sizes[0]
    assert len(taken(log.read(3, 1 << 20, max_offset=10, min_one_batch=True))) == 3 * sizes[0]
    assert len(taken(log.read(3, 1 << 20, max_offset=5, min_one_batch=True))) == 2 * sizes[0]
    assert [h.base_offset for h in headers(stored(log))] == list(range(10))
    names = sorted(path.name for path in (tmp_path / "t-0").iterdir())
    assert [name for name in names if name.startswith("00000000000000000003")] == [
        "00000000000000000003.index",
        "00000000000000000003.log",
        "00000000000000000003.snapshot",
        "00000000000000000003.timeindex",
    ]
    # The active segment's index is written on close.
    assert "00000000000000000009.index" not in names


def test_oversized_batch_gets_its_own_segment(tmp_path: Path) -> None:
    log = open_log(tmp_path / "t-0", segment_bytes=1000)
    fill(log, [3000, 10, 3000])
    assert log.segments.base_offsets == [0, 1, 2]


def test_segments_roll_by_the_age_of_their_first_batch(tmp_path: Path) -> None:
    log = open_log(tmp_path / "t-0", segment_ms=1000, segment_jitter_ms=0)
    for ms in (0, 1000, 500, 1001, 2001, 2002):
        append(log, batch(timestamp=NOW_MS + ms), wall_ms=NOW_MS + 50_000)
    assert log.segments.base_offsets == [0, 3, 5]


def test_segment_without_timestamps_rolls_by_creation_time(tmp_path: Path) -> None:
    log = open_log(tmp_path / "t-0", segment_ms=1000, segment_jitter_ms=0)
    for ms in (0, 900, 1000, 1001, 2001, 2002):
        append(log, batch(timestamp=-1, step_ms=0), wall_ms=NOW_MS + ms)
    assert log.segments.base_offsets == [0, 3, 5]


def test_an_empty_segment_never_rolls_by_age(tmp_path: Path) -> None:
    log = open_log(tmp_path / "t-0", segment_ms=1000, segment_jitter_ms=0)
    append(log, batch(timestamp=-1, step_ms=0), wall_ms=NOW_MS + 1_000_000)
    assert log.segments.base_offsets == [0]


def test_full_index_rolls_the_segment(tmp_path: Path) -> None:
    log = open_log(tmp_path / "t-0", segment_index_bytes=60, index_interval_bytes=100)
    fill(log, [200] * 12)
    # 60 bytes hold four time index entries and the final entry. The first batch gets no entry.
    assert log.segments.base_offsets == [0, 5, 10]


def test_relative_offsets_must_fit_32_bits(tmp_path: Path) -> None:
    log = open_log(tmp_path / "t-0")
    log.append_replicated(batch(base_offset=0, leader_epoch=0), NOW_MS)
    log.append_replicated(batch(base_offset=2**31 - 1, leader_epoch=0), NOW_MS)
    log.append_replicated(batch(2, base_offset=2**31, leader_epoch=0), NOW_MS)
    assert log.segments.base_offsets == [0, 2**31]
    assert log.log_end_offset == 2**31 + 2
    assert [h.base_offset for h in headers(stored(log))] == [0, 2**31 - 1, 2**31]


def test_settings_may_change_while_running(tmp_path: Path) -> None:
    log = open_log(tmp_path / "t-0")
    fill(log, [500] * 3)
    smaller = open_log(tmp_path / "other-0", segment_bytes=1500, segment_ms=10).settings
    log.settings = smaller
    append(log, batch(size=500, timestamp=NOW_MS))
    assert log.segments.base_offsets == [0, 3]
    append(log, batch(timestamp=NOW_MS + 11))
    assert log.segments.base_offsets == [0, 3, 4]


def test_index_entry_is_added_after_each_interval(tmp_path: Path) -> None:
    log = open_log(tmp_path / "t-0")
    sizes = [len(batch(10, size=300)) for _ in range(6)]
    for n in range(6):
        append(log, batch(10, size=300, timestamp=NOW_MS + 100 * n))
    assert 2048 < sizes[0] < 4096
    log.close()
    data = (tmp_path / "t-0" / "00000000000000000000.index").read_bytes()
    assert data.hex() == (
        (29).to_bytes(4).hex()
        + (2 * sizes[0]).to_bytes(4).hex()
        + (49).to_bytes(4).hex()
        + (4 * sizes[0]).to_bytes(4).hex()
    )
    times = (tmp_path / "t-0" / "00000000000000000000.timeindex").read_bytes()
    entries = [(times[at : at + 8], times[at + 8 : at + 12]) for at in range(0, len(times), 12)]
    assert [(int.from_bytes(ts) - NOW_MS, int.from_bytes(o)) for ts, o in entries] == [
        (209, 29),
        (409, 49),
        (509, 59),  # Closing the segment adds a final entry.
    ]


def test_replicated_batches_are_checked_before_any_is_written(tmp_path: Path) -> None:
    log = open_log(tmp_path / "t-0")
    good = bytes(batch(5, leader_epoch=1)) + bytes(batch(5, base_offset=5, leader_epoch=1))
    torn = bytes(batch(5, base_offset=10, leader_epoch=1))[:-1]
    assert log.append_replicated(good + torn, NOW_MS) == 10
    assert stored(log) == good
    overlapping = bytes(batch(5, base_offset=10)) + bytes(batch(5, base_offset=12))
    damaged = bytearray(batch(5, base_offset=10))
    damaged[-1] ^= 1
    for wrong in (overlapping, bytes(batch(5, base_offset=10)) + damaged):
        with pytest.raises(CorruptRecordError):
            log.append_replicated(wrong, NOW_MS)
    assert log.log_end_offset == 10
    assert stored(log) == good


def test_follower_restarts_its_log_for_a_batch_that_spans_the_start_offset(
    tmp_path: Path,
) -> None:
    log = open_log(tmp_path / "t-0")
    log.truncate_fully_and_start_at(3)
    with pytest.raises(BatchAroundStartError) as found:
        log.append_replicated(batch(5, leader_epoch=1), NOW_MS)
    with pytest.raises(CorruptRecordError):
        log.append_replicated(batch(3, leader_epoch=1), NOW_MS)
    log.truncate_fully_and_start_at(found.value.base_offset)
    assert log.append_replicated(batch(5, leader_epoch=1), NOW_MS) == 5
    log.advance_log_start(3)
    assert (log.log_start_offset, log.log_end_offset) == (3, 5)
    with pytest.raises(CorruptRecordError):
        log.append_replicated(batch(3, base_offset=3, leader_epoch=1), NOW_MS)


def test_replicated_batches_roll_where_a_leader_rolls(tmp_path: Path) -> None:
    leader = open_log(tmp_path / "t-0", segment_bytes=10_000, index_interval_bytes=1000)
    fill(leader, [1234] * 40)
    follower = open_log(tmp_path / "t-1", segment_bytes=10_000, index_interval_bytes=1000)
    follower.append_replicated(stored(leader), NOW_MS)
    leader.close()
    follower.close()
    assert leader.segments.base_offsets == follower.segments.base_offsets
    for path in sorted((tmp_path / "t-0").iterdir()):
        assert (tmp_path / "t-1" / path.name).read_bytes() == path.read_bytes(), path.name


def test_leader_epoch_is_checkpointed_with_its_first_batch(tmp_path: Path) -> None:
    log = open_log(tmp_path / "t-0")
    log.assign_leader_epoch(0)
    append(log, batch(3), epoch=0)
    log.assign_leader_epoch(2)
    assert log.end_offset_for_epoch(2) == (2, 3)
    checkpoint = tmp_path / "t-0" / "leader-epoch-checkpoint"
    assert checkpoint.read_text() == "0\n1\n0 0\n"
    append(log, batch(3), epoch=2)
    append(log, batch(3), epoch=2)
    assert checkpoint.read_text() == "0\n2\n0 0\n2 3\n"
    assert log.end_offset_for_epoch(0) == (0, 3)
    assert log.end_offset_for_epoch(1) == (0, 3)
    assert log.end_offset_for_epoch(2) == (2, 9)
    assert log.end_offset_for_epoch(3) == (-1, -1)
    assert [log.leader_epochs.at(offset) for offset in (0, 2, 3, 8)] == [0, 0, 2, 2]


def test_truncation_removes_whole_batches_and_their_derived_state(tmp_path: Path) -> None:
    log = open_log(tmp_path / "t-0", segment_bytes=5000, index_interval_bytes=500)
    for n in range(20):
        append(log, batch(5, size=100, timestamp=NOW_MS + n, producer=(7, 0, 5 * n)), epoch=n // 5)
    before = stored(log)
    region = log.read(90, 1 << 20, max_offset=100, min_one_batch=True).region
    log.truncate_to(200)
    assert log.log_end_offset == 100
    log.truncate_to(52)
    assert log.log_end_offset == 50
    assert region is not None
    region.release()
    assert stored(log) == before[: len(stored(log))]
    assert headers(stored(log))[-1].last_offset == 49
    assert log.producers.entries[7].last_sequence == 49
    assert largest_timestamp(log) == NOW_MS + 9 + 4
    assert log.end_offset_for_epoch(1) == (1, 50)
    assert append(log, batch(5, producer=(7, 0, 50)), epoch=9) == 50
    assert log.leader_epochs.entries() == [(0, 0), (1, 25), (9, 50)]
    log.truncate_to(0)
    assert (log.log_start_offset, log.log_end_offset, log.segments.size_bytes) == (0, 0, 0)
    assert log.leader_epochs.entries() == []
    assert len(log.producers) == 0


def test_truncation_under_a_pinned_region_is_noticed(tmp_path: Path) -> None:
    log = open_log(tmp_path / "t-0")
    fill(log, [1000] * 4)
    whole = log.read(0, 1 << 20, max_offset=4, min_one_batch=True).region
    first = log.read(0, 1, max_offset=4, min_one_batch=True).region
    assert whole is not None
    assert first is not None
    log.truncate_to(2)
    append(log, batch(size=1000))
    assert first.intact
    assert not whole.intact
    first.release()
    whole.release()


def test_full_truncation_restarts_the_log_at_a_new_offset(tmp_path: Path) -> None:
    log = open_log(tmp_path / "t-0", segment_bytes=1000)
    fill(log, [400] * 10)
    log.truncate_fully_and_start_at(500)
    assert (log.log_start_offset, log.log_end_offset, log.segments.size_bytes) == (500, 500, 0)
    assert append(log, batch(2)) == 500
    names = [path.name for path in (tmp_path / "t-0").iterdir() if path.suffix == ".log"]
    assert names == ["00000000000000000500.log"]
    log.truncate_to(3)
    assert (log.log_start_offset, log.log_end_offset) == (3, 3)


def test_deleting_records_only_advances_the_log_start_offset(tmp_path: Path) -> None:
    log = open_log(tmp_path / "t-0")
    append(log, batch(10), epoch=1)
    append(log, batch(10), epoch=2)
    log.advance_log_start(13)
    log.advance_log_start(5)
    assert log.log_start_offset == 13
    assert log.leader_epochs.entries() == [(2, 13)]
    with pytest.raises(KafkaError):
        log.advance_log_start(21)
    log.advance_log_start(20)
    assert log.log_start_offset == 20


def test_a_full_disk_leaves_the_log_as_it_was(tmp_path: Path) -> None:
    log = open_log(tmp_path / "t-0")
    fill(log, [1000] * 3)
    size = log.segments.size_bytes
    soft, hard = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (size + 500, hard))
    try:
        with pytest.raises(OSError, match="large") as raised:
            append(log, batch(size=1000))
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, (soft, hard))
    assert raised.value.errno == errno.EFBIG
    assert (log.log_end_offset, log.segments.size_bytes) == (3, size)
    assert append(log, batch(size=1000)) == 3
    assert [h.base_offset for h in headers(stored(log))] == [0, 1, 2, 3]


def test_transactions_limit_the_last_stable_offset_and_aborts_are_listed(tmp_path: Path) -> None:
    log = open_log(tmp_path / "t-0", segment_bytes=200)
    append(log, batch(2, producer=(1, 0, 0), transactional=True))  # 0, 1
    append(log, batch(2, producer=(2, 0, 0), transactional=True))  # 2, 3
    assert log.last_stable_offset(4) == 0
    append(log, marker(1, 0, committed=False))  # 4
    assert log.last_stable_offset(5) == 2
    append(log, batch(1))  # 5
    append(log, marker(2, 0, committed=False))  # 6
    assert log.last_stable_offset(7) == 7
    assert len(log.segments.base_offsets) > 2
    assert sorted(log.reader.aborted_transactions(0, 7)) == [(1, 0, 4, 2), (2, 2, 6, 7)]
    assert log.reader.aborted_transactions(0, 2) == [(1, 0, 4, 2)]
    assert log.reader.aborted_transactions(5, 7) == [(2, 2, 6, 7)]
    assert log.reader.aborted_transactions(7, 9) == []
    log.close()
    again = open_log(tmp_path / "t-0", clean=True)
    assert sorted(again.reader.aborted_transactions(0, 7)) == [(1, 0, 4, 2), (2, 2, 6, 7)]
    again.truncate_to(6)
    assert again.reader.aborted_transactions(0, 7) == [(1, 0, 4, 2)]
    assert again.last_stable_offset(6) == 2


def test_records_are_found_by_time(tmp_path: Path) -> None:
    log = open_log(tmp_path / "t-0", segment_bytes=3000, index_interval_bytes=300)
    for n in range(20):
        append(log, batch(5, size=50, timestamp=NOW_MS + 100 * n, step_ms=10), epoch=3)
    assert len(log.segments.base_offsets) > 2
    for n, found in ((0, 0), (1, 1), (10, 1), (41, 5), (100, 5), (1925, 98), (1940, 99)):
        entry = record_at(log, NOW_MS + n)
        assert entry is not None
        assert (entry.offset, entry.leader_epoch) == (found, 3), n
        assert entry.timestamp >= NOW_MS + n
    assert record_at(log, NOW_MS + 1941) is None
    assert record_at(log, NOW_MS + 1940).offset == 99
    log.advance_log_start(8)
    entry = record_at(log, 0)
    assert entry is not None
    assert entry.offset == 8


def test_a_batch_of_compressed_garbage_is_found_by_its_header(tmp_path: Path) -> None:
    log = open_log(tmp_path / "t-0")
    append(log, batch(2, timestamp=NOW_MS))
    garbage = bytearray(batch(3, timestamp=NOW_MS + 100))
    garbage[ATTRIBUTES_AT + 1] |= Codec.GZIP
    rewrite_crc(garbage)
    append(log, memoryview(garbage))
    append(log, batch(2, timestamp=NOW_MS + 50))
    found = [record_at(log, NOW_MS), record_at(log, NOW_MS + 10)]
    assert [entry and entry.offset for entry in found] == [0, 2]
    latest = record_at(log, None)
    assert latest is not None
    assert (latest.offset, latest.timestamp) == (2, NOW_MS + 102)


def test_the_latest_record_is_the_first_with_the_largest_timestamp(tmp_path: Path) -> None:
    log = open_log(tmp_path / "t-0", segment_bytes=600)
    assert record_at(log, None) is None
    for ts in (5, 90, 7, 90, 3, 1):
        append(log, batch(3, size=50, timestamp=NOW_MS + ts, step_ms=-1))
    entry = record_at(log, None)
    assert entry is not None
    assert (entry.offset, entry.timestamp) == (3, NOW_MS + 90)
    assert largest_timestamp(log) == NOW_MS + 90


async def test_a_flush_covers_what_was_appended_before_it(tmp_path: Path) -> None:
    log = open_log(tmp_path / "t-0", segment_bytes=5000)
    fill(log, [1000] * 12)
    assert log.recovery_point == 0
    assert await log.flush() == 12
    assert log.recovery_point == 12
    fill(log, [1000] * 3)
    log.truncate_to(11)
    # The truncation is not durable yet, so recovery must check the whole segment.
    assert log.recovery_point == log.segments.base_offsets[-1] < 11
    append(log, batch())
    assert await log.flush() == 12


async def test_concurrent_flushes_return_the_same_recovery_point(tmp_path: Path) -> None:
    log = open_log(tmp_path / "t-0")
    fill(log, [100] * 5)
    first = log.flush()
    second = log.flush()
    assert await first == 5
    assert await second == 5


def test_thousands_of_logs_need_few_descriptors(tmp_path: Path) -> None:
    disk = LocalDisk(open_files_max=16)
    before = sum(1 for _ in Path("/dev/fd").iterdir())
    logs = [open_log(tmp_path / f"t-{n}", disk=disk) for n in range(200)]
    for log in logs:
        append(log, batch())
    for log in logs:
        assert headers(stored(log))[0].base_offset == 0
    assert sum(1 for _ in Path("/dev/fd").iterdir()) <= before + 16
    for log in logs:
        log.close()


def test_jitter_makes_segments_roll_early_at_different_times(tmp_path: Path) -> None:
    rolled = set()
    for n in range(20):
        log = open_log(
            tmp_path / f"t-{n}", random=Random(n), segment_ms=1000, segment_jitter_ms=900
        )
        at = 0
        while len(log.segments.base_offsets) == 1:
            append(log, batch(timestamp=NOW_MS + at))
            at += 10
        rolled.add(at)
        assert 100 <= at <= 1030
    assert len(rolled) > 10


def test_indexes_of_sealed_segments_are_loaded_on_demand(tmp_path: Path) -> None:
    log = open_log(tmp_path / "t-0", segment_bytes=3000, index_interval_bytes=300)
    fill(log, [200] * 200)
    log.close()
    again = open_log(tmp_path / "t-0", clean=True, segment_bytes=3000)
    assert len(again.segments.base_offsets) > 10
    for offset in [*range(200), *range(199, -1, -1)]:
        read = again.read(offset, 0, max_offset=200, min_one_batch=True)
        assert headers(taken(read))[0].base_offset == offset


def test_search_for_aborted_transactions_skips_segments_without_any(tmp_path: Path) -> None:
    log = open_log(tmp_path / "t-0")
    append(log, batch(producer=(1, 0, 0), transactional=True))
    for number in range(20):
        log.roll(NOW_MS)
        append(log, marker(1, 0, committed=False) if number == 10 else batch())
        found = log.reader.aborted_transactions(0, 1)
        assert [each.last_offset for each in found] == ([11] if number >= 10 else [])
    assert [each.base_offset for each in log.segments.with_aborted_transactions(0)] == [11, 20]
    assert [each.base_offset for each in log.segments.with_aborted_transactions(12)] == [20]
    log.close()
    again = open_log(tmp_path / "t-0", clean=True)
    assert len(list(again.reader.search_by_time(2**62))) >= 20
    assert list(again.reader.search_by_time(2**62)) == []
    again.close()

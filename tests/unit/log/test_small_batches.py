"""Compares the code that handles many small batches at once with plain code that takes each."""

from bisect import bisect_left
from collections.abc import Iterator
from itertools import accumulate
from pathlib import Path
from random import Random
from typing import Any

import pytest
from unit.log.making import NOW_MS, batch, marker, open_log

from minikafka.records.batch import (
    assign_offsets,
    encode_batch,
    has_valid_crc,
    in_groups,
    read_header,
    rewrite_crc,
    walk,
)
from minikafka.records.control import EndTransactionMarker
from minikafka.records.crc_chain import RESTART, is_intact_chain, write_link
from minikafka.runtime.slices import run_to_completion
from minikafka.server.log.compaction.batch_filter import expiring_marker
from minikafka.server.log.errors import CorruptLogError
from minikafka.server.log.formats import markers
from minikafka.server.log.formats.batches import NoBatchError, check_header
from minikafka.server.log.formats.markers import MARKER_BYTES, read_marker
from minikafka.server.log.partition_log import PartitionLog
from minikafka.server.log.segments import empty_markers
from minikafka.server.log.segments import segment as segment_module
from minikafka.server.log.segments.verified_ranges import VerifiedRanges
from minikafka.sim.disk import SimDisk


def random_batches(random: Random, count: int) -> Iterator[bytes]:
    """Yield a log with gaps, epochs, transactions, and batches that are empty or large."""
    offset, epoch, timestamp, sequences = 0, 0, NOW_MS, [0] * 3
    for _ in range(count):
        offset += random.choice([0] * 9 + [5])
        epoch += random.random() < 0.1
        timestamp += random.choice([0, 1, 5, -3])
        producer, records, kind = random.randrange(3), random.choice([1, 1, 3]), random.random()
        if kind < 0.3:
            made = marker(producer, 0, committed=kind < 0.15, timestamp=timestamp)
        else:
            made = batch(
                records,
                size=random.choice([0, 10, 40] * 9 + [1500]),
                timestamp=timestamp,
                producer=(producer, 0, sequences[producer]) if kind < 0.8 else (-1, -1, -1),
                transactional=kind < 0.6,
            )
            sequences[producer] += records
        assign_offsets(made, offset, epoch)
        header = read_header(made)
        is_empty = random.random() < 0.05
        yield encode_batch(header._replace(record_count=0), b"") if is_empty else bytes(made)
        offset = header.next_offset


def new_log(**settings: Any) -> PartitionLog:
    mount: Any = SimDisk().mount()
    return open_log(Path("/t-0"), disk=mount, **settings)


# -- verifying ------------------------------------------------------------------------------------


def expected_intact_size(log: PartitionLog, data: bytes) -> int | None:
    """Return the size before the one damaged batch in `data`, or None if reading it must fail."""
    position = next_offset = 0
    wrong_crc_at = None
    while position < len(data):
        try:
            header = read_header(data[position:].ljust(61))
            check_header(header, position, len(data))
        except NoBatchError:
            return wrong_crc_at or None
        if (
            header.base_offset < next_offset
            or header.next_offset > log.log_end_offset
            or log.leader_epochs.at(header.base_offset) not in (-1, header.partition_leader_epoch)
        ):
            return None
        if wrong_crc_at is None and not has_valid_crc(data[position:][: header.size_bytes]):
            wrong_crc_at = position
        position, next_offset = position + header.size_bytes, header.next_offset
    return len(data) if wrong_crc_at is None else wrong_crc_at or None


def verify(log: PartitionLog, data: bytes) -> int | None:
    """Replace the log's bytes as if it had just been opened, and verify all of them."""
    segment = log.segments.active
    segment.open_file().truncate(0)
    segment.open_file().append([data])
    segment.verified, segment.damage, segment.empty_markers = VerifiedRanges(len(data)), "", ()
    try:
        return run_to_completion(log.reader.verifier.intact_size(segment, 0, len(data)))
    except CorruptLogError:
        assert segment.damage
        return None


@pytest.mark.parametrize("block_bytes", [300, 1000, 128 << 10])
def test_verifier_judges_a_flipped_bit_like_a_check_of_each_batch(monkeypatch, block_bytes):
    monkeypatch.setattr(segment_module, "BLOCK_BYTES", block_bytes)
    for seed in range(20):
        random, log = Random(seed), new_log()
        batches = list(random_batches(random, random.choice([2, 10, 30])))
        log.append_replicated(intact := b"".join(batches), NOW_MS)
        segment, starts = log.segments.active, [0, *accumulate(map(len, batches))]
        empty = [at for at, header in walk(intact) if header.is_control and not header.record_count]
        assert verify(log, intact) == len(intact)
        for _ in range(40):
            number, data = random.randrange(len(batches)), bytearray(intact)
            at = random.choice([7, 11, 15, 16, 23, 26, 60, random.randrange(len(batches[number]))])
            data[starts[number] + at] ^= 1 << random.randrange(8)
            size = verify(log, bytes(data))
            assert size == expected_intact_size(log, bytes(data)), (seed, number, at)
            if size is not None:
                assert segment.verified.first_unverified(0) == size
                assert list(segment.empty_markers) == [each for each in empty if each < size]


@pytest.mark.parametrize("field", [{"last_offset_delta": -1}, {"batch_length": 48}])
def test_impossible_header_is_refused_despite_a_right_crc(field):
    log = new_log()
    first, second = (bytes(batch(base_offset=offset, leader_epoch=0)) for offset in range(2))
    log.append_replicated(first + second, NOW_MS)
    header = read_header(second)._replace(**field)
    wrong = bytearray(encode_batch(header, second[61:]))
    wrong[8:12] = header.batch_length.to_bytes(4)
    rewrite_crc(memoryview(wrong)[: header.size_bytes])
    assert verify(log, first + wrong) is None
    assert log.segments.active.verified.first_unverified(0) == len(first)


def test_empty_markers_of_a_block_are_noted_together_and_only_once(monkeypatch):
    header = read_header(marker(7, 0, committed=True))._replace(record_count=0)
    data = b"".join(encode_batch(header._replace(base_offset=n), b"") for n in range(300))
    log = new_log()
    log.append_replicated(data, NOW_MS)
    searches = []

    def counted_search(positions, position):
        searches.append(position)
        return bisect_left(positions, position)

    monkeypatch.setattr(empty_markers, "bisect_left", counted_search)
    assert verify(log, data) == len(data)
    assert len(searches) == 2  # Each insertion copies all the known positions.
    run_to_completion(log.reader.verifier.read_intact(log.segments.active, 61))
    assert log.segments.active.empty_markers == tuple(range(0, len(data), 61))


def test_chain_detects_every_flipped_bit_and_equal_flips_in_two_batches():
    batches = [batch(size=size) for size in (0, 7, 7, 7)]
    chain, starts = bytearray(b"".join(batches)), [0, *accumulate(map(len, batches))]
    *crcs, last_crc = (read_header(each).crc for each in batches)
    for start, crc in zip(starts[1:], crcs, strict=False):
        write_link(chain, start, crc, RESTART)
    assert is_intact_chain(chain, len(chain), last_crc)
    assert not is_intact_chain(chain, len(chain) + 1, last_crc)
    single = [(at,) for at in range(21, len(chain))]
    for positions in single + [(at, at + len(batches[1])) for at in range(*starts[1:3])]:
        for bit in range(8):
            flipped = chain.copy()
            for at in positions:
                flipped[at] ^= 1 << bit
            assert not is_intact_chain(flipped, len(chain), last_crc)


# -- markers --------------------------------------------------------------------------------------


@pytest.mark.parametrize("retention_ms", [0, 1, 86_400_000])
@pytest.mark.parametrize("committed", [False, True])
def test_marker_is_read_after_compaction_has_rewritten_it(committed, retention_ms):
    written = bytes(marker(7, 0, committed=committed, coordinator_epoch=3))
    _, rewritten = expiring_marker(read_header(written), written, NOW_MS + retention_ms)
    assert read_header(rewritten).has_delete_horizon
    assert (len(rewritten) == MARKER_BYTES) == (retention_ms < 64)
    for each in (written, rewritten):
        assert read_marker(read_header(each), each) == EndTransactionMarker(committed, 3)


def test_cached_marker_equals_the_decoded_one_whichever_bit_differs():
    written = marker(7, 0, committed=True)
    for at in (*range(8, 12), 22, *range(57, MARKER_BYTES)):
        for bit in range(8):
            assert read_marker(read_header(written), written) == (True, 0)
            changed = bytearray(written)
            changed[at] ^= 1 << bit
            header = read_header(changed)
            is_marker = header.is_control and header.record_count
            assert read_marker(header, changed) == (markers._decode(changed) if is_marker else None)


def test_marker_cache_is_bounded():
    for epoch in range(1000):
        made = marker(7, 0, committed=True, coordinator_epoch=epoch)
        assert read_marker(read_header(made), made) == (True, epoch)
    assert 0 < markers._decode_record.cache_info().currsize < 1000


# -- following ------------------------------------------------------------------------------------


def state_and_files(log: PartitionLog) -> Any:
    segments, producers = log.segments, log.producers
    state = [
        (log.log_end_offset, segments.appended_count, dict(segments.recent_positions)),
        [(each.base_offset, each.size, each.indexes.largest) for each in segments.all],
        [(each.last_timestamp, each.batches) for each in producers.entries.values()],
        (producers.transactions.open, producers.transactions.ended),
    ]
    log.close()
    disk = log._disk
    return state, {each.name: disk.read_bytes(f"/t-0/{each.name}") for each in disk.scan("/t-0")}


@pytest.mark.parametrize("run_length", [1, 7, 128])
def test_follower_that_appends_runs_ends_like_its_leader(run_length):
    for seed in range(8):
        random = Random(seed)
        settings = {
            "segment_bytes": random.choice([3000, 1 << 20]),
            "segment_ms": random.choice([20, 10**9]),
            "index_interval_bytes": random.choice([0, 300]),
        }
        leader, follower = new_log(**settings), new_log(**settings)
        batches = [each for each in random_batches(random, 80) if read_header(each).record_count]
        written = [memoryview(bytearray(each)) for each in batches]
        for each in written:
            header = read_header(each)
            leader.append(each, header, header.partition_leader_epoch, NOW_MS)
        for run in in_groups(b"".join(written), run_length):
            follower.append_replicated(run, NOW_MS)
        assert state_and_files(follower) == state_and_files(leader), seed


def test_run_with_an_empty_marker_is_recent_only_after_it():
    made = [batch(), marker(7, 0, committed=True), batch()]
    for offset, each in enumerate(made):
        assign_offsets(each, offset, 0)
    empty = encode_batch(read_header(made[1])._replace(record_count=0), b"")
    log = new_log()
    log.append_replicated(b"".join([made[0], empty, made[2]]), NOW_MS)
    assert log.segments.active.empty_markers == (len(made[0]),)
    assert log.segments.recent_positions == {2: len(made[0]) + len(empty)}

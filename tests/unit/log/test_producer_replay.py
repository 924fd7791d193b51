"""Tests that rebuilding the producer state applies each producer's batch exactly once."""

from struct import pack

import pytest
from unit.log.making import EXPIRATION_MS, NOW_MS, append, batch, open_log
from unit.log.test_corrupt_segments import open_without_snapshots, sent, write_log

from minikafka.records.batch import read_header
from minikafka.records.crc import crc32c
from minikafka.runtime.slices import run_to_completion
from minikafka.server.log.producers.entry import ProducerState
from minikafka.server.log.producers.replay import earlier_batches, rebuild_producers
from minikafka.server.log.producers.snapshots import decode_snapshot, encode_snapshot
from minikafka.server.log.producers.state import ProducerStates


def cached(producers):
    """Return the offsets of each producer's cached batches."""
    return {
        key: [each.first_offset for each in entry.batches]
        for key, entry in producers.entries.items()
    }


@pytest.mark.parametrize(
    ("before", "after", "offsets"),
    [
        ([], [sent(0), sent(1)], [1, 2]),
        ([batch(), sent(0)], [batch(), sent(1)], [1, 4]),
    ],
)
def test_batches_around_the_damage_are_replayed_once(tmp_path, before, after, offsets):
    write_log(tmp_path, before, batch(), after)
    assert cached(open_without_snapshots(tmp_path).producers) == {7: offsets}


def test_batches_in_a_snapshot_are_not_replayed_when_the_next_is_damaged(tmp_path):
    write_log(tmp_path, [sent(0), sent(1)], batch(), [sent(2)])
    producers = ProducerStates(EXPIRATION_MS)
    for offset in (0, 1):
        producers.update(read_header(sent(offset)), offset)
    for path in tmp_path.glob("*.snapshot"):
        path.unlink()
    (tmp_path / f"{2:020d}.snapshot").write_bytes(encode_snapshot(producers.entries.values()))
    assert cached(open_log(tmp_path, clean=True).producers) == {7: [1, 3]}


def log_with_two_segments(directory):
    log = open_log(directory)
    for made in (sent(0), sent(1)):
        append(log, made)
    log.roll(NOW_MS)
    append(log, sent(0, 8))
    log.close()
    return open_log(directory, clean=True)


def test_replay_continues_after_a_missing_segment(tmp_path):
    log, producers = log_with_two_segments(tmp_path), ProducerStates(EXPIRATION_MS)
    log.segments.all[0].close()
    for path in (tmp_path / f"{0:020d}.log", *tmp_path.glob("*.snapshot")):
        path.unlink()
    bounds = {"log_start_offset": 0, "end_offset": 3}
    run_to_completion(rebuild_producers(log.segments.all, producers, log._snapshots, **bounds))
    assert cached(producers) == {8: [2]}


def test_retry_of_a_batch_in_the_first_segment_is_a_duplicate_after_a_restart(tmp_path):
    assert log_with_two_segments(tmp_path).producers.check(read_header(sent(0))).base_offset == 0


def test_producer_that_has_only_a_marker_has_no_batches():
    (restored,) = decode_snapshot(encode_snapshot([ProducerState(7, 0)]))
    assert restored.batches == earlier_batches([], restored) == []


def test_snapshot_with_a_wrong_count_is_rejected():
    data = encode_snapshot([ProducerState(7, 0)])
    body = pack(">i", 2) + data[10:]
    with pytest.raises(ValueError, match="wrong size for 2 producers"):
        decode_snapshot(data[:2] + pack(">I", crc32c(body)) + body)

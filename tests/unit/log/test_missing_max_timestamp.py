"""Tests compressed batches whose MaxTimestamp is missing (Sarama) or too low (kafkajs, kafka-go).

Like Apache Kafka, the log must use the timestamps of the records.
"""

import shutil
from pathlib import Path

import pytest
from unit.log.making import append, open_log, record_at, stored
from unit.records.raw import WALL_MS, gzipped, record

from minikafka.records.batch import BatchHeader, read_header
from minikafka.records.limits import BatchLimits
from minikafka.records.validation import ProduceRules, validate
from minikafka.server.log.partition_log import PartitionLog

HOUR_MS = 3_600_000
THREE = [record(index, delta=5 * index) for index in range(3)]


def accept(sent: bytes, *, trusts: bool = False) -> tuple[memoryview, BatchHeader]:
    return validate(memoryview(bytearray(sent)), ProduceRules(trusts_compressed=trusts), WALL_MS)


@pytest.mark.parametrize("left_out", [-1, 0, 7, WALL_MS - 1])
def test_missing_max_timestamp_is_computed_from_the_records(left_out: int) -> None:
    stored, header = accept(gzipped(THREE, max_timestamp=left_out))
    assert header.max_timestamp == WALL_MS + 10
    assert bytes(stored) == gzipped(THREE, max_timestamp=WALL_MS + 10)


@pytest.mark.parametrize("left_out", [-1, 0])
def test_the_first_timestamp_may_be_missing_too(left_out: int) -> None:
    records = [record(index, delta=WALL_MS - left_out + index) for index in range(2)]
    _, header = accept(gzipped(records, base_timestamp=left_out, max_timestamp=left_out))
    assert header.max_timestamp == WALL_MS + 1


@pytest.mark.parametrize(("age_ms", "error_ms"), [(5_000, 5_000), (5_001, 0), (200 * HOUR_MS, 0)])
def test_understated_maximum_is_corrected_unless_it_is_trusted(age_ms: int, error_ms: int) -> None:
    records, old = [record(0), record(1, delta=age_ms), record(2)], WALL_MS - age_ms
    sent = gzipped(records, base_timestamp=old, max_timestamp=old)
    assert accept(sent)[1].max_timestamp == WALL_MS
    kept, _ = accept(sent, trusts=True)
    assert bytes(kept) == gzipped(records, base_timestamp=old, max_timestamp=WALL_MS - error_ms)


def test_old_batch_that_cannot_be_examined_is_accepted(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("minikafka.records.validation.PRODUCED_LIMITS", BatchLimits(10, 10, 10))
    times = {"base_timestamp": WALL_MS - HOUR_MS, "max_timestamp": WALL_MS - HOUR_MS + 5}
    sent = gzipped(THREE, **times)
    assert accept(sent)[0] == sent


def test_batch_without_any_timestamp_is_unchanged() -> None:
    sent = gzipped(base_timestamp=-1)
    assert accept(sent)[0] == sent


@pytest.mark.parametrize("left_out", [-1, 0])
def test_lookup_and_retention_use_the_computed_timestamp(tmp_path: Path, left_out: int) -> None:
    """The timestamp must be used on the leader, on a follower, and after crash recovery."""
    leader = open_log(tmp_path / "t-0", retention_ms=HOUR_MS)
    sent = accept(gzipped(THREE, max_timestamp=left_out))[0]
    append(leader, sent)
    follower = open_log(tmp_path / "t-1", retention_ms=HOUR_MS)
    follower.append_replicated(sent, WALL_MS)
    shutil.copytree(tmp_path / "t-0", tmp_path / "t-2")
    recovered = open_log(tmp_path / "t-2", retention_ms=HOUR_MS)
    for log in (leader, follower, recovered):
        assert_timestamps_are_used(log)


def assert_timestamps_are_used(log: PartitionLog) -> None:
    assert log.delete_old_segments(WALL_MS + HOUR_MS, 3) == 0
    found = [record_at(log, WALL_MS + ms) for ms in (-HOUR_MS, 6, 11)]
    assert [entry and entry.offset for entry in found] == [0, 2, None]
    latest = record_at(log, None)
    assert latest is not None
    assert (latest.offset, latest.timestamp) == (2, WALL_MS + 10)
    assert read_header(log.segments.active.open_file().pread(61, 0)).max_timestamp == WALL_MS + 10
    assert log.delete_old_segments(WALL_MS + 2 * HOUR_MS, 3) == 1


@pytest.mark.parametrize("left_out", [-1, 0])
@pytest.mark.parametrize("clean", [True, False])
def test_stored_batches_without_a_maximum_use_the_base_timestamp(
    tmp_path: Path, left_out: int, *, clean: bool
) -> None:
    """An existing log can hold such batches, and a follower may fetch them from it."""
    sent = memoryview(bytearray(gzipped(THREE, max_timestamp=left_out)))
    older = open_log(tmp_path / "t-0", index_interval_bytes=1)
    for _ in range(3):
        append(older, sent)
    older.close()
    follower = open_log(tmp_path / "t-1", retention_ms=HOUR_MS)
    follower.append_replicated(stored(older), WALL_MS)
    reopened = open_log(tmp_path / "t-0", clean=clean, retention_ms=HOUR_MS)
    for log in (follower, reopened):
        found = record_at(log, WALL_MS - HOUR_MS)
        assert found is not None
        assert (found.offset, found.timestamp) == (0, WALL_MS)
        assert log.delete_old_segments(WALL_MS + HOUR_MS, 9) == 0
        assert log.delete_old_segments(WALL_MS + HOUR_MS + 1, 9) == 1

"""Tests the log cleaner on a broker's replicas, by advancing the `AgeClock`."""

import asyncio
import logging
import time
from collections import Counter
from collections.abc import AsyncIterator
from errno import ENOSPC
from pathlib import Path
from typing import Any

import pytest
from harness.waiting import eventually
from mutants.cleaner_mutants import overflow_delete_horizon, raise_index_error_in
from unit.log.compacting import put, texts
from unit.replication.test_alter_log_dirs import move, until_moved

from minikafka.records.batch import read_header
from minikafka.records.builder import build_batch
from minikafka.records.limits import BatchLimits
from minikafka.runtime.clock import AgeClock
from minikafka.runtime.tasks import Scope
from minikafka.server.log.compaction import batch_reader
from minikafka.server.log.damage.marked_segments import damage_of
from minikafka.server.log.directories.offset_checkpoint import OffsetCheckpoint
from minikafka.server.log.formats.checkpoints import decode_offsets
from minikafka.server.log.partition_log import PartitionLog
from minikafka.server.replication.storage import log_cleaner
from minikafka.server.replication.storage.log_cleaner import LogCleaner
from minikafka.server.settings.broker import BrokerSettings
from minikafka.server.settings.kinds import LONG_MAX

BACKOFF_MS = 15_000


class Cleaning:
    """A log cleaner for a broker's replicas, and the clock that triggers it."""

    def __init__(self, broker: Any, **settings: str) -> None:
        self.broker = broker
        self.failures: list[BaseException] = []
        self.age_clock = AgeClock(asyncio.get_running_loop(), broker.wall_clock)
        self.scope = Scope("test", lambda _, error: self.failures.append(error))
        given = {key.replace("_", "."): value for key, value in settings.items()}
        self.cleaner = LogCleaner(
            settings=BrokerSettings.parse(broker.settings.originals | given),
            replicas=broker.replicas,
            disk=broker.disk,
            wall_clock=broker.wall_clock,
            age_clock=self.age_clock,
            scope=self.scope,
        )
        self.cleaner.start()

    def compacted(self, topic: str, records: int = 2) -> PartitionLog:
        """Create a compacted topic with `records` records of one key in a sealed segment."""
        self.broker.create(topic)
        self.broker.configure(topic, "cleanup.policy", "compact")
        partition = self.broker.replicas.partition(topic, 0)
        now_ms = self.broker.wall_clock.now_ms()
        for number in range(records):
            made = build_batch([(now_ms, b"key", b"%d" % number, ())])
            view = memoryview(bytearray(made))
            partition.append(view, read_header(view), acks=1, wall_ms=now_ms)
        log = partition.log
        assert isinstance(log, PartitionLog)
        log.roll(now_ms)
        return log

    async def wake(self) -> None:
        await self.age_clock.advance(BACKOFF_MS)
        await eventually(lambda: not len(self.scope), timeout_s=60, interval_s=0.001)

    async def close(self) -> None:
        self.age_clock.close()
        await self.cleaner.stop()
        await self.scope.close()
        assert not self.failures


@pytest.fixture
async def cleaning(broker: Any) -> AsyncIterator[Cleaning]:
    made = Cleaning(broker)
    yield made
    await made.close()


def checkpoint(cleaning: Cleaning) -> dict[tuple[str, int], int]:
    (root,) = cleaning.broker.paths
    path: Path = root / "cleaner-offset-checkpoint"
    return decode_offsets(path.read_bytes()) if path.exists() else {}


def files(log: PartitionLog, suffix: str) -> list[Path]:
    return list(Path(log.directory).glob(f"*{suffix}"))


async def test_every_log_that_is_due_is_compacted(cleaning: Cleaning) -> None:
    logs = [cleaning.compacted(topic, records) for topic, records in (("a", 2), ("b", 5))]
    cleaning.broker.create("not-compacted")
    await cleaning.wake()
    assert [texts(log) for log in logs] == [["1 key=1"], ["4 key=4"]]
    assert checkpoint(cleaning) == {("a", 0): 2, ("b", 0): 5}


@pytest.mark.parametrize(
    ("setting", "value", "is_complete"),
    [
        ("minikafka_memory_limit_bytes", 16 << 20, True),
        ("log_cleaner_dedupe_buffer_size", 2 << 20, False),
    ],
)
async def test_memory_limit_costs_passes_but_leaves_no_more_records(
    broker: Any, caplog: pytest.LogCaptureFixture, setting: str, value: int, is_complete: bool
) -> None:
    """Both maps hold eight keys. As in Kafka, a configured one stops at the dirty ratio."""
    caplog.set_level(logging.INFO, "minikafka.cleaner")
    cleaning = Cleaning(broker, log_cleaner_io_buffer_load_factor="0.0001", **{setting: str(value)})
    log = cleaning.compacted("t", 1)
    for number in range(40):
        put(log, (f"key-{number % 30}", "value"))
        if number % 5 == 4:
            log.roll(broker.wall_clock.now_ms())
    broker.replicas.partition("t", 0).high_watermark = log.log_end_offset
    await cleaning.wake()
    await cleaning.close()
    assert caplog.text.count("compacted up to") > 2
    assert (len(texts(log)) == 31) is is_complete


async def test_clean_log_is_not_compacted_again(cleaning: Cleaning) -> None:
    log = cleaning.compacted("a")
    await cleaning.wake()
    segments = list(log.segments.all)
    await cleaning.wake()
    assert log.segments.all == segments


async def test_corrupt_log_is_reported_once_and_other_logs_are_compacted(
    cleaning: Cleaning, caplog: pytest.LogCaptureFixture
) -> None:
    damaged, sound = cleaning.compacted("damaged", 9), cleaning.compacted("sound")
    path = Path(damaged.directory) / "00000000000000000000.log"
    data = bytearray(path.read_bytes())
    data[70] ^= 1
    path.write_bytes(data)
    for _ in range(3):
        await cleaning.wake()
    (damage,) = [found for found in caplog.records if found.levelno == logging.ERROR]
    assert damage.getMessage() == damage_of(damaged)
    assert texts(sound) == ["1 key=1"]
    assert path.read_bytes() == data


async def test_compaction_resumes_when_the_damaged_segment_is_deleted(cleaning: Cleaning) -> None:
    log = cleaning.compacted("t")
    path = Path(log.directory) / "00000000000000000000.log"
    data = bytearray(path.read_bytes())
    data[70] ^= 1
    path.write_bytes(data)
    for value in "12":
        put(log, ("other", value))
    partition = cleaning.broker.replicas.partition("t", 0)
    partition.advance_high_watermark()
    await cleaning.wake()
    assert damage_of(log)
    partition.delete_records(2)
    await cleaning.wake()
    assert not path.exists()
    assert texts(log) == ["3 other=2"]


async def test_log_without_space_for_its_pass_does_not_block_the_others(simulated, sim_disk):
    cleaning = Cleaning(simulated)
    large, small = cleaning.compacted("a"), cleaning.compacted("b")
    sim_disk.fail("append", large.directory, error=ENOSPC, times=None)
    await cleaning.wake()
    assert (len(texts(large)), len(texts(small))) == (2, 1)
    sim_disk.heal()
    await cleaning.wake()
    assert len(texts(large)) == 1
    await cleaning.close()


async def test_stalled_move_neither_stops_compaction_nor_misses_a_tombstone(two_disks):
    cleaning, moves = Cleaning(two_disks), two_disks.replicas.alter_log_dirs
    moves.start(Scope("moves", lambda _, error: cleaning.failures.append(error)))
    log = cleaning.compacted("t")
    two_disks.configure("t", "delete.retention.ms", "0")
    two_disks.configure("t", "min.cleanable.dirty.ratio", "0")
    two_disks.change("t", 0, directories=two_disks.directory_ids[:1])
    move(two_disks, 1)
    await eventually(lambda: moves.future("t", 0).is_reported, interval_s=0.001)
    for pair in (("key", None), ("other", "1"), ("other", "2")):
        put(log, pair)
        two_disks.replicas.partition("t", 0).advance_high_watermark()
        await cleaning.wake()
    assert texts(log) == ["2 key=-", "4 other=2"]
    two_disks.change("t", 0, directories=two_disks.directory_ids[1:])
    await until_moved(two_disks)
    assert texts(two_disks.replicas.partition("t", 0).log)[-2:] == ["2 key=-", "4 other=2"]
    await cleaning.close()


async def test_recreated_topic_is_dirty_from_its_start(cleaning: Cleaning) -> None:
    cleaning.compacted("a", 5)
    await cleaning.wake()
    cleaning.broker.commit(cleaning.broker.delete_records("a"))
    again = cleaning.compacted("a", 5)
    await cleaning.wake()
    assert texts(again) == ["4 key=4"]


async def test_deleting_a_topic_abandons_its_pass(cleaning: Cleaning) -> None:
    log = cleaning.compacted("a", 3_000)
    await cleaning.age_clock.advance(BACKOFF_MS, settle_rounds=1)
    assert len(cleaning.scope) == 1
    cleaning.broker.commit(cleaning.broker.delete_records("a"))
    await cleaning.wake()
    assert files(log, "") == []
    assert checkpoint(cleaning).get(("a", 0), 0) == 0
    assert not cleaning.broker.offline


async def test_stopping_during_a_pass_leaves_the_log_unchanged(cleaning: Cleaning) -> None:
    log = cleaning.compacted("a", 3_000)
    await cleaning.age_clock.advance(BACKOFF_MS, settle_rounds=1)
    # Poll in every event loop iteration, to stop the cleaner before the pass finishes.
    await eventually(lambda: checkpoint(cleaning), timeout_s=60, interval_s=0)
    await cleaning.cleaner.stop()
    assert len(cleaning.scope) == 0
    assert len(texts(log)) == 3_000
    assert files(log, ".cleaned") == []
    assert checkpoint(cleaning) == {("a", 0): 0}, "noted before anything is taken away"


async def test_formerly_compacted_log_survives_a_crash(
    cleaning: Cleaning,
) -> None:
    log = cleaning.compacted("a", 5)
    await cleaning.wake()
    cleaning.broker.configure("a", "cleanup.policy", "delete")
    await cleaning.broker.restart(clean=False)
    again = cleaning.broker.replicas.partition("a", 0).log
    assert again is not log
    assert texts(again) == ["4 key=4"]


async def test_disabled_cleaner_does_nothing(broker: Any) -> None:
    cleaning = Cleaning(broker, log_cleaner_enable="false")
    log = cleaning.compacted("a")
    await cleaning.wake()
    assert len(texts(log)) == 2
    await cleaning.close()


async def test_a_shorter_backoff_does_not_wait_for_the_longer_one(broker: Any) -> None:
    cleaning = Cleaning(broker, log_cleaner_backoff_ms="3600000")
    log = cleaning.compacted("a")
    cleaning.cleaner.reconfigure(broker.settings)
    await cleaning.wake()
    assert texts(log) == ["1 key=1"]
    await cleaning.close()


async def test_cleaner_honors_its_io_rate_limit(broker: Any) -> None:
    cleaning = Cleaning(broker, log_cleaner_io_max_bytes_per_second="100000")
    cleaning.compacted("a", 300)
    size = broker.replicas.partition("a", 0).log.segments.size_bytes
    began = time.perf_counter()
    await cleaning.wake()
    assert time.perf_counter() - began > 2 * size / 100_000 * 0.8
    await cleaning.close()


async def test_cleaner_yields_to_the_event_loop_during_a_pass(cleaning: Cleaning) -> None:
    cleaning.compacted("a", 5_000)
    await cleaning.age_clock.advance(BACKOFF_MS, settle_rounds=1)
    turns = 0
    while len(cleaning.scope):
        await asyncio.sleep(0)
        turns += 1
    assert turns > 20


def append_large(cleaning: Cleaning, topic: str, keys: bytes) -> None:
    """Append a record of 300 kB for each byte of `keys`."""
    partition = cleaning.broker.replicas.partition(topic, 0)
    now_ms = cleaning.broker.wall_clock.now_ms()
    for key in keys:
        view = memoryview(bytearray(build_batch([(now_ms, bytes([key]), bytes(300_000), ())])))
        partition.append(view, read_header(view), acks=1, wall_ms=now_ms)


@pytest.mark.parametrize(
    ("topic", "kept"), [("__consumer_offsets", 1), ("__transaction_state", 1), ("other", 4)]
)
async def test_only_internal_topics_are_compacted_before_a_segment_is_full(cleaning, topic, kept):
    log = cleaning.compacted(topic, 0)
    cleaning.broker.configure(topic, "segment.bytes", "104857600")
    append_large(cleaning, topic, b"aaaa")
    await cleaning.wake()
    assert len(texts(log)) == kept


@pytest.mark.parametrize("lag_ms", ["0", "3600000"])
async def test_internal_topic_is_not_rolled_unless_compaction_can_follow(cleaning, lag_ms):
    """Either the dirty ratio is too low, or the sealed segment is too young."""
    log = cleaning.compacted("__consumer_offsets", 0)
    cleaning.broker.configure(log.topic, "min.compaction.lag.ms", lag_ms)
    for keys in (b"abcde", b"abcd"):
        append_large(cleaning, log.topic, keys)
        await cleaning.wake()
    assert log.segments.base_offsets == [0, 5]


async def test_records_are_flushed_before_they_replace_older_ones(cleaning: Cleaning) -> None:
    log = cleaning.compacted("a")
    assert log.recovery_point == 0
    await cleaning.wake()
    assert log.recovery_point == 2


async def test_oversized_batch_is_examined_once_and_blocks_no_log(
    cleaning: Cleaning, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(batch_reader, "STORED_LIMITS", BatchLimits(1000, 10, 10))
    log, other = cleaning.compacted("oversized", 0), cleaning.compacted("other")
    put(log, ("big", "x" * 2000), codec=1)
    for _ in range(2):
        put(log, *[("a", "y" * 100)] * 9)
        cleaning.broker.replicas.partition("oversized", 0).high_watermark = log.log_end_offset
        await cleaning.wake()
    assert [text[:6] for text in texts(log)] == ["0 big=", "18 a=y"]
    assert texts(other) == ["1 key=1"]
    (warning,) = [each.getMessage() for each in caplog.records if each.levelno >= logging.WARNING]
    assert warning.startswith("oversized-0: compaction keeps the batch at offset 0")


async def test_work_for_all_logs_is_not_repeated_for_each_log(
    cleaning: Cleaning, monkeypatch: pytest.MonkeyPatch
) -> None:
    logs = [cleaning.compacted(f"t{number}") for number in range(20)]
    calls: Counter[str] = Counter()
    monkeypatch.setattr(log_cleaner, "_CHECKPOINTS_PER_SCAN", 2)

    def count(owner: Any, name: str) -> None:
        real = getattr(owner, name)
        monkeypatch.setattr(owner, name, lambda *given: calls.update([name]) or real(*given))

    count(LogCleaner, "_dirty_span")
    count(OffsetCheckpoint, "write")
    await cleaning.wake()
    assert checkpoint(cleaning) == {(log.topic, 0): 2 for log in logs}
    assert calls == {"_dirty_span": 3 * len(logs), "write": 3}


@pytest.mark.parametrize(
    ("setting", "value"),
    [
        *(("log_cleaner_io_max_bytes_per_second", rate) for rate in ("0", "-1", "NaN", "1e-320")),
        *(("log_cleaner_io_buffer_load_factor", part) for part in ("0", "NaN", "Infinity")),
        ("log_cleaner_dedupe_buffer_size", str(LONG_MAX)),
    ],
)
async def test_odd_setting_does_not_stop_compaction(broker: Any, setting: str, value: str) -> None:
    cleaning = Cleaning(broker, **{setting: value})
    log = cleaning.compacted("a")
    await cleaning.wake()
    assert texts(log) == ["1 key=1"]
    await cleaning.close()


async def test_dirty_ratio_that_is_not_a_number_does_not_stop_compaction(
    cleaning: Cleaning,
) -> None:
    log = cleaning.compacted("a")
    cleaning.broker.configure("a", "min.cleanable.dirty.ratio", "NaN")
    await cleaning.wake()
    assert texts(log) == ["1 key=1"]


async def test_new_rate_ends_a_long_pause(broker: Any, caplog: pytest.LogCaptureFixture) -> None:
    cleaning = Cleaning(broker, log_cleaner_io_max_bytes_per_second="1")
    log = cleaning.compacted("a", 5)
    await cleaning.age_clock.advance(BACKOFF_MS)
    await eventually(lambda: "compaction pauses for" in caplog.text)
    cleaning.cleaner.reconfigure(broker.settings)
    await cleaning.wake()
    assert texts(log) == ["4 key=4"]
    await cleaning.close()


def append_sealed(cleaning: Cleaning, log: PartitionLog, *pairs: tuple[str, str | None]) -> None:
    put(log, *pairs)
    cleaning.broker.replicas.partition(log.topic, 0).high_watermark = log.log_end_offset


async def test_longest_delete_retention_keeps_tombstones_until_it_is_lowered(
    cleaning: Cleaning,
) -> None:
    log = cleaning.compacted("a")
    cleaning.broker.configure("a", "min.cleanable.dirty.ratio", "0")
    cleaning.broker.configure("a", "delete.retention.ms", str(LONG_MAX))
    append_sealed(cleaning, log, ("key", None))
    for _ in range(3):
        append_sealed(cleaning, log, ("other", "x"))
        await cleaning.wake()
    assert [text.split()[0] for text in texts(log) if "=" in text] == ["2", "5"]
    cleaning.broker.configure("a", "delete.retention.ms", "0")
    for _ in range(2):
        append_sealed(cleaning, log, ("other", "x"))
        await cleaning.wake()
    assert [text for text in texts(log) if "=" in text] == ["7 other=x"]


@pytest.mark.parametrize("changed", ["topic", "broker"])
async def test_own_error_is_not_corruption_and_is_retried_after_a_config_change(
    cleaning: Cleaning, monkeypatch: pytest.MonkeyPatch, changed: str
) -> None:
    log, broker = cleaning.compacted("a"), cleaning.broker
    broker.configure("a", "delete.retention.ms", str(LONG_MAX))
    append_sealed(cleaning, log, ("key", None))
    with monkeypatch.context() as planted:
        overflow_delete_horizon(planted)
        await cleaning.wake()
    await cleaning.wake()
    assert "corrupt" not in broker.replicas.uncleanable[log].lower()
    if changed == "topic":
        broker.configure("a", "delete.retention.ms", "1000")
    else:
        reconfigure(cleaning, "log.cleaner.io.buffer.load.factor", "0.5")
    await cleaning.wake()
    assert (len(texts(log)), broker.replicas.uncleanable) == (1, {})


def reconfigure(cleaning: Cleaning, key: str, value: str) -> None:
    given = cleaning.broker.settings.originals | {key: value}
    cleaning.cleaner.reconfigure(BrokerSettings.parse(given))


@pytest.mark.parametrize("function", ["offset_map.OffsetMap._put_each", "batch_filter.restamp"])
async def test_own_index_error_is_not_corruption_and_is_not_retried_for_a_throttle(
    cleaning: Cleaning, monkeypatch: pytest.MonkeyPatch, function: str
) -> None:
    log, broker = cleaning.compacted("a"), cleaning.broker
    append_sealed(cleaning, log, ("key", None))
    with monkeypatch.context() as planted:
        raise_index_error_in(function, planted)
        await cleaning.wake()
    broker.configure("a", "leader.replication.throttled.replicas", "*")
    reconfigure(cleaning, "num.replica.fetchers", "2")
    await cleaning.wake()
    assert broker.replicas.uncleanable == {log: "IndexError: tuple index out of range"}


async def test_unreadable_compaction_lag_keeps_the_records_and_says_so(
    cleaning: Cleaning, caplog: pytest.LogCaptureFixture
) -> None:
    log = cleaning.compacted("a")
    before = texts(log)
    cleaning.broker.configure("a", "min.compaction.lag.ms", "1h")
    await cleaning.wake()
    assert texts(log) == before
    assert "the cleanup that depends on min.compaction.lag.ms is paused" in caplog.text
    cleaning.broker.configure("a", "min.compaction.lag.ms", "0")
    await cleaning.wake()
    assert texts(log) == ["1 key=1"]


async def test_backlog_shows_a_slow_pass_and_a_log_that_is_not_due(broker: Any) -> None:
    cleaning = Cleaning(broker, log_cleaner_io_max_bytes_per_second="1")
    backlog = broker.replicas.cleaner_backlog
    log = cleaning.compacted("a", 1000)
    await cleaning.age_clock.advance(BACKOFF_MS)
    await eventually(lambda: backlog.max_dirty_percent == 100)
    await cleaning.age_clock.advance(10 * BACKOFF_MS)
    assert cleaning.age_clock.now_ms() - backlog.last_run_ms >= 10 * BACKOFF_MS
    cleaning.cleaner.reconfigure(broker.settings)
    await cleaning.wake()
    assert (texts(log), backlog.max_dirty_percent) == (["999 key=999"], 0)
    assert cleaning.age_clock.now_ms() - backlog.last_run_ms < 2 * BACKOFF_MS

    cleaning.compacted("b")
    broker.configure("b", "min.cleanable.dirty.ratio", "1")
    await cleaning.wake()
    assert backlog.max_dirty_percent == 100
    broker.configure("b", "cleanup.policy", "delete")
    await cleaning.wake()
    assert backlog.max_dirty_percent == 0
    await cleaning.close()

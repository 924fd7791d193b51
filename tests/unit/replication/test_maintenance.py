"""Tests retention, checkpoints and other periodic work, by advancing the `AgeClock`."""

import asyncio
import logging
import shutil
from collections.abc import AsyncIterator
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest
from harness.waiting import eventually
from unit.log.making import batch

from minikafka.records.batch import read_header
from minikafka.runtime.clock import AgeClock
from minikafka.runtime.tasks import Scope
from minikafka.server.log.formats.checkpoints import decode_offsets
from minikafka.server.replication.storage import maintenance
from minikafka.server.replication.storage.maintenance import Maintenance

HOUR_MS = 3_600_000


class Aging:
    """The periodic tasks for a broker's replicas, and the clock that triggers them."""

    def __init__(self, broker: Any) -> None:
        self.broker = broker
        self.failures: list[BaseException] = []
        self.age_clock = AgeClock(asyncio.get_running_loop(), broker.wall_clock)
        self.scope = Scope("test", lambda _, error: self.failures.append(error))
        self.maintenance = Maintenance(
            settings=broker.settings,
            replicas=broker.replicas,
            purgatory=broker.purgatory,
            wall_clock=broker.wall_clock,
            age_clock=self.age_clock,
            scope=self.scope,
        )
        self.maintenance.start()

    async def pass_by(self, milliseconds: int) -> None:
        """Advance the clock in ten steps, and wait for the triggered work after each step."""
        step = max(milliseconds // 10, 1)
        for _ in range(10):
            await self.age_clock.advance(step)
            await eventually(lambda: not len(self.scope), interval_s=0.001)

    def append(self, topic: str, **fields: Any) -> Any:
        partition = self.broker.replicas.partition(topic, 0)
        made = batch(timestamp=self.broker.wall_clock.now_ms(), **fields)
        partition.append(made, read_header(made), acks=1, wall_ms=0)
        return partition

    async def close(self) -> None:
        self.age_clock.close()
        await self.scope.close()
        assert not self.failures


@pytest.fixture
async def aging(broker: Any) -> AsyncIterator[Aging]:
    made = Aging(broker)
    yield made
    await made.close()


async def test_retention_deletes_old_segments(aging: Aging) -> None:
    aging.broker.create("orders")
    aging.broker.create("kept")
    aging.broker.configure("orders", "retention.ms", str(HOUR_MS))
    partition, kept = aging.append("orders", count=3), aging.append("kept", count=3)
    await aging.pass_by(HOUR_MS // 2)
    assert partition.log.log_start_offset == 0
    await aging.pass_by(HOUR_MS)
    assert partition.log.log_start_offset == partition.log.log_end_offset == 3
    assert kept.log.log_start_offset == 0
    aging.append("orders")
    assert partition.high_watermark == 4


async def test_retention_first_runs_soon_after_the_start(aging: Aging) -> None:
    """As in Kafka, the first check runs after `log.initial.task.delay.ms`."""
    aging.broker.create("orders")
    aging.broker.configure("orders", "retention.ms", "1000")
    partition = aging.append("orders")
    await aging.pass_by(29_000)
    assert partition.log.log_start_offset == 0
    await aging.pass_by(1_000)
    assert partition.log.log_start_offset == 1


async def test_watchers_are_notified_of_a_new_log_start_offset(aging: Aging) -> None:
    aging.broker.create("orders")
    aging.broker.configure("orders", "retention.ms", str(HOUR_MS))
    partition = aging.append("orders")
    marks: list[object] = []

    class Watcher:
        waiting = None
        changed = marks.append

    partition.watchers[Watcher()] = "entry"
    await aging.pass_by(2 * HOUR_MS)
    assert marks == ["entry"]


async def test_idle_producers_expire(aging: Aging) -> None:
    aging.broker.create("orders")
    partition = aging.append("orders", producer=(7, 0, 0))
    await aging.pass_by(HOUR_MS // 2)
    aging.append("orders", producer=(8, 0, 0))
    await aging.pass_by(HOUR_MS * 8 // 10)
    assert list(partition.log.producers.entries) == [8]


async def test_checkpoints_are_written(aging: Aging) -> None:
    aging.broker.create("orders")
    partition = aging.append("orders", count=5)
    (root,) = aging.broker.paths
    await aging.pass_by(6_000)
    assert offsets(root / "replication-offset-checkpoint") == {("orders", 0): 5}
    await partition.log.flush()
    await aging.pass_by(61_000)
    assert offsets(root / "recovery-point-offset-checkpoint") == {("orders", 0): 5}


@pytest.mark.parametrize("count", [1, 4, 5])
async def test_high_watermarks_are_collected_in_steps(
    aging: Aging, count: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(maintenance, "PARTITIONS_PER_STEP", 2)
    for number in range(1, count + 1):
        aging.broker.create(f"t{number}")
        aging.append(f"t{number}", count=number)
    await aging.pass_by(6_000)
    written = offsets(aging.broker.paths[0] / "replication-offset-checkpoint")
    assert written == {(f"t{number}", 0): number for number in range(1, count + 1)}


def offsets(path: Path) -> dict[tuple[str, int], int]:
    return decode_offsets(path.read_bytes())


async def test_files_of_a_deleted_topic_are_removed_after_the_delay(aging: Aging) -> None:
    aging.broker.create("orders")
    aging.append("orders")
    aging.broker.commit(aging.broker.delete_records("orders"))
    (root,) = aging.broker.paths
    await aging.pass_by(50_000)
    (left,) = root.glob("orders*")
    assert left.name.endswith("-delete")
    await aging.pass_by(20_000)
    assert list(root.glob("orders*")) == []


async def test_only_the_unwritable_directory_goes_offline(two_disks: Any) -> None:
    aging = Aging(two_disks)
    two_disks.create("orders", 2)
    lost, kept = two_disks.replicas.log_manager.online_directories
    shutil.rmtree(lost.path)
    await aging.pass_by(6_000)
    assert two_disks.offline == [Path(lost.path).name]
    assert two_disks.replicas.log_manager.online_directories == [kept]
    (Path(kept.path) / "replication-offset-checkpoint").unlink()
    await aging.pass_by(6_000)
    assert (Path(kept.path) / "replication-offset-checkpoint").exists()
    await aging.close()
    await lost.close(clean=False)


class Incomparable:
    """An offset that can be written to a checkpoint, but makes retention raise an exception."""

    def __index__(self) -> int:
        return 0


async def test_unexpected_exception_does_not_stop_periodic_work(
    aging: Aging, caplog: pytest.LogCaptureFixture
) -> None:
    aging.broker.create("orders")
    aging.broker.configure("orders", "retention.ms", "1000")
    partition = aging.append("orders")
    partition.high_watermark = Incomparable()  # This simulates a bug in the broker.
    await aging.pass_by(301_000)
    (fault,) = [record for record in caplog.records if record.levelno == logging.ERROR]
    assert fault.getMessage() == "orders-0: retention failed"
    partition.high_watermark = 1
    await aging.pass_by(301_000)
    assert offsets(aging.broker.paths[0] / "replication-offset-checkpoint") == {("orders", 0): 1}
    assert partition.log.log_start_offset == 1


async def test_retention_deletes_in_steps_and_logs_the_reason(
    aging: Aging, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.INFO)
    aging.broker.create("many")
    count = 2 * maintenance.SEGMENTS_PER_STEP + 1
    for _ in range(count):
        partition = aging.append("many")
        partition.log.roll(0)
    partition.advance_high_watermark()
    aging.broker.wall_clock.offset_ms += 200 * HOUR_MS
    starts = [partition.log.log_start_offset for _ in aging.maintenance.delete_old_segments()]
    assert starts == [maintenance.SEGMENTS_PER_STEP, count - 1, count]
    assert caplog.messages == [
        f"many-0: deleted offsets 0 to {count - 1} ({count} segments) because "
        "they are older than retention.ms=604800000"
    ]


@pytest.mark.parametrize(("limit", "wait_ms"), [(100_000, 60_000), (1000, 4_000)])
async def test_busy_logs_are_snapshotted_in_the_background(
    aging: Aging, monkeypatch: pytest.MonkeyPatch, limit: int, wait_ms: int
) -> None:
    monkeypatch.setattr(maintenance, "MAX_BACKLOG_BATCHES", limit)
    for topic, count in (("busy", 1100), ("quiet", 900)):
        aging.broker.create(topic)
        for _ in range(count):
            aging.append(topic)
    await aging.pass_by(wait_ms)
    await aging.broker.restart(clean=False)
    replayed = {each.topic: each.log.snapshotter.batch_count for each in aging.broker.replicas}
    assert replayed == {"busy": 0, "quiet": 900}


@pytest.mark.parametrize("has_started", [False, True])
async def test_checkpoints_resume_after_their_task_has_failed(
    aging: Aging, monkeypatch: pytest.MonkeyPatch, has_started: bool
) -> None:
    def fail_to_start(_scope: Scope, coroutine: Any, _name: str) -> None:
        coroutine.close()
        raise MemoryError

    async def fail(*_: object) -> None:
        raise MemoryError

    aging.broker.create("orders")
    aging.append("orders", count=3)
    due_ms = aging.age_clock.now_ms() + 6_000
    with monkeypatch.context() as patch:
        if has_started:
            patch.setattr(Maintenance, "_in_each_directory", fail)
        else:
            patch.setattr(Scope, "spawn", fail_to_start)
        while aging.age_clock.now_ms() < due_ms:
            with suppress(MemoryError):
                await aging.age_clock.advance(1_000)
    await aging.pass_by(10_000)
    assert {type(each) for each in aging.failures} == ({MemoryError} if has_started else set())
    aging.failures.clear()
    directory = aging.broker.replicas.log_manager.online_directories[0]
    assert offsets(Path(directory.path, "replication-offset-checkpoint")) == {("orders", 0): 3}

"""Tests moving a replica to another log directory, with concurrent writes and crashes."""

import asyncio
from collections.abc import AsyncIterator
from errno import EIO, ENOSPC
from pathlib import Path
from typing import Any

import pytest
from unit.log.making import batch, stored
from unit.replication.conftest import BrokerReplicas

from minikafka.records.batch import read_header
from minikafka.runtime.tasks import Scope
from minikafka.server.log.directories.space_monitor import WatchedSpace
from minikafka.server.log.errors import UnusableNameError
from minikafka.server.replication.replica_manager import ReplicaManager
from minikafka.sim.disk import SimDisk
from minikafka.sim.errors import ProcessGone

RECORDS = 30


def append(broker: Any, count: int = 1) -> None:
    made = batch(count, size=200)
    broker.replicas.partition("t", 0).append(made, read_header(made), acks=1, wall_ms=0)


def directory_of(broker: Any) -> int:
    """Return the index of the directory that holds the replica."""
    found = broker.replicas.log_manager.directory_of("t", 0)
    return int(broker.directory_ids.index(found.meta.directory_id))


def values(broker: Any) -> int:
    """Return the number of records that a consumer would read from the log start."""
    log = broker.replicas.partition("t", 0).log
    offset, found = log.log_start_offset, 0
    while offset < log.log_end_offset:
        read = log.read(offset, 1 << 20, max_offset=log.log_end_offset, min_one_batch=True)
        header = read_header(memoryview(read.region.read(0, 61)))
        read.region.release()
        found += header.next_offset - max(offset, header.base_offset)
        offset = header.next_offset
    return found


def run(broker: Any, scope: Scope) -> None:
    """Start the move manager, with a stand-in controller that assigns directories immediately."""

    def report(topic: str, index: int) -> None:
        replicas: ReplicaManager = broker.replicas
        future = replicas.alter_log_dirs.future(topic, index)
        current = replicas.log_manager.directory_of(topic, index)
        directory = future.directory if future is not None and future.is_reported else current
        if directory is not None:
            broker.change(topic, index, directories=[directory.meta.directory_id])

    broker.replicas.on_misplaced = report
    broker.replicas.alter_log_dirs.start(scope)


def move(broker: Any, number: int) -> None:
    (directory,) = (
        found
        for found in broker.replicas.log_manager.online_directories
        if found.meta.directory_id == broker.directory_ids[number]
    )
    broker.replicas.alter_log_dirs.move(broker.replicas.partition("t", 0), directory)


async def until_moved(broker: Any) -> None:
    """Wait until the move has finished or failed."""
    _, late = await asyncio.wait([broker.replicas.alter_log_dirs.future("t", 0).task], timeout=20)
    assert not late


@pytest.fixture
async def scope() -> AsyncIterator[Scope]:
    failures: list[BaseException] = []
    made = Scope("moves", lambda name, error: failures.append(error))
    yield made
    await made.close()
    assert not [error for error in failures if not isinstance(error, ProcessGone)]


async def test_replica_moves_while_it_is_being_written(two_disks: Any, scope: Scope) -> None:
    run(two_disks, scope)
    two_disks.create("t", directories=two_disks.directory_ids[:1])
    append(two_disks, RECORDS)
    partition = two_disks.replicas.partition("t", 0)
    partition.delete_records(7)
    move(two_disks, 1)
    written = RECORDS
    while two_disks.replicas.alter_log_dirs.future("t", 0) is not None:
        append(two_disks)
        written += 1
        await asyncio.sleep(0)
    append(two_disks)
    assert directory_of(two_disks) == 1
    assert two_disks.replicas.partition("t", 0) is partition
    assert partition.high_watermark == partition.log.log_end_offset == written + 1
    assert values(two_disks) == written + 1 - 7
    (left,) = two_disks.paths[0].glob("t-0*")
    assert left.name.endswith("-delete")
    await two_disks.restart(clean=True)
    assert (directory_of(two_disks), values(two_disks)) == (1, written + 1 - 7)


async def test_small_segments_are_not_left_for_the_blocking_step(two_disks, scope):
    moves = two_disks.replicas.alter_log_dirs
    moves.start(scope)
    two_disks.create("t", directories=two_disks.directory_ids[:1])
    for _ in range(3):
        append(two_disks)
        two_disks.replicas.partition("t", 0).log.roll(0)
    reported = asyncio.Event()
    two_disks.replicas.on_misplaced = lambda *_: reported.set()
    move(two_disks, 1)
    await reported.wait()
    assert moves.future("t", 0).log.log_end_offset == 3


async def test_move_to_the_current_directory_cancels_the_move(two_disks: Any, scope: Scope) -> None:
    run(two_disks, scope)
    two_disks.create("t", directories=two_disks.directory_ids[:1])
    append(two_disks)
    move(two_disks, 1)
    move(two_disks, 0)
    assert two_disks.replicas.alter_log_dirs.future("t", 0) is None
    await two_disks.replicas.log_manager.online_directories[1].purge(2**62)
    assert not list(two_disks.paths[1].glob("t-0*"))
    assert (directory_of(two_disks), values(two_disks)) == (0, 1)


async def test_interrupted_move_restarts(two_disks: Any, scope: Scope) -> None:
    run(two_disks, scope)
    two_disks.create("t", directories=two_disks.directory_ids[:1])
    append(two_disks, RECORDS)
    move(two_disks, 1)
    await two_disks.restart(clean=True)
    run(two_disks, scope)
    await until_moved(two_disks)
    assert (directory_of(two_disks), values(two_disks)) == (1, RECORDS)


async def test_start_discards_every_unfinished_copy_of_a_log(two_disks: Any) -> None:
    two_disks.create("t", directories=two_disks.directory_ids[:1])
    path = two_disks.replicas.partition("t", 0).log.directory
    copies = [f"{path}.{number:032x}-future" for number in (1, 2)]
    for each in copies:
        two_disks.disk.mkdir(each)
    await two_disks.restart(clean=True)
    assert not any(map(two_disks.disk.exists, copies))


@pytest.mark.parametrize("power", [False, True])
async def test_crash_at_any_point_leaves_one_complete_replica(power: bool) -> None:
    moved = 0
    for operation in range(1, 200):
        disk = SimDisk(operation)
        broker = BrokerReplicas(Path("/sim"), 2, disk.mount())
        for path in ("/", "/sim"):
            broker.disk.fsync_dir_now(path)
        scope = Scope("moves", lambda name, error: None)
        run(broker, scope)
        broker.create("t", directories=broker.directory_ids[:1])
        append(broker, RECORDS)
        await broker.replicas.partition("t", 0).log.flush()
        for directory in broker.replicas.log_manager.online_directories:
            await directory.checkpoints.write_recovery_points()
        disk.crash_at(operation, power=power, moment="after")
        try:
            move(broker, 1)
            await until_moved(broker)
        except ProcessGone:
            pass
        await scope.close()
        has_crashed = not disk.crash_is_due
        if not has_crashed:
            disk.crash(power)
        broker.disk = disk.mount()
        broker.replicas = broker.fresh_replicas()
        broker.replicas.load()
        assert values(broker) == RECORDS, f"operation {operation}"
        moved += directory_of(broker)
        await broker.close()
        if not has_crashed:
            break
    assert 0 < moved < operation


@pytest.fixture
async def copied(sim_disk, scope):
    """A broker that has copied three records to directory 1, and waits for the controller."""
    broker = BrokerReplicas(Path("/sim"), 2, sim_disk.mount())
    broker.create("t", directories=broker.directory_ids[:1])
    for _ in range(3):
        append(broker)
    reported = asyncio.Event()
    broker.replicas.on_misplaced = lambda *_: reported.set()
    broker.replicas.alter_log_dirs.start(scope)
    move(broker, 1)
    await reported.wait()
    yield broker
    await broker.close()


def crash(broker, disk):
    disk.crash(False)
    broker.disk = disk.mount()
    broker.replicas = broker.fresh_replicas()
    broker.replicas.load()


async def finish_move(broker):
    """Let the move continue, and check that it does not change the partition's records."""
    partition = broker.replicas.partition("t", 0)
    before = stored(partition.log)
    broker.change("t", directories=broker.directory_ids[1:])
    await until_moved(broker)
    assert stored(partition.log) == before


async def test_move_does_not_restore_truncated_records(copied):
    copied.replicas.partition("t", 0).log.truncate_to(1)
    append(copied, 2)
    await finish_move(copied)
    assert directory_of(copied) == 1


async def test_move_continues_after_a_deletion_has_overtaken_it(copied):
    append(copied, 5)
    copied.replicas.partition("t", 0).delete_records(6)
    await finish_move(copied)
    assert (directory_of(copied), values(copied)) == (1, 2)


@pytest.mark.parametrize("operation", ["append", "rename", "scan"])
@pytest.mark.parametrize("error", [EIO, ENOSPC])
async def test_failed_move_keeps_the_original_log(copied, sim_disk, operation, error):
    append(copied)
    sim_disk.fail(operation, "/sim/data-1/t-0", error=error)
    await finish_move(copied)
    assert copied.replicas.alter_log_dirs.future("t", 0) is None
    assert copied.offline == ["data-1"] * (error == EIO)
    append(copied)
    crash(copied, sim_disk)
    assert (directory_of(copied), values(copied)) == (0, 5)


async def test_read_error_takes_only_the_source_directory_offline(copied, sim_disk):
    append(copied)
    sim_disk.fail("pread", "/sim/data-0/t-0")
    copied.change("t", directories=copied.directory_ids[1:])
    await until_moved(copied)
    assert copied.offline == ["data-0"]


async def test_broker_starts_if_an_interrupted_move_has_no_space(copied, sim_disk, scope):
    await copied.restart(clean=True)
    sim_disk.fail("mkdir", "/sim/data-1", error=ENOSPC)
    run(copied, scope)
    assert (directory_of(copied), values(copied), copied.offline) == (0, 3, [])


async def test_move_keeps_an_end_offset_that_follows_a_gap(copied):
    partition = copied.replicas.partition("t", 0)
    await copied.replicas.log_manager.directory_of("t", 0).checkpoints.record_gaps(partition.log)
    partition.log.append_replicated(batch(base_offset=9, leader_epoch=0), 0)
    partition.log.truncate_to(7)
    await finish_move(copied)
    assert (directory_of(copied), partition.log.log_end_offset) == (1, 7)


async def test_power_failure_during_the_move_of_an_empty_log_leaves_it_online() -> None:
    for seed in range(10):
        disk = SimDisk(seed)
        broker = BrokerReplicas(Path("/sim"), 2, disk.mount())
        for path in ("/", "/sim"):
            broker.disk.fsync_dir_now(path)
        scope = Scope("moves", lambda name, error: None)
        run(broker, scope)
        broker.create("t", directories=broker.directory_ids[:1])
        move(broker, 1)
        broker.disk.fsync_dir_now(broker.replicas.alter_log_dirs.future("t", 0).directory.path)
        await scope.close()
        disk.crash(True)
        broker.disk = disk.mount()
        broker.replicas = broker.fresh_replicas()
        broker.replicas.load()
        assert list(broker.replicas.log_manager.absent) == []


async def test_move_stops_short_of_the_reserve(two_disks: Any, scope: Scope) -> None:
    run(two_disks, scope)
    two_disks.create("t", directories=two_disks.directory_ids[:1])
    append(two_disks, RECORDS)
    target = two_disks.replicas.log_manager.online_directories[1]
    reserve_bytes = int(target.disk.free_space(target.path) / 1.1)
    target.space_state = WatchedSpace(target.disk, target.path, reserve_bytes, lambda: None)
    move(two_disks, 1)
    await until_moved(two_disks)
    assert (directory_of(two_disks), values(two_disks)) == (0, RECORDS)


@pytest.mark.parametrize("is_twin_first", [True, False])
async def test_move_to_a_name_that_exists_in_another_case_is_refused(
    scope: Scope, is_twin_first: bool, caplog: pytest.LogCaptureFixture
) -> None:
    device = SimDisk()
    device.follow_windows_rules()
    broker = BrokerReplicas(Path("/sim"), 2, device.mount())
    run(broker, scope)
    broker.create("t", directories=broker.directory_ids[:1])
    append(broker, RECORDS)
    if is_twin_first:
        broker.create("T", directories=broker.directory_ids[1:])
        with pytest.raises(UnusableNameError):
            move(broker, 1)
    else:
        move(broker, 1)
        broker.create("T", directories=broker.directory_ids[1:])
        await until_moved(broker)
    assert "cannot move t-0 to /sim/data-1" in caplog.text
    assert (broker.offline, directory_of(broker), values(broker)) == ([], 0, RECORDS)
    assert broker.replicas.assigned_directory("t", 0) == broker.directory_ids[0]
    await broker.restart(clean=True)
    assert {partition.name for partition in broker.replicas} == {"t-0", "T-0"}

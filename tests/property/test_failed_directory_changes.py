"""Fails every disk call while a broker moves, deletes and creates a log.

See docs/design/log.md#atomic-changes.
"""

import asyncio
from contextlib import suppress
from errno import EIO
from pathlib import Path

import pytest
from property.failing_calls import FAILURES, Failure, assert_matches_replay, each_call, fill
from unit.log.making import append, batch, stored
from unit.replication.conftest import BrokerReplicas
from unit.replication.test_alter_log_dirs import directory_of, move, run, until_moved

from minikafka.runtime.tasks import Scope
from minikafka.server.log.partition_log import PartitionLog
from minikafka.server.replication.storage import full_directories
from minikafka.sim.disk import SimDisk


@pytest.fixture(autouse=True)
def short_check_interval(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(full_directories, "CHECK_INTERVAL_S", 0.0)


def log_of(broker: BrokerReplicas) -> PartitionLog:
    return broker.replicas.partition("t", 0).log


async def start(disk: SimDisk, directory_count: int) -> BrokerReplicas:
    """Return a broker with a filled and flushed log in its first directory."""
    broker = BrokerReplicas(Path("/sim"), directory_count, disk.mount())
    broker.disk.sync_paths_now(["/sim"])
    broker.create("t", directories=broker.directory_ids[:1])
    fill(log_of(broker))
    broker.change("t", leader=-1)  # The test chooses the epochs.
    await log_of(broker).flush()
    await broker.replicas.log_manager.online_directories[0].checkpoints.write_recovery_points()
    return broker


def crash(broker: BrokerReplicas, disk: SimDisk, *, power: bool) -> None:
    broker.replicas._full_directories.close()
    disk.crash(power)
    broker.disk = disk.mount()
    broker.replicas = broker.fresh_replicas()
    broker.replicas.load()


async def purge(broker: BrokerReplicas) -> list[str]:
    """Remove the deleted logs, and return the names of the remaining partition directories."""
    for directory in 2 * broker.replicas.log_manager.online_directories:
        await directory.purge(2**62)
    found = [status for path in broker.paths for status in broker.disk.scan(str(path))]
    return [status.name for status in found if status.is_directory]


@pytest.mark.parametrize("failure", FAILURES)
async def test_move_leaves_one_complete_log(failure: Failure) -> None:
    errors: list[BaseException] = []
    for seed, fault in enumerate(each_call(failure)):
        broker = await start(disk := SimDisk(seed), 2)
        run(broker, scope := Scope("moves", lambda _, error: errors.append(error)))
        expected = stored(log_of(broker))
        disk.faults.append(fault)
        with suppress(OSError):
            move(broker, 1)
            await until_moved(broker)
            if fault.failed and failure.error == EIO:
                assert Path(fault.failed[0][1]).parts[2] in broker.offline
        disk.heal()
        if broker.offline:
            assert failure.error == EIO or fault.failed[0][0].startswith("fsync")
        elif failure.ending == "continue":
            assert stored(log_of(broker)) == expected
            append(log_of(broker), made := batch(), epoch=9)
            expected += made
            move(broker, target := 1 - directory_of(broker))
            await until_moved(broker)
            assert (directory_of(broker), broker.offline) == (target, [])
            assert await purge(broker) == ["t-0"]
            assert_matches_replay(log_of(broker))
        await scope.close()
        crash(broker, disk, power=failure.ending == "power")
        assert stored(log_of(broker)) == expected
        assert_matches_replay(log_of(broker))
    assert not errors


@pytest.mark.parametrize("failure", FAILURES)
async def test_recreated_topic_starts_empty(failure: Failure) -> None:
    for seed, fault in enumerate(each_call(failure)):
        broker = await start(disk := SimDisk(seed), 1)
        disk.faults.append(fault)
        broker.commit(broker.delete_records("t"))
        broker.create("t")
        with suppress(OSError):
            await purge(broker)
        disk.heal()
        if failure.ending == "continue":
            for _ in range(5):
                await asyncio.sleep(0)
            assert (await purge(broker), broker.offline) == (["t-0"], [])
        else:
            crash(broker, disk, power=failure.ending == "power")
        assert append(log_of(broker), made := batch()) == 0
        crash(broker, disk, power=False)
        assert stored(log_of(broker)) == made
        assert_matches_replay(log_of(broker))

"""Tests that a full disk fails writes without damage, and that they succeed once space is free."""

import asyncio
from errno import ENOSPC
from typing import Any

import pytest
from unit.log.making import NOW_MS, batch, marker

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.records.batch import read_header
from minikafka.runtime.slices import slices_of
from minikafka.server.log.partition_log import PartitionLog
from minikafka.server.replication.partition import Partition
from minikafka.server.replication.storage import full_directories
from minikafka.sim.disk import SimDisk


@pytest.fixture(autouse=True)
def short_check_interval(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(full_directories, "CHECK_INTERVAL_S", 0.0)


def append(partition: Partition, made: memoryview) -> int:
    return partition.append(made, read_header(made), acks=1, wall_ms=NOW_MS).base_offset


def fill(disk: SimDisk, leave_bytes: int = 0) -> None:
    disk.capacity = disk.used + leave_bytes


def empty(disk: SimDisk) -> None:
    disk.capacity = 1 << 40


def refused(broker: Any, partition: Partition, made: memoryview) -> None:
    """Check that an append fails for lack of space and leaves the batch and the log unchanged."""
    before, end_offset = bytes(made), partition.log.log_end_offset
    with pytest.raises(OSError, match="space") as failure:
        append(partition, made)
    assert failure.value.errno == ENOSPC
    broker.replicas.storage_failed(partition, failure.value)
    assert bytes(made) == before
    assert partition.log.log_end_offset == end_offset
    assert broker.offline == []
    assert broker.replicas.partition(partition.topic, partition.index) is partition


async def test_rejected_batch_is_accepted_once_space_is_available(
    simulated: Any, sim_disk: SimDisk, caplog: pytest.LogCaptureFixture
) -> None:
    simulated.create("orders")
    partition = simulated.replicas.partition("orders", 0)
    log = partition.log
    assert isinstance(log, PartitionLog)
    # The first batch of an epoch also writes the leader epoch checkpoint.
    made = batch(producer=(7, 0, 0))
    fill(sim_disk)
    refused(simulated, partition, made)
    fill(sim_disk, leave_bytes=50)
    refused(simulated, partition, made)
    assert caplog.text.count("has run out of disk space") == 1
    empty(sim_disk)
    assert append(partition, made) == 0
    fill(sim_disk)
    refused(simulated, partition, batch(producer=(7, 0, 1)))
    empty(sim_disk)
    assert append(partition, batch(producer=(7, 0, 1))) == 1
    await simulated.restart(clean=False)
    reopened = simulated.replicas.partition("orders", 0)
    assert reopened.log.log_end_offset == 2
    assert append(reopened, batch(producer=(7, 0, 2))) == 2


async def test_segment_roll_is_retried_once_space_is_available(
    simulated: Any, sim_disk: SimDisk
) -> None:
    simulated.create("orders")
    simulated.configure("orders", "segment.bytes", str(1 << 20))
    partition = simulated.replicas.partition("orders", 0)
    for number in range(3):
        assert append(partition, batch(size=300_000)) == number
    fill(sim_disk, leave_bytes=400_000)
    assert append(partition, batch(size=10)) == 3
    fill(sim_disk, leave_bytes=11)
    for _ in range(3):
        refused(simulated, partition, batch(size=300_000))
    empty(sim_disk)
    assert append(partition, batch(size=300_000)) == 4
    log = partition.log
    assert isinstance(log, PartitionLog)
    assert log.segments.base_offsets == [0, 4]
    await simulated.restart(clean=True)
    assert simulated.replicas.partition("orders", 0).log.log_end_offset == 5


@pytest.mark.parametrize("clean", [True, False])
async def test_aborted_transaction_survives_a_failed_index_write(
    simulated: Any, sim_disk: SimDisk, clean: bool
) -> None:
    simulated.create("orders")
    partition = simulated.replicas.partition("orders", 0)
    log = partition.log
    assert isinstance(log, PartitionLog)
    for first in (0, 2):
        append(partition, batch(producer=(7, 0, first // 2), transactional=True))
        ending = marker(7, 0, committed=False)
        fill(sim_disk, leave_bytes=len(ending))
        # The marker fits on the disk, but its transaction index entry does not.
        assert log.append(ending, read_header(ending), 0, NOW_MS) == first + 1
        assert [entry.first_offset for entry in log.reader.aborted_transactions(first, 9)] == [
            first
        ]
        empty(sim_disk)
    if not clean:
        await log.flush()
        assert log.recovery_point == 4
        await simulated.replicas.log_manager.online_directories[
            0
        ].checkpoints.write_recovery_points()
    await simulated.restart(clean=clean)
    reopened = simulated.replicas.partition("orders", 0).log
    assert [entry.first_offset for entry in reopened.reader.aborted_transactions(0, 9)] == [0, 2]


async def test_fsync_on_a_full_disk_takes_the_directory_offline(
    simulated: Any, sim_disk: SimDisk
) -> None:
    simulated.create("orders")
    partition = simulated.replicas.partition("orders", 0)
    append(partition, batch())
    log = partition.log
    assert isinstance(log, PartitionLog)
    sim_disk.fail("fsync", "/sim", error=ENOSPC, times=1)
    for _ in range(2):
        with pytest.raises(OSError, match="space") as failure:
            await log.flush()
        simulated.replicas.storage_failed(partition, failure.value)
        assert simulated.offline == ["data-0"]


async def test_log_creation_is_retried_once_space_is_available(
    simulated: Any, sim_disk: SimDisk
) -> None:
    fill(sim_disk)
    simulated.create("orders", 3)
    for index in range(3):
        with pytest.raises(KafkaError) as unavailable:
            simulated.replicas.partition("orders", index)
        assert unavailable.value.code == ErrorCode.KAFKA_STORAGE_ERROR
    simulated.create("dropped")
    simulated.commit(simulated.delete_records("dropped"))
    for _ in range(5):
        await asyncio.sleep(0)
    assert len(simulated.replicas) == 0
    empty(sim_disk)
    for _ in range(1000):
        await asyncio.sleep(0)
    assert append(simulated.replicas.partition("orders", 2), batch()) == 0
    assert simulated.offline == []


async def test_unopened_log_is_deleted_with_its_topic(simulated: Any, sim_disk: SimDisk) -> None:
    """The old files are deleted, and a new topic with the same name starts empty."""
    simulated.create("orders")
    simulated.configure("orders", "segment.bytes", str(1 << 20))
    # With two segments, recovery has to write a producer snapshot.
    for sequence in range(5):
        made = batch(size=300_000, producer=(7, 0, sequence))
        append(simulated.replicas.partition("orders", 0), made)
    await simulated.close()
    sim_disk.fail("create", "/sim/data-0/orders-0", error=ENOSPC)
    simulated.replicas = simulated.fresh_replicas()
    simulated.replicas.load()
    assert len(simulated.replicas) == 0
    simulated.commit(simulated.delete_records("orders"))
    simulated.create("orders")
    assert simulated.offline == []
    assert simulated.replicas.partition("orders", 0).log.log_end_offset == 0
    assert sum("-delete" in name for name in sim_disk.mount().listdir("/sim/data-0")) == 1


@pytest.mark.parametrize("is_recreated", [False, True])
async def test_postponed_recovery_yields_to_the_event_loop(
    simulated: Any, sim_disk: SimDisk, is_recreated: bool
) -> None:
    simulated.create("orders")
    for _ in range(50):
        append(simulated.replicas.partition("orders", 0), batch(size=20_000))
    await simulated.close()
    sim_disk.fail("scan", "/sim/data-0/orders-0", error=ENOSPC, times=2)
    simulated.replicas = simulated.fresh_replicas()
    with slices_of(0):
        simulated.replicas.load()
    for _ in range(30):
        await asyncio.sleep(0)
    assert simulated.replicas.absence("orders", 0).code == ErrorCode.KAFKA_STORAGE_ERROR
    if is_recreated:
        simulated.commit(simulated.delete_records("orders"))
        simulated.create("orders")
    for _ in range(200):
        await asyncio.sleep(0)
    assert append(simulated.replicas.partition("orders", 0), batch()) == (0 if is_recreated else 50)
    assert simulated.offline == []

"""Tests truncations of a follower's log that coincide with an election, a flush or a full disk."""

import asyncio
from errno import ENOSPC
from types import SimpleNamespace

import pytest
from unit.log.making import NOW_MS, append, batch

from minikafka.records.batch import read_header
from minikafka.runtime.clock import WallClock
from minikafka.server.log.formats.checkpoints import RECOVERY_POINTS, decode_offsets
from minikafka.server.log.producers.state import PRODUCERS_PER_STEP
from minikafka.server.replication.follower.partition_fetch_state import PartitionFetchState
from minikafka.server.replication.follower.truncation import (
    LATEST_TIMESTAMP,
    handle_offset_out_of_range,
    truncate,
    truncate_fully_and_start_at,
)


@pytest.fixture
def context(simulated):
    """The parts of a `FetcherContext` that a truncation uses."""
    logs = simulated.replicas.log_manager
    return SimpleNamespace(log_manager=logs, purgatory=simulated.purgatory, wall_clock=WallClock())


@pytest.fixture
async def partition(simulated, context):
    """A follower with five records, which are committed, flushed and checkpointed."""
    simulated.create("t", replicas=(2, 1))
    made = simulated.replicas.partition("t", 0)
    for _ in range(5):
        append(made.log, batch())
    made.follow_high_watermark(5)
    await made.log.flush()
    await context.log_manager.directory_of("t", 0).checkpoints.write_recovery_points()
    return made


def saved_recovery_points(broker):
    return decode_offsets(broker.disk.read_bytes(f"{broker.paths[0]}/{RECOVERY_POINTS}"))


@pytest.mark.parametrize("truncation", [truncate, truncate_fully_and_start_at])
async def test_follower_that_is_elected_during_a_truncation_keeps_its_records(
    simulated, context, partition, truncation
):
    loop = asyncio.get_running_loop()
    checkpoint = context.log_manager.directory_of("t", 0).checkpoints.recovery_points

    def elect_during_the_checkpoint():
        if checkpoint.offsets["t", 0] < 5:
            simulated.change("t", leader=1)
        else:
            loop.call_soon(elect_during_the_checkpoint)

    elect_during_the_checkpoint()
    await truncation(context, PartitionFetchState(partition), 2)
    assert (partition.log.log_start_offset, partition.log.log_end_offset) == (0, 5)
    assert partition.high_watermark == 5


async def test_retried_truncation_lowers_the_saved_recovery_point(
    simulated, sim_disk, context, partition
):
    partition.high_watermark = 2
    sim_disk.fail("create", error=ENOSPC)
    with pytest.raises(OSError, match="space"):
        await truncate(context, PartitionFetchState(partition), 2)
    assert partition.log.log_end_offset == 5
    await truncate(context, PartitionFetchState(partition), 2)
    assert saved_recovery_points(simulated)["t", 0] <= partition.log.log_end_offset == 2


async def test_flush_does_not_count_offsets_that_were_truncated_meanwhile(partition):
    log = partition.log
    append(log, batch())
    asyncio.get_running_loop().call_soon(log.truncate_to, 2)
    await log.flush()
    assert log.recovery_point <= log.log_end_offset == 2


async def test_checkpoint_omits_a_log_that_is_deleted_during_the_write(
    simulated, context, partition
):
    checkpoints = context.log_manager.directory_of("t", 0).checkpoints
    asyncio.get_running_loop().call_soon(simulated.commit, simulated.delete_records("t"))
    await checkpoints.write_recovery_points()
    assert saved_recovery_points(simulated) == {}


@pytest.mark.parametrize(
    ("start", "end", "expected"),
    [(0, 3, (0, 3)), (7, 9, (7, 7)), (5, 9, (0, 5)), (None, 3, (0, 5)), (7, None, (0, 5))],
)
async def test_out_of_range_follower_drops_only_what_the_leader_lacks(
    context, partition, start, end, expected
):
    async def list_offset(_, timestamp):
        return end if timestamp == LATEST_TIMESTAMP else start

    leader = SimpleNamespace(list_offset=list_offset)
    await handle_offset_out_of_range(context, PartitionFetchState(partition), leader)
    assert (partition.log.log_start_offset, partition.log.log_end_offset) == expected
    assert partition.high_watermark == expected[1]


async def test_batch_is_no_duplicate_after_a_truncation_below_the_log_start(context, partition):
    log, sent = partition.log, batch(producer=(7, 0, 0))
    log.truncate_fully_and_start_at(10)
    append(log, sent)
    await truncate(context, PartitionFetchState(partition), 2)
    assert log.producers.check(read_header(sent)) is None


async def test_truncation_cancels_an_unfinished_snapshot_of_removed_batches(simulated, partition):
    log = partition.log
    for producer_id in range(PRODUCERS_PER_STEP + 1):
        append(log, batch(producer=(producer_id, 0, 0)))
    log.roll(NOW_MS)
    stale = f"{log.directory}/{log.log_end_offset:020d}.snapshot"
    log.truncate_to(5)
    await log.flush()
    assert not simulated.disk.exists(stale)


async def test_truncation_of_uncommitted_records_commits_nothing(context, partition):
    partition.high_watermark = 1
    await truncate(context, PartitionFetchState(partition), 3)
    assert (partition.log.log_end_offset, partition.high_watermark) == (3, 1)


@pytest.mark.parametrize(("high_watermark", "saved_count"), [(2, 0), (5, 1)])
async def test_only_committed_records_are_saved_before_their_truncation(
    simulated, context, partition, high_watermark, saved_count
):
    partition.high_watermark = high_watermark
    await truncate(context, PartitionFetchState(partition), 2)
    names = simulated.disk.listdir(partition.log.directory)
    assert sum(".cut" in name for name in names) == saved_count


async def test_offsets_of_a_former_leader_truncate_nothing(simulated, context, partition):
    async def list_offset(*_):
        simulated.change("t", leader=1)
        return 3

    leader = SimpleNamespace(list_offset=list_offset)
    assert not await handle_offset_out_of_range(context, PartitionFetchState(partition), leader)
    assert partition.log.log_end_offset == 5

"""DeleteRecords succeeds only if no replica that can be elected now still has the records."""

import asyncio
import errno

import pytest
from harness.promises import shows
from simulation.replication.test_documented_losses import (
    EMULATE,
    NEW,
    OLD,
    SAFE,
    begin,
    restart_with,
    until_in_sync,
    write,
)
from simulation.sdk_world import simulated
from simulation.stopped_cluster import until
from simulation.tools.test_moving_replicas import run
from simulation.tools.test_unclean_elections import partition, start

from minikafka.server.log.directories.directory_checkpoints import DirectoryCheckpoints
from minikafka.server.replication.partition import Partition
from minikafka.sim.cluster.watcher import directories_of
from minikafka_client import Admin, BrokerError, ClientError, ResourceType, TopicPartition
from minikafka_client.offsets import EARLIEST

DELETE = "topics delete-records t"
FIRST = TopicPartition("t", 0)


async def stop(world, broker_id):
    world.nodes[broker_id].stop()
    await world.nodes[broker_id].down.wait()
    await asyncio.sleep(1)


async def fail_over_to_broker_2(world):
    await stop(world, 1)
    await start(world, 2)
    await until(lambda: partition(world).leader == 2)
    await start(world, 1)
    await until_in_sync(world)


@shows("Deleted records return")
@pytest.mark.parametrize("settings", [{}, EMULATE], ids=["default", "emulated"])
@simulated("1+3", SAFE)
async def test_a_deletion_that_an_election_can_undo_is_reported(world, caplog, settings):
    await restart_with(world, settings)
    await begin(world, [1, 2])
    await stop(world, 2)
    assert list(partition(world).elr) == [2]
    failures = await run(world, DELETE)
    assert await world.stored() == []
    if settings:
        assert failures == []
    else:
        (failure,) = failures
        assert "BROKER_NOT_AVAILABLE" in failure
        assert "repeat the deletion when that broker is back" in failure
    assert caplog.text.count("because the absent brokers [2] still have them") == (not settings)
    await fail_over_to_broker_2(world)
    assert await world.stored() == OLD


@shows("Deleted records return", "Repeat the deletion when all replicas are running.")
@simulated("1+3", SAFE)
async def test_a_repeated_deletion_lasts(world):
    await begin(world, [1, 2])
    await stop(world, 2)
    assert await run(world, DELETE)
    await start(world, 2)
    assert await run(world, DELETE) == []
    await until_in_sync(world)
    await stop(world, 2)
    assert await run(world, DELETE) == []  # The absent replica already has this start.
    await fail_over_to_broker_2(world)
    assert await world.stored() == []


async def elect_a_lagging_leader(world, monkeypatch, replicas):
    """Let broker 2 lead with six committed records, and a high watermark that stays at 1."""
    await begin(world, replicas)
    with monkeypatch.context() as patch:
        patch.setattr(Partition, "follow_high_watermark", lambda *_: False)
        await write(world, NEW)
        world.network.cut("b3", "b2")
        await stop(world, 1)


@pytest.mark.parametrize(("offset", "early_start"), [(-1, 1), (6, 0)])
@simulated("1+3", SAFE)
async def test_a_deletion_waits_for_a_new_leaders_high_watermark(
    world, monkeypatch, offset, early_start
):
    await elect_a_lagging_leader(world, monkeypatch, [1, 2, 3])
    async with Admin(world.nodes[2].address) as admin:
        with pytest.raises(BrokerError, match="OFFSET_OUT_OF_RANGE"):
            await admin.delete_records({FIRST: 7})
        deletion = asyncio.ensure_future(admin.delete_records({FIRST: offset}))
        await asyncio.sleep(0.3)
        assert not deletion.done()
        assert (await admin.list_offsets({FIRST: EARLIEST}))[FIRST].offset == early_start
        world.network.heal("b3", "b2")
        assert await deletion == {FIRST: 6}
    assert await world.stored() == []


@simulated("1+3", SAFE)
async def test_deleting_everything_does_not_wait_for_a_high_watermark_that_stands_still(
    world, monkeypatch
):
    await elect_a_lagging_leader(world, monkeypatch, [1, 2])
    async with Admin(world.nodes[2].address) as admin:
        with pytest.raises(BrokerError, match="BROKER_NOT_AVAILABLE"):
            await admin.delete_records({FIRST: -1})
        deletion = asyncio.ensure_future(admin.delete_records({FIRST: 6}))
        await start(world, 1)
        assert await deletion == {FIRST: 6}


@simulated("1+3", SAFE)
async def test_an_absent_replica_that_cannot_be_elected_stops_no_deletion(world):
    await begin(world)
    await stop(world, 3)
    assert await run(world, DELETE) == []
    assert await world.stored() == []


@shows("Deleted records return")
@simulated("1+3", SAFE)
async def test_an_unclean_election_undoes_a_deletion(world):
    await begin(world, [1, 2])
    async with Admin(world.bootstrap) as admin:
        await admin.alter_configs(ResourceType.TOPIC, "t", {"min.insync.replicas": "1"})
    await stop(world, 2)
    assert await run(world, DELETE) == []
    await stop(world, 1)
    await start(world, 2)
    async with Admin(world.bootstrap) as admin:
        await admin.elect_leaders([FIRST], unclean=True)
    assert await world.stored() == OLD


@pytest.mark.parametrize("has_new_leader", [False, True])
@simulated("1+3", SAFE)
async def test_a_replica_rejoins_only_after_it_has_applied_a_deletion(
    world, monkeypatch, has_new_leader
):
    follower_fetched, lost = Partition.follower_fetched, []

    def lose_the_response(leader, replica_id, *arguments, **options):
        if replica_id == 3 and not lost:
            lost.append(f"b{leader.node_id}")
            world.network.cut(lost[0], "b3", both=False)
        return follower_fetched(leader, replica_id, *arguments, **options)

    await begin(world)
    await stop(world, 3)
    assert await run(world, DELETE) == []
    if has_new_leader:
        await fail_over(world)
    monkeypatch.setattr(Partition, "follower_fetched", lose_the_response)
    await start(world, 3)
    await until(lambda: lost)
    await asyncio.sleep(5)
    assert 3 not in partition(world).isr
    world.network.heal(lost[0], "b3", both=False)
    await until_in_sync(world)
    world.nodes[3].crash(power=True)
    await until(lambda: 3 not in partition(world).isr, 60)
    await start(world, 3)
    await until_in_sync(world)
    await stop(world, 1)
    await stop(world, 2)
    assert partition(world).leader == 3
    assert await world.stored() == []


async def fail_over(world):
    await stop(world, 1)
    await start(world, 1)
    await until(lambda: sorted(partition(world).isr) == [1, 2])
    assert partition(world).leader == 2


@simulated("1+3", SAFE)
async def test_a_replica_rejoins_although_the_start_moves_before_each_fetch(world, monkeypatch):
    follower_fetched = Partition.follower_fetched

    def expire_a_record(leader, replica_id, *arguments, **options):
        if replica_id == 3:
            leader.log.advance_log_start(min(leader.log.log_start_offset + 1, 100))
        return follower_fetched(leader, replica_id, *arguments, **options)

    await begin(world)
    await write(world, [b"new"] * 100)
    await stop(world, 3)
    assert await run(world, f"{DELETE} --before 1") == []
    monkeypatch.setattr(Partition, "follower_fetched", expire_a_record)
    await start(world, 3)
    await until_in_sync(world)
    monkeypatch.undo()
    assert len(await world.stored()) > 50  # The start was still moving.


@simulated("1+3", SAFE)
async def test_a_follower_saves_its_start_before_it_confirms_it_to_a_new_leader(world, monkeypatch):
    """The follower's first attempt to save the start is still failing when the leader changes."""
    write_starts = DirectoryCheckpoints.write_log_start_offsets
    await begin(world)
    (failing,) = (each.checkpoints for each in directories_of(world.nodes[3].broker))

    async def lack_descriptors(checkpoints):
        if checkpoints is failing:
            raise OSError(errno.EMFILE, "Too many open files")
        await write_starts(checkpoints)

    monkeypatch.setattr(DirectoryCheckpoints, "write_log_start_offsets", lack_descriptors)
    async with Admin(world.bootstrap) as admin:
        with pytest.raises(ClientError):
            await admin.delete_records({FIRST: 1}, timeout_ms=1000)
        await stop(world, 1)
        with pytest.raises(ClientError):
            await admin.delete_records({FIRST: 1}, timeout_ms=1000)
        monkeypatch.undo()
        await admin.delete_records({FIRST: 1})
    assert failing.log_starts.durable["t", 0] == 1

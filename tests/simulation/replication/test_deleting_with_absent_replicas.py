"""DeleteRecords succeeds only if no replica that can be elected now still has the records."""

import asyncio

import pytest
from harness.promises import shows
from simulation.replication.test_documented_losses import (
    EMULATE,
    OLD,
    SAFE,
    begin,
    restart_with,
    until_in_sync,
)
from simulation.sdk_world import simulated
from simulation.stopped_cluster import until
from simulation.tools.test_moving_replicas import run
from simulation.tools.test_unclean_elections import partition, start

from minikafka.server.replication.partition import Partition

DELETE = "topics delete-records t"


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


@simulated("1+3", SAFE)
async def test_an_absent_replica_that_cannot_be_elected_stops_no_deletion(world):
    await begin(world)
    await stop(world, 3)
    assert await run(world, DELETE) == []
    assert await world.stored() == []


@shows("Deleted records return", "Delete records while all replicas are running.")
@pytest.mark.parametrize("is_absent", [True, False])
@simulated("1+3", SAFE)
async def test_a_replica_can_rejoin_before_it_learns_of_a_deletion(world, monkeypatch, is_absent):
    follower_fetched = Partition.follower_fetched

    def lose_the_response(leader, replica_id, *arguments, **options):
        if replica_id == 2:
            world.network.cut("b1", "b2", both=False)
        return follower_fetched(leader, replica_id, *arguments, **options)

    await begin(world)
    if not is_absent:
        assert await run(world, DELETE) == []
    await stop(world, 2)
    assert await run(world, DELETE) == []
    monkeypatch.setattr(Partition, "follower_fetched", lose_the_response)
    await start(world, 2)
    await until_in_sync(world)
    world.nodes[1].crash(power=False)
    await until(lambda: partition(world).leader == 2)
    assert await world.stored() == (OLD if is_absent else [])

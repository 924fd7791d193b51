"""Tests that a replica that is catching up delays no writes, and holds back /readyz/in-sync."""

import asyncio

import pytest
from simulation.damage_world import VALUES, run

from minikafka.runtime.slices import run_to_completion
from minikafka.server.metrics.in_sync import awaited_copies, out_of_sync_reason
from minikafka_client import Admin, Producer, ResourceType

pytestmark = pytest.mark.usefixtures("quiet")

SMALL_FETCHES = {"replica.fetch.max.bytes": "1000"}
EARLY_CHECK = {"log.initial.task.delay.ms": "6000"}
THROTTLED = {"follower.replication.throttled.replicas": "*"}


async def throttle(world, rate="1"):
    async with Admin(world.cluster.bootstrap) as admin:
        rates = {"follower.replication.throttled.rate": rate}
        await admin.alter_configs(ResourceType.BROKER, "", rates)


async def assert_prompt_writes(world):
    async with Producer(world.cluster.bootstrap) as producer:
        for value in VALUES[:10]:
            await asyncio.wait_for(producer.send("t", value), 1)
            await asyncio.sleep(0.2)


def probe(world, node_id):
    image = world.cluster.metadata.image
    awaited = run_to_completion(awaited_copies(world.replicas(node_id).repairs))
    epoch = image.brokers[node_id].epoch
    return run_to_completion(out_of_sync_reason(image, node_id, epoch, awaited)) or "ok"


@pytest.mark.parametrize("is_disk_replaced", [False, True])
def test_writes_do_not_wait_for_a_restarted_follower(is_disk_replaced):
    async def scenario(world, first, second, third):
        await throttle(world)
        await world.stop(third)
        if is_disk_replaced:
            world.nodes[third].replace_files({})
        await world.write(VALUES)
        await world.start(third)
        await assert_prompt_writes(world)
        assert probe(world, third) == "not in the ISR of 1 partition (t-0)"
        await throttle(world, None)
        await world.until(lambda: probe(world, third) == "ok")

    run(scenario, SMALL_FETCHES, THROTTLED)


def test_throttle_does_not_pause_a_member_of_the_isr_when_the_leader_changes():
    async def scenario(world, first, second, third):
        await throttle(world)
        await assert_prompt_writes(world)
        await world.stop(first)
        await assert_prompt_writes(world)

    run(scenario, SMALL_FETCHES, THROTTLED)


@pytest.mark.parametrize("min_isr", ["2", "3"])
def test_probe_waits_for_a_repair(min_isr):
    async def scenario(world, first, second, third):
        await throttle(world)
        world.flip(third, 2)
        await world.until(lambda: list(world.replicas(third).repairs))
        for _ in range(20):
            assert probe(world, third).startswith("waiting for an intact copy")
            await asyncio.sleep(0.1)
        assert probe(world, first) == "ok"
        await throttle(world, None)
        await world.until(lambda: probe(world, third) == "ok")
        assert world.replicas(third).repairs.repaired_count == 1

    run(scenario, SMALL_FETCHES | EARLY_CHECK, THROTTLED | {"min.insync.replicas": min_isr})


def test_probe_waits_for_a_copy_that_has_not_begun_at_an_old_metadata_version():
    async def scenario(world, first, second, third):
        world.flip(first, 2)  # This leader cannot step aside, so it has to wait.
        await world.until(lambda: list(world.replicas(first).repairs))
        await asyncio.sleep(1)
        assert probe(world, first).startswith("waiting for an intact copy")

    run(scenario, EARLY_CHECK, release="3.6")


def test_probe_passes_if_every_replica_is_damaged():
    async def scenario(world, *brokers):
        for each in brokers:
            world.flip(each, 2)
        await world.until(lambda: all(list(world.replicas(each).repairs) for each in brokers))
        await asyncio.sleep(5)
        for _ in range(10):
            assert [probe(world, each) for each in brokers] == ["ok"] * 3
            await asyncio.sleep(0.5)

    run(scenario, EARLY_CHECK)

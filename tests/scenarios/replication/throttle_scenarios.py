"""Scenarios in which reassigned replicas are throttled without slowing down producers."""

import asyncio

from harness.brokers.replicated import TOPIC, World
from scenarios.replication.replication_scenarios import (
    NONE,
    isr,
    start_cluster,
    wait_until_caught_up,
)

TOPIC_CONFIGS, BROKER_CONFIGS = 2, 4
RATE = 20_000
BATCH = b"x" * 5_000
BATCHES = 40
WHOLE_S = BATCHES * len(BATCH) / RATE


async def moved(world: World) -> float:
    """Add broker 3 as a replica while producing. Return the seconds until it joins the ISR."""
    began = world.loop.now
    world.change(replicas=[1, 2, 3], adding_replicas=[3])
    while isr(world) != [1, 2, 3]:
        asked = world.loop.now
        assert (await world.produce(1, b"beside"))[0] == NONE
        assert world.loop.now - asked < 0.1
        assert world.loop.now - began < 3 * WHOLE_S
        await asyncio.sleep(0.2)
    return world.loop.now - began


async def filled(world: World) -> None:
    await start_cluster(world, 1, 2)
    for _ in range(BATCHES):
        await world.produce(1, BATCH)


async def unthrottled_reassignment_is_fast(world: World) -> None:
    await filled(world)
    # A throttle needs both a rate and a list of replicas, and each side has only one of them.
    world.configure(TOPIC_CONFIGS, TOPIC, leader_replication_throttled_replicas="*")
    world.configure(BROKER_CONFIGS, "3", follower_replication_throttled_rate="1")
    assert await moved(world) < 1


async def leader_throttle_limits_the_rate(world: World) -> None:
    await filled(world)
    world.configure(TOPIC_CONFIGS, TOPIC, leader_replication_throttled_replicas="0:1,7:2")
    world.configure(BROKER_CONFIGS, "1", leader_replication_throttled_rate=str(RATE))
    # Traffic to in-sync followers counts against the quota, but is never delayed.
    assert 0.8 * WHOLE_S <= await moved(world) <= 1.3 * WHOLE_S


async def follower_throttle_limits_the_rate(world: World) -> None:
    await filled(world)
    world.configure(TOPIC_CONFIGS, TOPIC, follower_replication_throttled_replicas="0:3")
    world.configure(BROKER_CONFIGS, "", follower_replication_throttled_rate=str(RATE))
    assert 0.8 * WHOLE_S <= await moved(world) <= 1.3 * WHOLE_S
    # The follower is no longer throttled once it is in sync.
    began = world.loop.now
    for _ in range(BATCHES):
        assert (await world.produce(1, BATCH))[0] == NONE
    assert world.loop.now - began < 1
    assert isr(world) == [1, 2, 3]


async def removing_a_throttle_takes_effect_immediately(world: World) -> None:
    await filled(world)
    world.configure(TOPIC_CONFIGS, TOPIC, leader_replication_throttled_replicas="*")
    world.configure(BROKER_CONFIGS, "", leader_replication_throttled_rate="1")
    world.change(replicas=[1, 2, 3], adding_replicas=[3])
    await asyncio.sleep(5)
    assert isr(world) == [1, 2]
    world.configure(BROKER_CONFIGS, "", leader_replication_throttled_rate=str(2**63 - 1))
    assert await world.until(lambda: isr(world) == [1, 2, 3]) < 1


async def replication_continues_when_the_fetcher_count_changes(world: World) -> None:
    """Partitions move to other fetchers and resume from their current offsets."""
    for node in world.nodes.values():
        await node.start()
    world.create(1, 2, 3, partitions=6)
    await wait_until_caught_up(world, 6)
    for number, count in enumerate(("4", "2", "5", "1")):
        for index in range(6):
            acked = await asyncio.gather(
                world.produce(1, b"%d" % number, index=index),
                world.produce(1, b"%d" % number, index=index),
            )
            assert [error for error, _ in acked] == [NONE, NONE]
            world.configure(BROKER_CONFIGS, "", num_replica_fetchers=count)
    for index in range(6):
        values = [b"%d" % (number // 2) for number in range(8)]
        for node in world.nodes.values():
            assert node.values(index) == values
    assert world.controller_log == []


SCENARIOS = [
    unthrottled_reassignment_is_fast,
    leader_throttle_limits_the_rate,
    follower_throttle_limits_the_rate,
    removing_a_throttle_takes_effect_immediately,
    replication_continues_when_the_fetcher_count_changes,
]

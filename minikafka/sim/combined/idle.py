"""Periods without new records, in which the cluster must recover from its faults.

Every append makes the leader and its followers look at a partition again, which corrects a wrong
view of each other before any check can see it. A real partition may get no record for hours, and
cannot get one at all while its ISR is too small.

Within 20 s of the last fault, every ISR must be full, no write may be pending, and each leader must
know its followers' offsets.
"""

import asyncio
from collections.abc import Iterator
from functools import partial
from typing import Final

from minikafka.sim.cluster.cluster import RECOVERY_TIMEOUT_S
from minikafka.sim.cluster.parameters import Random
from minikafka.sim.cluster.watcher import partitions_of
from minikafka.sim.combined.world import World
from minikafka.sim.runner import Part

WHILE_IDLE: Final = "without new records"
FETCH_TIMEOUT_MS: Final = 600
SHORT_FETCH_TIMEOUT: Final = {
    "replica.socket.timeout.ms": FETCH_TIMEOUT_MS,
    "replica.fetch.wait.max.ms": 300,
}
"""Settings with which followers abandon their connections during outages of a simulated length."""


class IdlePeriod(Part):
    """Stops the writers during the last faults, until the cluster has recovered from them."""

    def __init__(self, world: World) -> None:
        self._world = world
        world.final_faults.append(partial(_recover_and_resume, world))

    def start(self) -> None:
        world = self._world
        share = 0.5 + 0.49 * world.loop.stream("idle period").random()
        world.loop.call_later(share * world.cluster.parameters.faults_for_s, _stop_writers, world)


async def outage_before_idle_period(world: World, random: Random) -> None:
    """Cut a leader off from its followers until they abandon their connections. The writers stop
    during the outage, so the requests that TCP delivers late are the last news of the partition.
    """
    network, nodes = world.loop.network, world.cluster.nodes
    where, partition = world.any_partition(random)
    if partition.leader not in nodes:
        return
    followers = [each for each in partition.replicas if each != partition.leader]
    leader, both = nodes[partition.leader].machine.name, random() < 0.3
    sources = [nodes[each].machine.name for each in followers[: 1 + int(random() * 2)]]
    world.log_event(f"{sources} cannot reach {leader}, which leads {where}")
    for source in sources:
        network.cut(source, leader, both=both)
    await asyncio.sleep((1 + random()) * FETCH_TIMEOUT_MS / 1000)
    _stop_writers(world)
    await asyncio.sleep(0.1 + 5 * random())
    for source in sources:
        network.heal(source, leader, both=both)
    await _recover_and_resume(world)


def _stop_writers(world: World) -> None:
    world.log_event("the writers are idle")
    world.is_idle = True


async def _recover_and_resume(world: World) -> None:
    await world.loop.network.wait_until_resumed()
    await world.cluster.until(RECOVERY_TIMEOUT_S, partial(_describe_unrecovered, world))
    world.log_event("the writers resume")
    world.is_idle = False


def _describe_unrecovered(world: World) -> str:
    reason = world.cluster.describe_unavailable() or next(_describe_leaders(world), "")
    return reason and f"{WHILE_IDLE}, {reason}"


def _describe_leaders(world: World) -> Iterator[str]:
    """Describe each leader that has pending writes, or believes that a follower lacks records."""
    for node_id, node in world.cluster.nodes.items():
        for partition in partitions_of(node.broker) if node.broker else ():
            if not partition.is_leader:
                continue
            end = partition.log.log_end_offset
            leader = f"node {node_id}, which leads {partition.name} and has {end} records,"
            if partition.high_watermark < end or partition.waiting_produces:
                yield f"{leader} has pending writes above offset {partition.high_watermark}"
            for follower in partition.followers.values():
                if follower.log_end_offset != end:
                    yield f"{leader} sees {follower}"

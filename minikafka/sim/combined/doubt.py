"""A leader that is cut off from all other nodes, while clients still reach it.

Its successor may have newer records, so it must not call their offsets out of range
(docs/design/replication.md#a-leader-in-doubt).
"""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing
from typing import Final

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.sim.cluster.parameters import Random, pick
from minikafka.sim.combined.audit import Replica, serving_replicas
from minikafka.sim.combined.world import World
from minikafka.sim.transactions.client import ProtocolClient

DOUBTS_ITSELF: Final = "an isolated leader calls no offset beyond its log out of range"


async def isolate_leader(world: World, random: Random) -> None:
    """Isolate a leader for longer than a session, and then fetch beyond the end of its log."""
    leaders = [each for each in serving_replicas(world) if each.partition.is_leader]
    if not leaders:
        return
    replica = pick(random, leaders)
    async with isolated(world, replica.partition.node_id):
        await _fetch_beyond_the_end(world, replica)


@asynccontextmanager
async def isolated(world: World, node_id: int) -> AsyncIterator[None]:
    """Cut a broker off from all other nodes, and run the block once it must doubt itself."""
    node, network = world.cluster.nodes[node_id], world.loop.network
    others = [each.machine.name for each in world.cluster.nodes.values() if each is not node]
    settings = node.settings
    # An active controller answers its own heartbeats until it resigns.
    wait_ms = 1.5 * settings.controller_quorum_fetch_timeout_ms + settings.broker_session_timeout_ms
    world.log_event(f"{node.machine.name} is isolated")
    for other in others:
        network.cut(node.machine.name, other)
    try:
        await asyncio.sleep((wait_ms + 2 * settings.replica_fetch_wait_max_ms) / 1000)
        yield
    finally:
        for other in others:
            network.heal(node.machine.name, other)


async def _fetch_beyond_the_end(world: World, replica: Replica) -> None:
    partition = replica.partition
    with closing(ProtocolClient(world.cluster, "doubter")) as client:
        try:
            await replica.fetch(client, partition.log.log_end_offset + 10**6, 1, max_wait_ms=10)
        except KafkaError as error:
            # A restart replaces the replica, and nobody can replace the only in-sync one.
            is_same = any(each.partition is partition for each in serving_replicas(world))
            is_replaceable = is_same and len(partition.isr) > 1
            if is_replaceable and error.code is ErrorCode.OFFSET_OUT_OF_RANGE:
                world.findings.violate(DOUBTS_ITSELF, f"{replica.name} still answers")

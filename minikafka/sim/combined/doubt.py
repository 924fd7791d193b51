"""A leader that is cut off from all other nodes, while clients still reach it.

Its successor may have newer records, so it must not call their offsets out of range
(docs/design/replication.md#a-leader-in-doubt).
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, closing
from typing import Final

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages import delete_records
from minikafka.sim.cluster.parameters import Random, pick
from minikafka.sim.combined.audit import Replica, serving_replicas
from minikafka.sim.combined.world import World
from minikafka.sim.transactions.client import Call, ProtocolClient

DOUBTS_ITSELF: Final = "an isolated leader calls no offset beyond its log out of range"
DOUBTS_A_DELETION: Final = "an isolated leader gives no final answer to a deletion beyond its log"


async def isolate_leader(world: World, random: Random) -> None:
    """Isolate a leader for longer than a session, and then name an offset beyond its log."""
    leaders = [each for each in serving_replicas(world) if each.partition.is_leader]
    if not leaders:
        return
    replica = pick(random, leaders)
    async with isolated(world, replica.partition.node_id):
        await _ask_beyond_the_end(world, replica, _fetch, DOUBTS_ITSELF)
        await _ask_beyond_the_end(world, replica, _delete, DOUBTS_A_DELETION)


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


async def _fetch(client: ProtocolClient, replica: Replica, offset: int) -> None:
    await replica.fetch(client, offset, 1, max_wait_ms=10)


async def _delete(client: ProtocolClient, replica: Replica, offset: int) -> None:
    partition = replica.partition
    wanted = delete_records.DeleteRecordsPartition(partition_index=partition.index, offset=offset)
    topic = delete_records.DeleteRecordsTopic(name=partition.topic, partitions=[wanted])
    request = delete_records.DeleteRecordsRequest(topics=[topic], timeout_ms=10)
    call = Call(None, request, 2, lambda response: response.topics[0].partitions[0].error_code)
    await client.call_at(partition.node_id, call)


async def _ask_beyond_the_end(
    world: World,
    replica: Replica,
    ask: Callable[[ProtocolClient, Replica, int], Awaitable[None]],
    rule: str,
) -> None:
    partition = replica.partition
    with closing(ProtocolClient(world.cluster, "doubter")) as client:
        try:
            await ask(client, replica, partition.log.log_end_offset + 10**6)
        except KafkaError as error:
            # A restart replaces the replica, and nobody can replace the only in-sync one.
            is_same = any(each.partition is partition for each in serving_replicas(world))
            is_replaceable = is_same and len(partition.isr) > 1
            if is_replaceable and error.code is ErrorCode.OFFSET_OUT_OF_RANGE:
                world.findings.violate(rule, f"{replica.name} still answers")

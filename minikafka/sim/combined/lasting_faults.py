"""Faults that do not end by themselves, so the cluster must become writable in spite of them.

They begin when all other faults are over, because a cluster of three survives only one failed node.
The clients keep running. The fault is repaired only after the writes, for the final audit.

One node stays full, stalled, cut off or unresolvable until every partition that can spare it has
accepted a write. A full broker must stay unfenced and follow the metadata, and is sometimes killed
in that state. After `all disks full`, deleting a topic must be enough to allow writes again, even
for brokers without a free byte.
"""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager, suppress
from functools import partial
from typing import Final

from minikafka.sim.cluster.cluster import RECOVERY_TIMEOUT_S
from minikafka.sim.cluster.parameters import Random, pick
from minikafka.sim.combined.ledger import ID_HEADER
from minikafka.sim.combined.storage_faults import PLENTY_BYTES, WITHIN_RESERVE_BYTES, leave_free
from minikafka.sim.combined.world import TIMEOUTS, Action, World
from minikafka.sim.disk_stalls import Stall
from minikafka.sim.node import BrokerNode
from minikafka_client import Admin, NewTopic, Producer
from minikafka_client.errors import ClientError

WRITABLE: Final = "partitions accept writes during a lasting fault"
CURRENT: Final = "a full broker serves clients with current metadata"
_FAILOVER_S: Final = 10.0
_BULK: Final = "bulk"
_BULK_BYTES: Final = 900_000
_BULK_COUNT: Final = 3
"""The journals' files enlarge the disk, and so the reserve, which the deletion must exceed."""

Affliction = Callable[[World, BrokerNode, Random], AbstractAsyncContextManager[None]]


async def afterwards(action: Action, world: World, random: Random) -> None:
    """Postpone `action` until the cluster has recovered from the other faults."""
    world.final_faults.append(partial(action, world, random))


def on_one_node(afflict: Affliction) -> Action:
    return partial(afterwards, partial(_lose_one_node, afflict))


async def _lose_one_node(afflict: Affliction, world: World, random: Random) -> None:
    node = world.cluster.nodes[node_id := pick(random, world.brokers)]
    quorum = node.broker and node.broker.quorum
    if not quorum or (node_id in quorum.node.voters.ids and len(quorum.node.voters) < 3):
        return
    world.log_event(f"{node.machine.name} is {afflict.__name__} from now on")
    async with afflict(world, node, random):
        await asyncio.sleep(1.2)  # A node measures its free space once per second.
        await require_writes(world, is_node_lost=True)


@asynccontextmanager
async def full(world: World, node: BrokerNode, random: Random) -> AsyncIterator[None]:
    leave_free(node, pick(random, (0, 300, 30_000, WITHIN_RESERVE_BYTES)))
    yield
    if node.failure is not None:
        world.findings.violate(WRITABLE, f"the full node has exited: {node.failure}")
    await _require_current(world, node)
    if random() < 0.3:
        world.log_event(f"{node.machine.name} is killed while it is full")
        node.crash(power=False)
        await asyncio.sleep(2 * random())  # It may restart before or after it has space.
    leave_free(node, PLENTY_BYTES)


async def _require_current(world: World, node: BrokerNode) -> None:
    """Check that a broker stays unfenced, applies what is committed now, and accepts clients."""
    end_offset = world.cluster.metadata.end_offset
    try:
        async with asyncio.timeout(_FAILOVER_S):
            while not _is_active_at(node, end_offset):  # noqa: ASYNC110  # The time is virtual.
                await asyncio.sleep(0.05)
            async with Admin(node.address):
                pass
    except (TimeoutError, ClientError) as error:
        message = f"{node.machine.name} is fenced, closed or behind offset {end_offset}: {error!r}"
        world.findings.violate(CURRENT, message)


def _is_active_at(node: BrokerNode, end_offset: int) -> bool:
    quorum = node.broker and node.broker.quorum
    if not quorum or quorum.image.offset + 1 < end_offset:
        return False
    return quorum.image.brokers[quorum.node_id].is_active


@asynccontextmanager
async def stalled(world: World, node: BrokerNode, random: Random) -> AsyncIterator[None]:
    # A call that hangs needs its end in advance, so the stall just outlasts the time limit.
    stall = Stall(world.loop.now + _FAILOVER_S + 1.5, blocks_writes=random() < 0.5)
    node.disk.stalls.injected.append(stall)
    yield
    await asyncio.sleep(stall.until_s - world.loop.now)


@asynccontextmanager
async def isolated(world: World, node: BrokerNode, random: Random) -> AsyncIterator[None]:
    network, name, lose = world.loop.network, node.machine.name, random() < 0.5
    others = sorted({*world.loop.machines, world.loop.current.machine.name} - {name})
    for other in others:
        network.cut(name, other, both=True, lose=lose)
    yield
    for other in others:
        network.heal(name, other, both=True)


async def fill_all_nodes(world: World, random: Random) -> None:
    """Fill every broker, and free the space only by deleting a topic.

    Controllers keep their reserve, because they must store the deletion. Others may lose all of it.
    """
    if "large values" in world.parts:
        return  # The writers would use up the freed space at once.
    cluster = world.cluster
    async with world.admin() as admin, Producer(cluster.bootstrap) as producer:
        # A broker can take two seconds to notice that an earlier shortage has ended.
        bulk = NewTopic(_BULK, 1, len(world.brokers))
        await admin.create_topic(bulk, timeout_ms=1000 * _FAILOVER_S)
        for _ in range(_BULK_COUNT):
            headers = [(ID_HEADER, world.unique(_BULK).encode())]
            await producer.send(_BULK, bytes(_BULK_BYTES), headers=headers)
        await cluster.until(RECOVERY_TIMEOUT_S, cluster.describe_unavailable)
        world.log_event("all brokers are full")
        nodes = [cluster.nodes[node_id] for node_id in world.brokers]
        free_bytes = pick(random, (0, 0, WITHIN_RESERVE_BYTES))
        for node in nodes:
            is_controller = node.broker is None or node.broker.controller is not None
            leave_free(node, WITHIN_RESERVE_BYTES if is_controller else free_bytes)
        await asyncio.sleep(1.2 + random())
        await admin.delete_topic(_BULK)
    await require_writes(world, is_node_lost=False)
    for node in nodes:
        leave_free(node, PLENTY_BYTES)


async def require_writes(world: World, *, is_node_lost: bool) -> None:
    min_isr = partial(world.cluster.partitions.min_isr, world.image)
    waiting = [
        (topic.name, index)
        for topic, index, partition in world.image.partitions()
        if topic.name in world.topics
        and (not is_node_lost or len(partition.replicas) > max(2, min_isr(topic.name)))
    ]
    try:
        async with asyncio.timeout(_FAILOVER_S):
            while waiting:
                with suppress(ClientError):
                    await _write_to(world, waiting)
    except TimeoutError:
        state = world.image.partition(*waiting[-1]) if waiting else None
        world.findings.violate(WRITABLE, f"{waiting} took no write in {_FAILOVER_S:g} s: {state}")


async def _write_to(world: World, waiting: list[tuple[str, int]]) -> None:
    """Write one record to each partition, and remove those from `waiting` that acknowledge it."""
    async with Producer(world.cluster.bootstrap, connect_timeout_ms=1_000, **TIMEOUTS) as producer:
        while waiting:
            (topic, index), record_id = waiting[-1], world.unique("probe").encode()
            headers = [(ID_HEADER, record_id)]
            sent = await producer.send(topic, b".", key=record_id, partition=index, headers=headers)
            world.ledger.acknowledge(record_id, topic, index, sent.offset)
            waiting.pop()

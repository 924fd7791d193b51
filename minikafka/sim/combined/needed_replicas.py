"""Damages replicas that their ISRs need, and keeps them waiting for their repair.

Like `file_actions`, these faults begin when the others are over.
See docs/design/replication.md#stepping-aside.
"""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from typing import Final

from minikafka.operations import OperationError, Survey
from minikafka.operations.reassignments import (
    moves_to,
    plan_moves,
    read_replica_state,
    start_moves,
)
from minikafka.sim.cluster.parameters import Random, pick
from minikafka.sim.combined.file_actions import (
    delete_below,
    keep_near_reserve,
    stopped,
    until_healthy,
)
from minikafka.sim.combined.lasting_faults import require_writes
from minikafka.sim.combined.ledger import MAIN, SECOND
from minikafka.sim.combined.storage_faults import PLENTY_BYTES, leave_free
from minikafka.sim.combined.world import World
from minikafka_client import Admin, ResourceType, TopicPartition

_WHERE: Final = TopicPartition(MAIN, 0)
_MIN_ISR: Final = "min.insync.replicas"
_RATE: Final = "follower.replication.throttled.rate"
_THROTTLED: Final = "follower.replication.throttled.replicas"


async def lower_replication_factor(world: World, random: Random) -> None:
    """Remove replicas with the real planner, while a member of the ISR has no room for its repair.

    The plan is computed, or chosen as in a file. No record may be lost.
    """
    if "large values" in world.parts:
        return  # One batch would fill the member's disk, and the ISR then rightly takes no writes.
    async with _operator(world) as admin, _configured(world, admin, MAIN, {_MIN_ISR: "3"}):
        replicas = _replicas(world, MAIN)
        node = world.cluster.nodes[victim := pick(random, replicas)]
        async with stopped(world, [victim]):
            _delete_start(world, victim, MAIN)
            cramping = world.loop.create_task(keep_near_reserve([node]))
        await require_writes(world, is_node_lost=False)
        now = await read_replica_state(survey := Survey(admin))
        with suppress(OperationError):
            if random() < 0.5:
                moves = plan_moves(survey, now, {_WHERE: 1}, replicas, balance=random() < 0.5)
            else:
                moves = moves_to(survey, now, {_WHERE: [pick(random, (victim, *replicas))]})
            world.log_event(f"the operator starts {moves}")
            await start_moves(survey, moves)
        await asyncio.sleep(1 + random())
        cramping.cancel()
        leave_free(node, PLENTY_BYTES)
        await admin.alter_partition_reassignments({_WHERE: replicas})


async def queue_repairs(world: World, random: Random) -> None:
    """Damage a replica while its broker has a slow copy to make first. Writes must continue."""
    async with (
        _operator(world) as admin,
        _configured(world, admin, MAIN, {_MIN_ISR: "1", _THROTTLED: "*"}),
        _configured(world, admin, SECOND, {_MIN_ISR: "3"}),
    ):
        victim = pick(random, _replicas(world, MAIN))
        await admin.alter_configs(ResourceType.BROKER, victim, {_RATE: "1"})
        async with stopped(world, [victim]):
            for topic in (MAIN, SECOND):
                _delete_start(world, victim, topic)
        await require_writes(world, is_node_lost=False)
        await admin.alter_configs(ResourceType.BROKER, victim, {_RATE: None})
        async with stopped(world, [victim]):
            world.log_event("the restart interrupts the copy, which would wait for its throttle")


@asynccontextmanager
async def _operator(world: World) -> AsyncIterator[Admin]:
    """Yield a client that outlasts a controller failover. Wait for all repairs before and after.

    The writers pause, because the audit would take long to read what they write meanwhile.
    """
    await until_healthy(world)
    world.is_idle = True
    async with Admin(world.cluster.bootstrap, request_timeout_ms=1_200) as admin:
        yield admin
    await until_healthy(world)
    world.is_idle = False


@asynccontextmanager
async def _configured(
    world: World, admin: Admin, topic: str, configs: dict[str, str]
) -> AsyncIterator[None]:
    if topic not in world.image.topics:  # A deletion that timed out has taken effect later.
        await world.create_topic(topic)
    previous = {key: world.image.topic_configs(topic).get(key) for key in configs}
    await admin.alter_configs(ResourceType.TOPIC, topic, configs)
    yield
    await admin.alter_configs(ResourceType.TOPIC, topic, previous)


def _replicas(world: World, topic: str) -> list[int]:
    return list(world.image.topics[topic].partitions[0].replicas)


def _delete_start(world: World, node_id: int, topic: str) -> None:
    if node_id not in _replicas(world, topic):
        return
    partitions, name = world.cluster.partitions, f"{topic}-0"
    end_offset = partitions.log((world.image.topics[topic].topic_id, 0)).end_offset
    world.harmed.add(node_id)
    partitions.before_damage(node_id, name)
    delete_below(world, world.cluster.nodes[node_id], name, end_offset - 1)

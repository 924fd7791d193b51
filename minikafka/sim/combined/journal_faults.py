"""Power losses inside the steps of a journal that a fault at a random time would hardly ever hit.

A cut during a checkpoint or the folder's removal is often followed by another during the replay.
"""

import asyncio
from contextlib import suppress
from typing import Final

from minikafka.server.log.directories.journal import JOURNAL_FOLDER
from minikafka.sim.cluster.parameters import Random, pick
from minikafka.sim.cluster.watcher import directories_of
from minikafka.sim.combined.storage_faults import DATA_DIRS, Rarity, strike_inside
from minikafka.sim.combined.world import World
from minikafka.sim.device import CrashTiming
from minikafka.sim.node import BrokerNode

IN_CHECKPOINT: Final = "power lost in a journal's checkpoint"
IN_REPLAY: Final = "power lost in a journal's replay"
IN_REMOVAL: Final = "power lost in a journal's removal"
AGAIN: Final = "power lost again before a node had recovered"
BRANCHES: Final = (IN_CHECKPOINT, IN_REPLAY, IN_REMOVAL, AGAIN)
_WAIT_S: Final = 3.0
_MOMENTS: Final[tuple[CrashTiming, ...]] = ("before", "within", "after")


async def cut_in_checkpoint(world: World, random: Random) -> None:
    await _cut(IN_CHECKPOINT, _checkpoint, world, _any_broker(world, random), random)


async def cut_in_replay(world: World, random: Random) -> None:
    """After a kill, the segments are complete only in the page cache, which the cut then takes."""
    node = _any_broker(world, random)
    node.crash(power=random() < 0.5)
    await _cut(IN_REPLAY, _replay, world, node, random)


async def cut_in_removal(world: World, random: Random) -> None:
    """Cut the power while a graceful shutdown or a recovery removes the folder."""
    node = _any_broker(world, random)
    if random() < 0.4:
        node.stop()
    else:
        node.crash(power=random() < 0.5)
    await _cut(IN_REMOVAL, _removal, world, node, random)


def _any_broker(world: World, random: Random) -> BrokerNode:
    return world.cluster.nodes[pick(random, world.brokers)]


async def _cut(branch: str, rarity: Rarity, world: World, node: BrokerNode, random: Random) -> None:
    if not await _cut_once(rarity, world, node, random):
        return
    world.findings.reach(branch)
    if random() < 0.6 and await _cut_once(pick(random, (_replay, _removal)), world, node, random):
        world.findings.reach(AGAIN)


async def _cut_once(rarity: Rarity, world: World, node: BrokerNode, random: Random) -> bool:
    if not await strike_inside(rarity, _cut_power, world, random, _WAIT_S, [node]):
        return False
    with suppress(TimeoutError):
        async with asyncio.timeout(_WAIT_S):
            await node.down.wait()
    return node.down.is_set()


def _cut_power(world: World, node: BrokerNode, path: str, random: Random) -> None:
    node.disk.crash_at(1 + int(random() * 3), power=True, moment=pick(random, _MOMENTS))


def _checkpoint(node: BrokerNode, operation: str, path: str) -> float:
    directories = () if node.broker is None else directories_of(node.broker)
    return 0.4 * any(each.journal._checkpointing.locked() for each in directories)


def _replay(node: BrokerNode, operation: str, path: str) -> float:
    has_journal = any(node.disk.names.find(f"{each}/{JOURNAL_FOLDER}") for each in DATA_DIRS)
    return 0.1 * (has_journal and not node.is_serving and not node.is_stopping)


def _removal(node: BrokerNode, operation: str, path: str) -> float:
    return 0.7 * (operation in ("unlink", "rmdir") and JOURNAL_FOLDER in path)

"""Damages the segments and checkpoints of stopped brokers, and checks the repairs.

One good copy always remains: some broker's records are never harmed, and a partition is damaged
only while such a broker is in its ISR.

The faults flip a bit in a file, zero one of its pages, shorten it or remove it, after the broker
was stopped or killed. A broker that was killed then counts as having lost power. A run harms at
most one broker fewer than its topics have replicas, and one fewer still if a reassignment or a
power loss could take another copy. A broker never loses both its start offsets and its leader
epochs.

Only a broker whose files were damaged may mark a segment as damaged, unless a read of that segment
has failed. Every damaged replica must be repaired within 40 s of the last fault, whether or not a
client reads it.

See docs/design/replication.md#damage-and-repair.
"""

import asyncio
import errno
import re
from collections.abc import Iterator
from itertools import zip_longest
from typing import Any, Final
from unittest.mock import patch

from minikafka.records.batch import BATCH_LENGTH_AT, MAGIC_AT
from minikafka.server.log.damage.marked_segments import damage_of
from minikafka.server.log.directories.directory import LogDirectory
from minikafka.server.log.formats import checkpoints
from minikafka.server.log.segments.gaps import GAP_SUFFIX
from minikafka.server.replication.repair import log_checker
from minikafka.sim import file_damage
from minikafka.sim.cluster.branch_probes import wrap
from minikafka.sim.cluster.cluster import RECOVERY_TIMEOUT_S
from minikafka.sim.cluster.log_files import intact_batches, segments
from minikafka.sim.cluster.parameters import Random, pick
from minikafka.sim.cluster.watcher import partitions_of
from minikafka.sim.combined import storage_faults
from minikafka.sim.combined.storage_faults import files_of, stopped_broker
from minikafka.sim.combined.world import NO_FALSE_ALARM, World
from minikafka.sim.disk import SimDisk
from minikafka.sim.node import BrokerNode
from minikafka.sim.runner import Part, Patches

UNREADABLE: Final = f"[Errno {errno.EIO}]"
_DAMAGES: Final = (
    file_damage.flip_bit,
    file_damage.zero_page,
    file_damage.shorten,
    file_damage.remove,
)
_CHECKPOINTS: Final = (
    checkpoints.RECOVERY_POINTS,
    checkpoints.LOG_START_OFFSETS,
    checkpoints.LOG_START_OFFSETS,
    checkpoints.HIGH_WATERMARKS,
    checkpoints.CLEANER_OFFSETS,
    checkpoints.CLEAN_SHUTDOWN,
    checkpoints.LEADER_EPOCHS,
    log_checker.CHECKPOINT,
    log_checker.CHECK_TIMES,
)
_OFFSET: Final = re.compile(rb"^[^#\n]+ (\d+)$", re.MULTILINE)
_STRIKES: Final = (storage_faults.crash, storage_faults.full_disk, storage_faults.disk_error)


# -- faults ---------------------------------------------------------------------------------------


async def damage_one_broker(world: World, random: Random) -> None:
    """Damage one segment in one or all of a broker's replicas."""
    if victims := world.choose_victims(random, 1):
        async with stopped_broker(world, random, node_id=victims[0]):
            for name in _with_good_copy(world, random):
                _damage_segment(world, random, victims[0], name)


async def damage_two_brokers(world: World, random: Random) -> None:
    """Damage two replicas of the same partitions, usually in different places."""
    if not (victims := world.choose_victims(random, 2)):
        return
    first, kept_down = world.cluster.nodes[victims[0]], world.cluster.fault_injector.kept_down
    # Other faults cannot end while a disk's faults are suspended, so the blocks must not be nested.
    async with stopped_broker(world, random, node_id=victims[0]):
        kept_down[first] += 1
    async with stopped_broker(world, random, node_id=victims[1]):
        with first.disk.without_faults():
            for name in _with_good_copy(world, random):
                for node_id in victims:
                    _damage_segment(world, random, node_id, name)
    kept_down[first] -= 1


async def interrupt_repair(world: World, random: Random) -> None:
    await damage_one_broker(world, random)
    rarity = pick(random, (_copying, _replacing))
    await storage_faults.aim(rarity, pick(random, _STRIKES), world, random, within_s=4)


def _copying(node: BrokerNode, operation: str, path: str) -> float:
    return 0.1 if "-future" in path else 0.0


def _replacing(node: BrokerNode, operation: str, path: str) -> float:
    """Aim at the two renames with which a copy replaces a damaged log."""
    is_directory = operation == "rename" and path.count("/") == 2 and not path.endswith(".tmp")
    return 0.5 if is_directory else 0.0


def _with_good_copy(world: World, random: Random) -> list[str]:
    """Choose one or all of the partitions that have an unharmed replica in their ISR."""
    has_died = world.cluster.unclean_shutdowns.has_died
    names = [
        f"{topic.name}-{index}"
        for topic, index, partition in world.image.partitions()
        if any(each not in world.suspects and not has_died(each) for each in partition.isr)
    ]
    return [pick(random, names)] if names and random() < 0.4 else names


def _damage_segment(world: World, random: Random, node_id: int, name: str) -> None:
    node = world.cluster.nodes[node_id]
    directory = node.partition_dir(name)
    files = [
        (f"{directory}/{base:020}.log", batches)
        for base, file in segments(node.disk, directory)
        if (batches := list(_extents(file.undamaged())))
    ]
    if not files:
        return
    path, batches = pick(random, pick(random, (files, files, files[:1], files[-1:])))
    batch, damage = pick(random, batches), pick(random, _DAMAGES)
    # The CRC covers neither the base offset nor the leader epoch, so a flip there can be invisible.
    positions = (*batch[BATCH_LENGTH_AT:][:4], *batch[MAGIC_AT:])
    is_between_batches = damage is file_damage.shorten and random() < 0.5
    position = batch.start if is_between_batches else pick(random, positions)
    world.log_event(f"{node.machine.name}: {damage.__name__} at byte {position} of {path}")
    world.is_damaged = True
    world.cluster.partitions.before_damage(node_id, name)
    damage(node.disk, path, position)
    if not node.has_shutdown_marker(directory.rpartition("/")[0]):
        world.cluster.unclean_shutdowns.damaged_after_crash(node_id)


def _extents(data: bytes) -> Iterator[range]:
    position = 0
    for batch in intact_batches(data):
        yield range(position, position := position + len(batch.data))


async def damage_checkpoints(world: World, random: Random) -> None:
    """Damage all checkpoint files of one kind on a broker."""
    if not (victims := world.choose_victims(random, 1)):
        return
    async with stopped_broker(world, random, node_id=victims[0]) as node_id:
        node, name = world.cluster.nodes[node_id], pick(random, _CHECKPOINTS)
        damaged = world.damaged_checkpoints[node_id]
        if damaged | {name} >= {checkpoints.LOG_START_OFFSETS, checkpoints.LEADER_EPOCHS}:
            return  # Lost start offsets are taken from the leader epochs, which have no checksum.
        damaged.add(name)
        for path in files_of(node, name):
            damage = pick(random, (*(3 * [file_damage.flip_bit]), *_DAMAGES))
            data = node.disk.names.file(path).data
            # Only a changed digit of an offset leaves a plausible file.
            digits = [at for found in _OFFSET.finditer(data) for at in range(*found.span(1))]
            is_aimed = digits and damage is file_damage.flip_bit
            position = pick(random, digits) if is_aimed else int(random() * len(data))
            world.log_event(f"{node.machine.name}: {damage.__name__} at byte {position} of {path}")
            world.is_damaged = True
            damage(node.disk, path, position)


async def advance_follower_clock(world: World, random: Random) -> None:
    """Advance a broker's clock, but only while it leads none of the clients' topics."""

    def leads(node_id: int) -> bool:
        return any(
            partition.leader == node_id and topic.name in world.topics
            for topic, _, partition in world.image.partitions()
        )

    def end_if_leader(*_: object) -> None:
        if leads(node_id):
            machine.wall_offset_s = 0.0

    if followers := [each for each in world.brokers if not leads(each)]:
        machine = world.cluster.nodes[node_id := pick(random, followers)].machine
        world.log_event(f"the clock of {machine.name} jumps ahead")
        machine.wall_offset_s = 3_000.0
        world.cluster.metadata.after.append(end_if_leader)
        await asyncio.sleep(0.5 + 2 * random())
        world.cluster.metadata.after.remove(end_if_leader)
        machine.wall_offset_s = 0.0


# -- checks ---------------------------------------------------------------------------------------


class Repairs(Part):
    """Checks that only harmed brokers find damage, and that no damage remains in the end."""

    def __init__(self, world: World) -> None:
        self._world = world

    def patches(self) -> Patches:
        return [
            wrap(LogDirectory, "_note_damage", self._note_damage),
            # A clock that jumps can hide a modification, which the next daily check then finds.
            patch.object(log_checker, "_RECHECK_MS", 1000 * RECOVERY_TIMEOUT_S),
        ]

    async def finish(self) -> None:
        await self._world.cluster.until(
            2 * RECOVERY_TIMEOUT_S, lambda: describe_damage(self._world)
        )

    def _note_damage(self, note: Any, directory: LogDirectory, key: Any, segment: Any) -> None:
        world, machine = self._world, self._world.loop.current.machine
        nodes = world.cluster.nodes
        node_id = next(each for each in nodes if nodes[each].machine is machine)
        which = node_id, key, segment.base_offset
        # An unreadable segment counts as damaged until the next check has read it.
        if nodes[node_id].had_disk_fault and UNREADABLE in segment.damage:
            world.unreadable.add(which)
        has_cause = node_id in world.harmed or which in world.unreadable
        message = f"{machine.name} takes {key} for damaged: {segment.damage}"
        world.findings.require(has_cause, NO_FALSE_ALARM, message)
        note(directory, key, segment)


def describe_damage(world: World) -> str:
    """Describe a replica that is still damaged, whether or not its broker knows, or return ""."""
    for node in (world.cluster.nodes[each] for each in sorted(world.suspects)):
        if node.broker is None or not node.is_serving:
            return f"{node.machine.name} is down"
        for replica in partitions_of(node.broker):
            log = replica.log
            fault = damage_of(log) or find_damage(node.disk, log.directory, log.log_start_offset)
            if fault:
                return f"{replica.name} on {node.machine.name} is still damaged: {fault}"
    return ""


def find_damage(disk: SimDisk, directory: str, start_offset: int) -> str:
    """Describe what is wrong with a log's segments from `start_offset` on, or return ""."""
    found = segments(disk, directory)
    for (base, file), next_base in zip_longest(found, [base for base, _ in found[1:]]):
        if next_base is not None and next_base <= start_offset:
            continue
        data, end_offset, size = file.undamaged(), base, 0
        for batch in intact_batches(data):
            end_offset, end = batch.header.next_offset, size + len(batch.data)
            if end_offset > start_offset and file.data[size:end] != batch.data:
                return f"the batch at offset {batch.header.base_offset} has changed"
            size = end
        is_gap = disk.names.find(f"{directory}/{end_offset:020}{GAP_SUFFIX}") is not None
        is_padded = next_base is None and not any(data[size:])
        if (size < len(data) and not is_padded) or (
            next_base not in (None, end_offset) and not is_gap
        ):
            return f"the segment at offset {base} ends at offset {end_offset}"
    return ""

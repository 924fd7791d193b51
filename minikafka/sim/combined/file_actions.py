"""What operators do to files: they delete old segments, make backups, and restore them.

These actions begin when the other faults are over and all damage is repaired, so they meet the
files that those faults have left. The clients keep running, and all checks stay in force. See
`restored_cluster` for the restore that sets all nodes back.

The operator deletes old segments, often with no room for a repair, or restores a backup that was
copied over an older one, on one broker or on all. The operator may also set one broker back to a
slow copy that was made while it ran. Every partition must then accept a write.
"""

import asyncio
from collections.abc import AsyncIterator, Iterable, Sequence
from contextlib import asynccontextmanager, suppress
from typing import Final

from minikafka.server.disk_reserve import Reserve
from minikafka.server.log.formats.checkpoints import CLEANER_OFFSETS, PARTITION_METADATA
from minikafka.server.log.formats.segment_files import KINDS
from minikafka.sim.cluster.cluster import RECOVERY_TIMEOUT_S
from minikafka.sim.cluster.log_files import segments
from minikafka.sim.cluster.parameters import Random, pick
from minikafka.sim.combined.damage import describe_damage
from minikafka.sim.combined.lasting_faults import require_writes
from minikafka.sim.combined.storage_faults import DATA_DIRS, PLENTY_BYTES, leave_free
from minikafka.sim.combined.world import World
from minikafka.sim.node import BrokerNode
from minikafka_client import TopicPartition
from minikafka_client.errors import ClientError

BRANCHES: Final = (
    "all replicas lost their start",
    "stale segment restored",
    "all replicas lost their end",
)
_KEPT_FILES: Final = (*KINDS, ".snapshot", ".gap")

Files = dict[str, bytes]


async def until_healthy(world: World) -> None:
    """End the faults that are still armed, and wait for all repairs."""
    for node in world.cluster.nodes.values():
        node.disk.heal()
        node.disk.cancel_crash()
    await world.cluster.until(
        3 * RECOVERY_TIMEOUT_S, lambda: world.describe_unrecovered() or describe_damage(world)
    )


def is_moving(world: World) -> bool:
    """Return whether a log is changing its directory, so that a backup could have it twice."""
    disks = (world.cluster.nodes[each].disk for each in world.brokers)
    names = (
        name for disk in disks for each in DATA_DIRS for name in disk.names.directory(each).names
    )
    return any(name.endswith("-future") for name in names)


@asynccontextmanager
async def stopped(world: World, node_ids: Sequence[int]) -> AsyncIterator[None]:
    """Shut brokers down gracefully. They start again after the block."""
    cluster, nodes = world.cluster, [world.cluster.nodes[each] for each in node_ids]
    cluster.fault_injector.kept_down.update(nodes)
    for node in nodes:
        world.log_event(f"{node.machine.name} is stopped")
        node.stop()
    for node in nodes:
        await node.down.wait()
    world.is_damaged = True
    yield
    cluster.fault_injector.kept_down.subtract(nodes)
    await cluster.until(RECOVERY_TIMEOUT_S, cluster.describe_down_nodes)


def write_files(node: BrokerNode, files: Files) -> None:
    mount = node.disk.mount()
    for path, data in files.items():
        mount.mkdir(path.rpartition("/")[0], parents=True)
        mount.replace_atomically_now(path, data)
    for directory in sorted({"/" + path.split("/")[1] for path in files}):
        mount.fsync_dir_now(directory)
    mount.fsync_dir_now("/")


def restore(world: World, node: BrokerNode, files: Files) -> None:
    """Replace the directories that a backup contains."""
    for directory in sorted({"/" + path.split("/")[1] for path in files}):
        node.disk.mount().rename(directory, world.unique("/replaced"))
    write_files(node, files)


def copy_directories(node: BrokerNode, directories: Iterable[str] = DATA_DIRS) -> Files:
    return {path: data for each in directories for path, data in node.copy_files(each).items()}


def with_later_checkpoints(node: BrokerNode, files: Files) -> Files:
    """Finish a slow copy. In the order of names, the checkpoints come after most logs."""
    newer = copy_directories(node)
    return files | {path: data for path, data in newer.items() if path.count("/") == 2}


# -- deleting segments ----------------------------------------------------------------------------


def delete_below(world: World, node: BrokerNode, name: str, offset: int) -> int:
    """Delete the segments that end at or before `offset`. Return the new first offset, or 0.

    The inventory often goes too, as with `find -mtime`.
    """
    directory, mount = node.partition_dir(name), node.disk.mount()
    bases = [base for base, _ in segments(node.disk, directory) if base <= offset]
    if len(bases) < 2:
        return 0
    world.log_event(f"{node.machine.name} loses the files below offset {bases[-1]} in {directory}")
    hidden = ".segments-" if world.loop.stream("inventory").random() < 0.5 else ()
    for file in mount.listdir(directory):
        if file.startswith(hidden) or (file[:20].isdigit() and int(file[:20]) < bases[-1]):
            mount.unlink(f"{directory}/{file}")
    mount.fsync_dir_now(directory)
    return bases[-1]


async def delete_old_segments(world: World, random: Random) -> None:
    """Delete old segments on one broker, or on all in turn. Often no disk has room for a repair.

    Writes must continue. If no replica is left with the records, DeleteRecords must be the cure.
    """
    await until_healthy(world)
    victims = pick(random, ([pick(random, world.brokers)], world.brokers, world.brokers))
    offsets = _choose_offsets(world, random, victims)
    is_cramped = len(world.brokers) > 1 and "large values" not in world.parts and random() < 0.7
    cramped: list[BrokerNode] = []
    cramping = world.loop.create_task(keep_near_reserve(cramped))
    first_offsets: dict[TopicPartition, list[int]] = {where: [] for where in offsets}
    for node_id in victims:
        async with stopped(world, [node_id]):
            for where, offset in offsets.items():
                first_offsets[where] += _delete_from_replica(world, node_id, where, offset)
            cramped += [world.cluster.nodes[node_id]] * is_cramped
        await asyncio.sleep(1 + random())
    await require_writes(world, is_node_lost=False)
    for where, found in first_offsets.items():
        if len(found) > 1 and len(found) == len(_replicas(world, where)) and min(found):
            await _give_up_records(world, where, min(found))
    cramping.cancel()
    for node in cramped:
        leave_free(node, PLENTY_BYTES)


def _replicas(world: World, where: TopicPartition) -> list[int]:
    return world.image.topics[where.topic].partitions[where.partition].replicas


def _choose_offsets(world: World, random: Random, victims: list[int]) -> dict[TopicPartition, int]:
    """Choose a committed offset in each partition that can do without its start on `victims`."""
    offsets = {}
    for topic, index, partition in world.image.partitions():
        if topic.name in world.topics or not set(victims).issuperset(partition.replicas):
            end_offset = world.cluster.partitions.log((topic.topic_id, index)).end_offset
            offsets[TopicPartition(topic.name, index)] = int((0.5 + random() / 2) * end_offset)
    return offsets


def _delete_from_replica(
    world: World, node_id: int, where: TopicPartition, offset: int
) -> list[int]:
    replicas, name = _replicas(world, where), f"{where.topic}-{where.partition}"
    if node_id not in replicas:
        return []
    world.cluster.partitions.before_damage(node_id, name)
    first_offset = delete_below(world, world.cluster.nodes[node_id], name, offset)
    if len(replicas) > 1:
        world.harmed.add(node_id)
    else:  # The only replica must behave as after DeleteRecords, and report no damage.
        log = world.log_of(where)
        log.deletion_asked = max(log.deletion_asked, first_offset)
        world.cluster.partitions.deleted(log.key, first_offset)
    return [first_offset]


async def keep_near_reserve(nodes: list[BrokerNode]) -> None:
    """Leave room for producers, but not for the copy of a log."""
    while True:
        for node in nodes:
            leave_free(node, 0)
            for _ in range(4):  # The reserve depends on the size of the disk.
                reserve = Reserve.of(node.disk.mount().space("/"), None)
                leave_free(node, reserve.size_bytes * 6 // 5)
        await asyncio.sleep(0.02)


async def _give_up_records(world: World, where: TopicPartition, offset: int) -> None:
    world.findings.reach("all replicas lost their start")
    log = world.log_of(where)
    log.deletion_asked = max(log.deletion_asked, offset)
    for _ in range(5):  # If all attempts fail, the damage remains, which is a violation.
        with suppress(ClientError):
            async with world.admin() as admin:
                await admin.delete_records({where: offset})
            return


# -- restoring backups ----------------------------------------------------------------------------


async def copy_over_older_backup(world: World, random: Random) -> None:
    """Restore a current backup that was copied over an older one, on one broker or on all.

    The logs regain the files that were deleted in between. Nothing is lost, and nothing is damaged.
    """
    await until_healthy(world)
    victims = pick(random, ([pick(random, world.brokers)], world.brokers))
    older = {each: copy_directories(world.cluster.nodes[each]) for each in victims}
    await asyncio.sleep(0.5 + 2.5 * random())
    async with stopped(world, victims):
        for node_id, files in older.items():
            node = world.cluster.nodes[node_id]
            newer = copy_directories(node)
            stale = {path: files[path] for path in files if _is_stale(path, files, newer)}
            world.log_event(f"{node.machine.name} regains {list(stale)}")
            if any(path.endswith(".log") for path in stale):
                world.findings.reach("stale segment restored")
            write_files(node, stale)
    await require_writes(world, is_node_lost=False)


def _is_stale(path: str, older: Files, newer: Files) -> bool:
    """Return whether a log that both backups contain has lost a file that outlasts a shutdown."""
    identity = f"{path.rpartition('/')[0]}/{PARTITION_METADATA}"
    is_kept = path.endswith(_KEPT_FILES) or "/.segments-" in path
    return is_kept and path not in newer and older.get(identity, b"") == newer.get(identity)


async def set_one_broker_back(world: World, random: Random) -> None:
    """Copy a running broker's logs, and later restore them over or instead of the newer ones.

    The other replicas have all records, so none may be lost.
    """
    await until_healthy(world)
    if is_moving(world):
        return
    node = world.cluster.nodes[node_id := pick(random, world.brokers)]
    files = first = copy_directories(node)
    await asyncio.sleep(0.5 + 2 * random())
    if random() < 0.5:
        files = with_later_checkpoints(node, files)
    await until_healthy(world)
    if any(len(each.replicas) < 3 for _, _, each in world.image.partitions()):
        return
    async with stopped(world, [node_id]):
        world.harmed.add(node_id)
        if any(path.endswith(CLEANER_OFFSETS) and files[path] != first.get(path) for path in files):
            world.wrongly_compacted.add(node_id)
        world.cluster.partitions.emptied[node_id] = world.cluster.metadata.broker_epoch(node_id)
        is_merged = random() < 0.5
        world.log_event(f"{node.machine.name} gets an older copy (merged: {is_merged})")
        if is_merged:
            write_files(node, files)
        else:
            restore(world, node, files)
    await require_writes(world, is_node_lost=False)

"""Faults of the brokers' log directories: shortages, errors, damaged indexes and lost replicas.

The metadata log has its own directory, which only `no_descriptors` and the faults of
`FaultInjector` affect.
"""

import asyncio
import errno
from collections.abc import AsyncIterator, Callable, Iterable, Sequence
from contextlib import asynccontextmanager, suppress
from functools import partial
from typing import Final

from minikafka.server.log.formats.indexes import OFFSET_ENTRY_BYTES
from minikafka.sim.cluster.log_files import segments
from minikafka.sim.cluster.parameters import Random, pick
from minikafka.sim.cluster.topologies import format_data_directory
from minikafka.sim.cluster.watcher import directories_of, replicas_of
from minikafka.sim.combined.world import World
from minikafka.sim.device import Fault, SimDevice
from minikafka.sim.inode import FileNode
from minikafka.sim.node import BrokerNode

DATA_DIRS: Final = ("/disk2", "/disk3")
WITHIN_RESERVE_BYTES: Final = 250_000
PLENTY_BYTES: Final = 1 << 40
_ANY_DATA_DIR: Final = "/disk"
_INDEXES: Final = (".index", ".timeindex", ".txnindex")
_DERIVED_FILES: Final = (
    _INDEXES,
    *(2 * [(*_INDEXES, ".txncrc")]),
    (".snapshot",),
    (".timeindex",),
    (".txnindex",),
    ("leader-epoch-checkpoint",),
    ("recovery-point-offset-checkpoint",),
    ("replication-offset-checkpoint",),
    ("cleaner-offset-checkpoint",),
)
_SHUTDOWN_TIMEOUT_S: Final = 3.0

Rarity = Callable[[BrokerNode, str, str], float]
"""Returns the probability of striking at a disk call, which is higher for rarer calls."""
Strike = Callable[[World, BrokerNode, str, Random], None]
"""Starts a fault in one log directory of a node."""


def _has_failed_repair(node: BrokerNode) -> bool:
    """Return whether a log directory is offline, and holds an unfinished copy of a log."""
    # A broker already repairs its replicas while it waits to be unfenced.
    if node.broker is None or replicas_of(node.broker) is None:
        return False
    online = [each.path for each in directories_of(node.broker)]
    return any(
        name.endswith("-future")
        for path in DATA_DIRS
        if path not in online
        for name in node.disk.names.directory(path).names
    )


def _fail_for(world: World, node: BrokerNode, for_s: float, fault: Fault) -> None:
    def end() -> None:
        node.disk.faults[:] = [each for each in node.disk.faults if each is not fault]
        # If a repair can neither finish its two renames nor undo the first, the directory fails.
        is_stranded = fault.operation == "rename" and _has_failed_repair(node)
        if is_stranded or (fault.error == errno.EIO and fault.times == 0):
            node.stop()  # Only a restart brings a failed directory back.

    what = f"{errno.errorcode[fault.error]} from {fault.operation} in {fault.path}*"
    world.log_event(f"{node.machine.name} gets {what} for {for_s:.2f} s")
    node.had_disk_fault = True
    node.disk.faults.append(fault)
    world.loop.at(world.loop.now + for_s, end)


async def shortage(error: int, operations: Sequence[str], world: World, random: Random) -> None:
    """Make `operations` fail for a while in one or all log directories of a broker."""
    node = world.cluster.nodes[pick(random, world.brokers)]
    path, after = pick(random, (_ANY_DATA_DIR, *DATA_DIRS)), int(random() * 6)
    for_s = 0.05 + 2 * random()
    for operation in operations:
        _fail_for(world, node, for_s, Fault(operation, path, error, after, None))
    await asyncio.sleep(for_s)


class _NoDescriptor(Fault):
    """Spares the disk's background threads, because real ones wait until a descriptor is free."""

    def __init__(self, disk: SimDevice, operation: str, after: int, times: int | None) -> None:
        super().__init__(operation, "/", errno.EMFILE, after, times)
        self._disk = disk

    def matches(self, operation: str, path: str) -> bool:
        return not self._disk.is_in_thread and super().matches(operation, path)


async def no_descriptors(world: World, random: Random) -> None:
    """Let a node open no file, or only a few more, as when the machine's file table is full."""
    node, for_s = pick(random, list(world.cluster.nodes.values())), 0.05 + 2 * random()
    after, times = int(random() ** 2 * 40), pick(random, (None, None, 1, 5))
    for operation in ("open", "create"):
        _fail_for(world, node, for_s, _NoDescriptor(node.disk, operation, after, times))
    await asyncio.sleep(for_s)


def leave_free(node: BrokerNode, free_bytes: int) -> None:
    """Resize the disk that all of a node's directories share."""
    node.had_disk_fault = True
    node.disk.capacity = node.disk.used + free_bytes


async def reach_reserve(world: World, random: Random) -> None:
    node, for_s = world.cluster.nodes[pick(random, world.brokers)], 1 + 2 * random()
    world.log_event(f"{node.machine.name} is down to its reserve for {for_s:.2f} s")
    leave_free(node, WITHIN_RESERVE_BYTES)
    await asyncio.sleep(for_s)
    leave_free(node, PLENTY_BYTES)


async def failed_data_disk(world: World, random: Random) -> None:
    node, for_s = world.cluster.nodes[pick(random, world.brokers)], 0.5 + 2 * random()
    operation = pick(random, ("append", "create", "rename", "pread", "unlink", "scan"))
    fault = Fault(operation, pick(random, DATA_DIRS), errno.EIO, int(random() * 10), 1)
    _fail_for(world, node, for_s, fault)
    await asyncio.sleep(for_s)


# -- faults in the middle of rare changes ---------------------------------------------------------


async def aim(
    rarity: Rarity, strike: Strike, world: World, random: Random, within_s: float = 2
) -> None:
    """Wait for a rare change, and strike inside it.

    A fault at a random time would almost never fall between the disk calls of such a change.
    """
    if await strike_inside(rarity, strike, world, random, within_s, world.cluster.nodes.values()):
        await asyncio.sleep(0.5)


async def strike_inside(
    rarity: Rarity,
    strike: Strike,
    world: World,
    random: Random,
    within_s: float,
    nodes: Iterable[BrokerNode],
) -> bool:
    """Return True as soon as a change on one of `nodes` is struck, or False after `within_s`."""

    def watch(node: BrokerNode, operation: str, path: str) -> None:
        if struck.is_set() or not path.startswith(_ANY_DATA_DIR):
            return
        if (share := rarity(node, operation, path)) and random() < share:
            struck.set()
            world.log_event(f"{strike.__name__} of {node.machine.name} at {operation} {path}")
            world.findings.reach("fault inside a rare change")
            strike(world, node, "/".join(path.split("/")[:2]), random)

    struck = asyncio.Event()
    watchers = {node: partial(watch, node) for node in nodes}
    for node, watcher in watchers.items():
        node.disk.before_change.append(watcher)
    with suppress(TimeoutError):
        async with asyncio.timeout(within_s):
            await struck.wait()
    for node, watcher in watchers.items():
        node.disk.before_change.remove(watcher)
    return struck.is_set()


def log_change(node: BrokerNode, operation: str, path: str) -> float:
    """Aim at a truncation, swap, deletion or move."""
    if operation not in ("truncate", "rename"):
        return 0.0
    if path.endswith("-future"):
        return 0.7
    if operation == "rename":
        return 0.15 if path.endswith((".log", ".log.cleaned", ".log.swap")) else 0.0
    file = node.disk.names.find(path)
    return 0.7 if path.endswith(".log") and isinstance(file, FileNode) and file.data else 0.0


async def empty_logs_and_cut_power(world: World, random: Random) -> None:
    """Let all records of a log expire, and cut the power while retention deletes the last ones."""
    world.is_idle = True
    await aim(_last_deletion, _cut_power, world, random, within_s=5)
    world.is_idle = False


def _last_deletion(node: BrokerNode, operation: str, path: str) -> float:
    if operation != "rename" or not path.endswith(".log"):
        return 0.0
    files = [file for _, file in segments(node.disk, path.rpartition("/")[0])]
    return float(len(files) == 2 and not any(files[1].data))


def _cut_power(world: World, node: BrokerNode, path: str, random: Random) -> None:
    node.disk.crash_at(1 + int(random() * 3), power=True, moment="after")


def coordinator_write(node: BrokerNode, operation: str, path: str) -> float:
    """Aim at the append for an offset commit, a rebalance or a step of a transaction."""
    return 0.3 if operation == "append" and "/__" in path and path.endswith(".log") else 0.0


def segment_write(node: BrokerNode, operation: str, path: str) -> float:
    return 0.2 if operation == "append" and path.endswith(".log") else 0.0


def copy_write(node: BrokerNode, operation: str, path: str) -> float:
    """Aim at an append to the copy of a log that is being moved."""
    return 0.7 if operation == "append" and "-future/" in path else 0.0


def failed_append(world: World, node: BrokerNode, path: str, random: Random) -> None:
    error = pick(random, (errno.ENOSPC, errno.EIO))
    _fail_for(world, node, 0.4, Fault("append", path, error, 0, 1))


def torn_append(world: World, node: BrokerNode, path: str, random: Random) -> None:
    node.disk.tear_append()


def full_disk(world: World, node: BrokerNode, path: str, random: Random) -> None:
    operation = pick(random, ("append", "append", "create", "rename"))
    _fail_for(world, node, 0.4 * random(), Fault(operation, path, errno.ENOSPC, 0, None))


def disk_error(world: World, node: BrokerNode, path: str, random: Random) -> None:
    operation = pick(random, ("append", "rename", "rename", "unlink", "truncate", "scan"))
    _fail_for(world, node, 0.4, Fault(operation, path, errno.EIO, int(random() * 4), 1))


def crash(world: World, node: BrokerNode, path: str, random: Random) -> None:
    node.disk.crash_at(1 + int(random() * 10), power="fsync" in world.parts)


def outage(world: World, node: BrokerNode, path: str, random: Random) -> None:
    """Kill a node for about as long as a consumer's session lasts."""
    kept_down = world.cluster.fault_injector.kept_down
    kept_down[node] += 1
    world.loop.at(world.loop.now + 1.3 + random(), partial(kept_down.subtract, [node]))
    node.disk.crash_at(1, power=False)


# -- faults while a broker is down ----------------------------------------------------------------


@asynccontextmanager
async def stopped_broker(
    world: World, random: Random, for_s: float = 0.001, node_id: int = 0
) -> AsyncIterator[int]:
    """Stop or kill a broker, and yield its id after `for_s`. It starts again after the block."""
    node = world.cluster.nodes[node_id := node_id or pick(random, world.brokers)]
    world.cluster.fault_injector.kept_down[node] += 1
    is_graceful = random() < 0.5 and node.is_serving
    world.log_event(f"{node.machine.name} is {'stopped' if is_graceful else 'killed'}")
    if is_graceful:
        node.stop()
        with suppress(TimeoutError):
            async with asyncio.timeout(_SHUTDOWN_TIMEOUT_S):
                await node.down.wait()
    node.crash(power=False)
    await asyncio.sleep(for_s)
    with node.disk.without_faults():
        yield node_id
    world.cluster.fault_injector.kept_down[node] -= 1


async def long_outage(world: World, random: Random) -> None:
    async with stopped_broker(world, random, 0.5 + 2.5 * random()) as node_id:
        world.log_event(f"the outage of broker {node_id} ends")


async def kill_container(world: World, random: Random) -> None:
    """Kill a node whose address then vanishes, for less or more time than its session lasts."""
    node = pick(random, list(world.cluster.nodes.values()))
    world.log_event(f"{node.machine.name} is killed together with its address")
    world.cluster.fault_injector.kept_down[node] += 1
    node.crash(power=False)
    node.machine.vanish()
    await asyncio.sleep(1.5 + 3.5 * random())
    world.cluster.fault_injector.kept_down[node] -= 1


def files_of(node: BrokerNode, suffixes: str | tuple[str, ...]) -> list[str]:
    return [path for each in DATA_DIRS for path in node.copy_files(each) if path.endswith(suffixes)]


async def delete_derived_files(world: World, random: Random) -> None:
    """Delete all files of one kind that a broker can rebuild from its segments."""
    async with stopped_broker(world, random) as node_id:
        node, suffixes = world.cluster.nodes[node_id], pick(random, _DERIVED_FILES)
        world.log_event(f"{node.machine.name} loses its files {suffixes}")
        world.is_damaged, mount = True, node.disk.mount()
        for path in files_of(node, suffixes):
            mount.unlink(path)
            mount.fsync_dir_now(path.rpartition("/")[0])


async def rot_derived_files(world: World, random: Random) -> None:
    """Flip a bit in a few or many indexes or producer snapshots."""
    async with stopped_broker(world, random) as node_id:
        node = world.cluster.nodes[node_id]
        paths = files_of(node, pick(random, (".index", ".txnindex", ".txncrc", ".snapshot")))
        for path in sorted(paths, key=lambda _: random())[: pick(random, (2, 20))]:
            data = node.disk.names.file(path).data
            if not any(data):
                continue
            bits = [divmod(number, 8) for number in range(8 * len(data))]
            # Clearing a bit leaves a plausible number, whereas setting one rarely does.
            ones = [(position, bit) for position, bit in bits if data[position] >> bit & 1]
            position, bit = pick(random, pick(random, (bits, ones)))
            world.log_event(f"bit {bit} of byte {position} flips in {path}")
            world.is_damaged = True
            node.disk.flip(path, position, 1 << bit)


async def lower_index_entries(world: World, random: Random) -> None:
    """Clear the highest bit of one offset in each offset index, which a random flip rarely does."""
    async with stopped_broker(world, random) as node_id:
        node, world.is_damaged = world.cluster.nodes[node_id], True
        for path in files_of(node, ".index"):
            data = node.disk.names.file(path).data
            if last_bytes := [at for at in range(3, len(data), OFFSET_ENTRY_BYTES) if data[at]]:
                position = pick(random, last_bytes)
                node.disk.flip(path, position, 1 << data[position].bit_length() - 1)


async def lose_replicas(world: World, random: Random) -> None:
    """Remove one partition's directory, or replace data disks with empty ones."""
    async with stopped_broker(world, random, pick(random, (0.001, 0.1, 1.0))) as node_id:
        if not _is_dispensable(world, node_id) or not world.try_to_harm([node_id]):
            return
        cluster, node = world.cluster, world.cluster.nodes[node_id]
        (topic, index), _ = world.any_partition(random)
        one = (node.partition_dir(f"{topic}-{index}"),)
        cluster.partitions.emptied[node_id] = cluster.metadata.broker_epoch(node_id)
        mount = node.disk.mount()
        for path in filter(mount.exists, pick(random, (one, one, DATA_DIRS[1:], DATA_DIRS))):
            world.log_event(f"{node.machine.name} loses {path}")
            mount.rename(path, world.unique("/lost"))
            mount.fsync_dir_now(path.rpartition("/")[0] or "/")
            if path in DATA_DIRS:
                format_data_directory(node, node_id, path)


def _is_dispensable(world: World, node_id: int) -> bool:
    """Return whether two other brokers are certain to have all of a broker's records."""
    cluster = world.cluster
    return (
        not cluster.partitions.emptied
        and all(node.is_serving for other, node in cluster.nodes.items() if other != node_id)
        and all(
            len(set(partition.isr) - {node_id}) > 1
            for _, _, partition in world.image.partitions()
            if node_id in partition.replicas
        )
    )

"""Takes files away from a single broker after the audit, runs it, and puts them back.

The broker skips or fills the lost offsets meanwhile, which the checkers of the nodes would report,
so they are turned off. A consumer must then get all records again, unless the broker has set the
files aside, for which it needs transactions or compaction as a reason.

See docs/design/replication.md#files-that-come-back.
"""

import asyncio
from typing import Final

from minikafka.server.log.formats.checkpoints import CLEAN_SHUTDOWN
from minikafka.server.log.recovery.cut_files import CUT_SUFFIX
from minikafka.sim.cluster.cluster import RECOVERY_TIMEOUT_S
from minikafka.sim.cluster.log_files import intact_batches, segments
from minikafka.sim.cluster.parameters import Random, pick
from minikafka.sim.combined import file_actions
from minikafka.sim.combined.audit import LAST_VALUE, STAYS_DELETED
from minikafka.sim.combined.file_actions import Files
from minikafka.sim.combined.ledger import MAIN
from minikafka.sim.combined.restored_cluster import write_and_read
from minikafka.sim.combined.world import World
from minikafka.sim.node import BrokerNode
from minikafka.sim.runner import Part
from minikafka_client import TopicPartition
from minikafka_client.errors import ClientError

FAULT: Final = "put files back"
SERVED_AGAIN: Final = "files that come back are served"
BRANCHES: Final = ("lost start taken back", "lost end taken back", "restored files set aside")
_WHERE: Final = TopicPartition(MAIN, 0)
_NAME: Final = f"{MAIN}-0"


class ReturnedFiles(Part):
    """The part that follows the audit. It does nothing unless the run has the fault `FAULT`."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._random: Random | None = None
        self._obstacle = ""
        self._got: set[bytes] = set()
        self._start_offset = 0
        world.add_action(FAULT, self._choose)

    async def _choose(self, world: World, random: Random) -> None:
        self._random = random

    async def check(self) -> None:
        world, random = self._world, self._random
        if random is None or len(world.brokers) > 1:
            return
        node, is_start = world.cluster.nodes[world.brokers[0]], random() < 0.5
        world.loop.watch = None
        async with file_actions.stopped(world, world.brokers):
            files = (_take_start if is_start else _take_end)(world, node, random)
        if not files:
            return
        if random() < 0.5:
            await self._use_cluster()  # The log gets newer records.
        await asyncio.sleep(2 * random())
        async with file_actions.stopped(world, world.brokers):
            if random() < 0.3:  # The next start is that after a crash.
                node.disk.mount().unlink(
                    f"{node.partition_dir(_NAME).rpartition('/')[0]}/{CLEAN_SHUTDOWN}"
                )
            world.log_event(f"{node.machine.name} regains {list(files)}")
            file_actions.write_files(node, files)
            cut_before = _cut_files(node)
        await asyncio.sleep(2)  # Retention and compaction run.
        await self._use_cluster()
        is_set_aside = bool(_cut_files(node) - cut_before)
        self._judge("lost start" if is_start else "lost end", is_set_aside=is_set_aside)

    async def _use_cluster(self) -> None:
        world = self._world

        async def use() -> None:
            while self._obstacle:
                try:
                    self._got, starts = await write_and_read(world)
                    self._start_offset, self._obstacle = starts[_WHERE], ""
                except (ClientError, TimeoutError) as error:
                    self._obstacle = f"{SERVED_AGAIN}, but a client gets {error!r}"
                    await asyncio.sleep(0.2)

        self._obstacle = "no client has started"
        world.loop.machine(world.unique("returned")).start(use)
        await world.cluster.until(RECOVERY_TIMEOUT_S, lambda: self._obstacle)

    def _judge(self, loss: str, *, is_set_aside: bool) -> None:
        world, log, start = self._world, self._world.log_of(_WHERE), self._start_offset
        findings, ledger = world.findings, world.ledger
        findings.require(
            start >= log.deletion_confirmed, STAYS_DELETED, f"the log starts at {start}"
        )
        if is_set_aside:
            findings.reach("restored files set aside")
            is_compacted = log.key[0] in world.cluster.partitions.ever_compacted
            has_reason = is_compacted or any(each.endswith("transactor") for each in world.parts)
            findings.require(has_reason, SERVED_AGAIN, f"the files of a {loss} were set aside")
            return
        findings.reach(f"{loss} taken back")
        for entry in log.entries.values():
            newest = log.newest.get(entry.record.key, entry)
            if entry.id not in self._got:
                has_expired = "retention" in world.parts and entry.offset < start
                is_needed = ledger.must_be_read(entry) and not has_expired
                findings.require(not is_needed, SERVED_AGAIN, f"a consumer lacks {entry}")
            elif newest.id not in self._got:
                findings.violate(LAST_VALUE, f"{entry} is back without {newest}")


def _cut_files(node: BrokerNode) -> set[str]:
    names = node.disk.mount().listdir(node.partition_dir(_NAME))
    return {name for name in names if name.endswith(CUT_SUFFIX)}


def _take_start(world: World, node: BrokerNode, random: Random) -> Files:
    directory = node.partition_dir(_NAME)
    files = node.copy_files(directory)
    bases = [base for base, _ in segments(node.disk, directory)]
    file_actions.delete_below(world, node, _NAME, pick(random, bases[1:] or bases))
    return _without(files, node.copy_files(directory))


def _take_end(world: World, node: BrokerNode, random: Random) -> Files:
    """Shorten the last segment that has batches, as an incomplete copy does."""
    directory = node.partition_dir(_NAME)
    files, found = node.copy_files(directory), segments(node.disk, directory)
    base, file = found[-1]
    sizes = [len(batch.data) for batch in intact_batches(file.undamaged())]
    if len(sizes) < 2:
        return {}
    path = f"{directory}/{base:020}.log"
    size = sizes[0] + int(random() * sum(sizes[1:]))
    world.log_event(f"{node.machine.name} loses the bytes from {size} on in {path}")
    file_actions.write_files(node, {path: files[path][:size]})
    return _without(files, node.copy_files(directory))


def _without(files: Files, remaining: Files) -> Files:
    return {path: data for path, data in files.items() if remaining.get(path) != data}

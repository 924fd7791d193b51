"""The journal keeps every acknowledged record through crashes, and brings back no removed one.

Each power cut here loses all that was not flushed. A test that names a planted bug also runs with
it, and must then notice it.
"""

import asyncio
import errno
from contextlib import nullcontext
from itertools import count

import pytest
from mutants import journal_mutants as bugs
from simulation import damage_world
from simulation.node.test_descriptor_shortage import start

from minikafka.server.log.directories.journal import JOURNAL_FOLDER
from minikafka.server.log.formats.journal import Header, encode_header
from minikafka.sim.disk_stalls import Stall
from minikafka.sim.loop import simulation
from minikafka.sim.node import LOG_DIR, BrokerNode
from minikafka_client import Admin, Consumer, NewTopic, Producer, TopicPartition

pytestmark = pytest.mark.usefixtures("quiet")

JOURNAL = f"{LOG_DIR}/{JOURNAL_FOLDER}"
CHECKPOINT_S = 5
OFTEN = {
    "log.initial.task.delay.ms": str(1000 * CHECKPOINT_S),
    "log.flush.offset.checkpoint.interval.ms": str(1000 * CHECKPOINT_S),
    "log.segment.delete.delay.ms": "0",
}
NEVER = {"log.initial.task.delay.ms": "500000"}
BASE, LAST = [b"base-0", b"base-1"], [b"last-0", b"last-1", b"last-2"]


class Node(BrokerNode):
    async def write(self, values, topic="t"):
        async with Producer(self.address) as producer:
            for value in values:
                await producer.send(topic, value)

    async def read(self, topic="t"):
        async with Consumer(self.address, topic, start="earliest") as consumer:
            return [each.value async for each in consumer.records(1000)]

    async def shut_down(self):
        self.stop()
        await self.down.wait()

    async def restart(self, *, power):
        self.crash(power)
        await start(self)

    def has(self, path):
        return self.disk.mount().exists(path)

    def holders(self, value):
        return [path for path, data in self.copy_files().items() if value in data]


def run(scenario, settings=NEVER):
    """Run a scenario once the topic t has `BASE` in its segment, and `LAST` in the journal."""

    async def main(node):
        node.disk.loss = "lose"
        await start(node)
        await node.write(BASE[:1])
        await node.shut_down()
        await start(node)
        await node.write(BASE[1:])  # The first batch of a leader epoch makes its log flush.
        await asyncio.sleep(0.1)
        await node.write(LAST)
        return await scenario(node)

    with simulation("journal") as loop:
        result = loop.run_until_complete(main(Node(loop, "broker", settings)))
        assert not loop.errors
        return result


def planting(bug):
    return pytest.mark.parametrize("outcome", [None, bug], ids=["intact", "planted"], indirect=True)


@pytest.fixture
def outcome(request, monkeypatch):
    """Plant the bug that the test's parameter names, and then expect the block to fail."""
    if request.param is None:
        return nullcontext()
    request.param(monkeypatch)
    return pytest.raises(AssertionError, match=r"^rule")


def cut_at_each_operation(begin, is_over, settings=NEVER):
    """Cut the power at each disk operation after `begin`, in one run each, and read the topic."""

    async def scenario(node):
        await begin(node)
        node.disk.crash_at(operation, power=True, moment="after")
        last = node.disk.operations + operation
        while node.disk.crash_is_due and not is_over(node):  # noqa: ASYNC110  # The time is virtual.
            await asyncio.sleep(0.01)
        if node.disk.operations < last:
            return False
        await start(node)
        assert await node.read() == BASE + LAST, f"rule broken by a cut at operation {operation}"
        return True

    for operation in count(1):
        if not run(scenario, settings):
            assert operation > 3
            return


@planting(bugs.void_rounds_before_flushing)
def test_a_checkpoint_can_be_cut_at_any_operation(outcome):
    async def await_checkpoint(node):
        (directory,) = node.broker._log_directories.replicas.log_manager.online_directories
        node.journal = directory.journal
        node.disk.flush_s = 0.05
        while not node.journal._checkpointing.locked():  # noqa: ASYNC110  # The time is virtual.
            await asyncio.sleep(0.01)

    with outcome:
        cut_at_each_operation(
            await_checkpoint, lambda node: not node.journal._checkpointing.locked(), OFTEN
        )


@pytest.mark.slow
@pytest.mark.parametrize("power", [False, True], ids=["kill", "cut"])
def test_a_replay_can_be_cut_at_any_operation(power):
    async def crash(node):
        node.crash(power)
        node.start()

    cut_at_each_operation(crash, lambda node: node.is_serving)


@pytest.mark.slow
def test_a_shutdown_can_be_cut_at_any_operation():
    async def stop(node):
        node.stop()

    cut_at_each_operation(stop, lambda node: node.down.is_set())


def test_only_the_journal_has_the_last_records_until_a_start_or_a_clean_stop():
    async def scenario(node):
        node.crash(power=True)
        assert node.holders(LAST[0]) == [f"{JOURNAL}/0"]
        await start(node)
        assert not node.has(JOURNAL)
        await node.write([b"more"])
        await node.shut_down()
        node.disk.crash(power=True)
        assert (node.has(JOURNAL), node.has_shutdown_marker(LOG_DIR)) == (False, True)
        await start(node)
        assert await node.read() == [*BASE, *LAST, b"more"]

    run(scenario)


@pytest.mark.parametrize("new", [[], [b"new"]], ids=["empty", "short"])
def test_a_recreated_topic_has_only_its_own_records_after_a_cut(new):
    async def scenario(node):
        async with Admin(node.address) as admin:
            await admin.delete_topic("t")
            await admin.create_topic(NewTopic("t", 1))
        await node.write(new)
        await node.restart(power=True)
        assert await node.read() == new

    run(scenario)


def test_deleted_records_of_a_new_topic_stay_deleted_after_a_cut():
    async def scenario(node):
        await node.write(LAST, "new")
        async with Admin(node.address) as admin:
            await admin.delete_records({TopicPartition("new", 0): 1})
        await node.restart(power=True)
        assert await node.read("new") == LAST[1:]

    run(scenario)


def test_the_journal_of_an_earlier_crash_changes_no_newer_record():
    async def scenario(node):
        node.crash(power=True)
        node.disk.mount().rename(JOURNAL, "/aside")
        await start(node)
        await node.write(newer := [b"newer-%d" % number for number in range(2)])
        await node.shut_down()
        await start(node)
        node.crash(power=False)
        node.disk.mount().rename("/aside", JOURNAL)
        await start(node)
        assert await node.read() == BASE + newer

    run(scenario)


def test_a_backup_over_a_crashed_directory_shows_the_backup():
    async def scenario(node):
        await node.shut_down()
        backup = node.copy_files()
        await start(node)
        await node.write([b"unwanted"])
        node.crash(power=False)
        node.replace_files(node.copy_files() | backup)
        await start(node)
        assert await node.read() == BASE + LAST
        (saved,) = node.holders(b"unwanted")
        assert saved.endswith(".journal.cut")

    run(scenario)


@planting(bugs.trust_the_page_cache)
def test_a_failed_writeback_loses_no_acknowledged_record(outcome):
    async def scenario(node):
        node.disk.fail("fsync", f"{LOG_DIR}/t-0/{0:020}.log")
        await node.shut_down()
        assert node.has(JOURNAL)
        await start(node)  # The page cache still shows what the disk lacks.
        await node.restart(power=True)
        assert await node.read() == BASE + LAST, "rule"

    with outcome:
        run(scenario)


def test_a_damaged_round_is_reported_and_the_others_are_restored(monkeypatch):
    errors = []
    log = "minikafka.server.log.directories.journal._LOG.error"
    monkeypatch.setattr(log, lambda text, *_: errors.append(text))

    async def scenario(node):
        await node.write([b"other"], "other")
        node.crash(power=True)
        node.disk.flip(f"{JOURNAL}/0", node.disk.names.file(f"{JOURNAL}/0").data.index(LAST[1]))
        await start(node)
        assert (await node.read(), await node.read("other")) == (BASE + LAST[:1], [b"other"])
        (saved,) = node.holders(LAST[2])
        assert saved.endswith(".journal.cut")

    run(scenario)
    assert "this journal is damaged" in errors[0]


@planting(bugs.count_a_round_despite_a_shortage)
def test_a_round_without_space_acknowledges_nothing_by_itself(outcome):
    async def scenario(node):
        node.disk.fail("append", JOURNAL, error=errno.ENOSPC, times=None)
        node.disk.flush_s = 0.2  # The checkpoint that follows must not end before the cut.
        await node.write([b"more"])
        node.disk.heal()
        await node.restart(power=True)
        assert await node.read() == [*BASE, *LAST, b"more"], "rule"

    with outcome:
        run(scenario)


def test_the_journal_leaves_a_small_disk_to_the_records():
    async def scenario(node):
        node.disk.capacity = node.disk.used + (8 << 20)
        await node.write([b"small"] * 1600)  # Each takes a block of the journal.
        async with Producer(node.address, delivery_timeout_ms=40_000) as producer:
            for _ in range(10):
                await producer.send("t", bytes(300_000))
        await node.restart(power=True)
        assert len(await node.read()) == len(BASE + LAST) + 1610

    run(scenario)


def test_a_folder_that_was_away_for_one_start_gets_its_records():
    async def scenario(node):
        node.crash(power=True)
        node.disk.mount().rename(f"{LOG_DIR}/t-0", "/away")
        await start(node)
        await node.write([b"other"], "other")
        await asyncio.sleep(2 * CHECKPOINT_S)
        await node.shut_down()
        assert (node.has(JOURNAL), node.has_shutdown_marker(LOG_DIR)) == (True, False)
        node.disk.mount().rename("/away", f"{LOG_DIR}/t-0")
        await start(node)
        assert (await node.read(), await node.read("other")) == (BASE + LAST, [b"other"])
        assert not node.has(JOURNAL)

    run(scenario, OFTEN)


def test_a_stray_folder_keeps_its_last_records():
    async def scenario(node):
        await node.shut_down()
        metadata = f"{LOG_DIR}/__cluster_metadata-0"
        older = node.copy_files(metadata)
        await start(node)
        await node.write([b"first"], "new")
        await node.shut_down()
        await start(node)
        await node.write([b"of a new epoch"], "new")
        await node.write([b"second"], "new")
        node.crash(power=True)
        files = node.copy_files().items()
        node.replace_files({path: data for path, data in files if metadata not in path} | older)
        await start(node)
        (saved,) = node.holders(b"second")
        assert "-stray/" in saved

    run(scenario)


def test_a_deleted_topic_leaves_the_disk_within_a_few_checkpoints():
    async def scenario(node):
        async with Admin(node.address) as admin:
            await admin.delete_topic("t")
        await asyncio.sleep(5 * CHECKPOINT_S)
        assert node.holders(LAST[0]) == []

    run(scenario, OFTEN)


def test_a_node_starts_on_a_full_disk_after_a_cut():
    async def scenario(node):
        await node.write([b"new"], "new")
        node.crash(power=True)
        for operation in ("append", "mkdir"):
            for log in ("t-0", "new-0"):
                node.disk.fail(operation, f"{LOG_DIR}/{log}", error=errno.ENOSPC, times=None)
        await start(node)
        await asyncio.sleep(3)
        assert (node.is_serving, node.has(JOURNAL)) == (True, True)
        node.disk.heal()
        await asyncio.sleep(2 * CHECKPOINT_S)
        assert not node.has(JOURNAL)
        assert (await node.read(), await node.read("new")) == (BASE + LAST, [b"new"])

    run(scenario, OFTEN)


@planting(bugs.write_no_entry_after_a_truncation)
def test_a_cut_does_not_bring_back_truncated_records(outcome):
    async def scenario(world, first, *others):
        node, network = world.nodes[first], world.cluster.loop.network
        node.disk.loss = "lose"
        peers = [each.host for each in world.nodes.values() if each is not node]
        for peer in peers:
            network.cut(node.host, peer, both=True)
        async with Producer(node.address, acks=1) as producer:
            await producer.send("t", b"uncommitted")
        await world.until(lambda: world.partition.leader in others)
        for peer in peers:
            network.heal(node.host, peer, both=True)
        await world.until(lambda: first in world.partition.isr, 60)
        await asyncio.sleep(1)
        node.crash(power=True)
        await world.stop(*others)  # No leader can truncate the log a second time.
        await world.start(first)
        assert world.log(first).log_end_offset == damage_world.COUNT, "rule"

    with outcome:
        damage_world.run(scenario, NEVER, {"internal.segment.bytes": "1000000"})


def test_the_checker_accepts_only_what_a_replay_would_restore():
    async def scenario(node):
        assert node.is_record_durable("t-0", 4, LAST[2])
        node.disk.stalls.injected.append(Stall(node.loop.now + 2, JOURNAL))
        sending = asyncio.ensure_future(node.write([b"unflushed"]))
        await asyncio.sleep(1)
        assert f"{JOURNAL}/0" in node.holders(b"unflushed")
        assert not node.is_record_durable("t-0", 5, b"unflushed")
        await sending
        # This voids the rounds as a checkpoint does, but their bytes stay in the file.
        node.disk.names.file(f"{JOURNAL}/0").overwrite(0, encode_header(Header(2, salt=1)))
        assert not node.is_record_durable("t-0", 4, LAST[2])

    run(scenario)

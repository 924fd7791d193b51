"""Flushing holds up nobody else, hides nothing that is committed, and acknowledges nothing early.

A test that names planted bugs also runs with each of them, and must then notice it.
"""

import asyncio
from itertools import pairwise

import pytest
from simulation.damage_world import COUNT, VALUES, run

from minikafka.protocol.topic_names import CONSUMER_OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC
from minikafka.server.broker_services.transactions.marker_channel_manager import (
    TransactionMarkerChannelManager,
)
from minikafka.server.log.directories.journal import JOURNAL_FOLDER
from minikafka.server.log.partition_log import PartitionLog
from minikafka.server.replication.follower import fetcher
from minikafka.server.replication.storage import log_flusher
from minikafka.server.replication.storage.inherited_journals import InheritedJournals
from minikafka.server.replication.storage.topic_configs import TopicConfigs
from minikafka.sim.disk_stalls import Stall
from minikafka.sim.node import LOG_DIR
from minikafka_client import Admin, Consumer, NewTopic, Producer, ResourceType, TopicPartition
from minikafka_client.offsets import LATEST

pytestmark = pytest.mark.usefixtures("quiet")

NEVER = str(2**63 - 1)
FLUSH = {
    "log.flush.interval.messages": "1",
    "offsets.topic.num.partitions": "1",
    "transaction.state.log.num.partitions": "1",
}
ONE_SEGMENT = {"internal.segment.bytes": "1000000"}
ALONE = {"min.insync.replicas": "1"}
T = TopicPartition("t", 0)
LARGE = bytes(140_000)
"""This is too large for the journal, so its log takes a flush of its own."""


async def _nothing(journals):
    pass


def _take_from_first_topic(lane):
    topic, waiting = next(iter(lane.singles.items()))
    if len(waiting) == 1:
        del lane.singles[topic]
    return waiting.popleft()


BUGS = {
    "large appends in the journal": (log_flusher, "_ENTRY_BYTES", 1 << 30),
    "one single flush at a time": (log_flusher, "FLUSHES_AT_ONCE", 1),
    "no journal": (PartitionLog, "bytes_for_journal", lambda log: None),
    "whole topics in a round": (log_flusher, "_ROUND_BYTES", 1 << 30),
    "topics do not take turns": (log_flusher._Lane, "take_single", _take_from_first_topic),
    "follower waits for any flush": (fetcher, "_FLUSH_WAIT_S", 1000),
    "no flush after recovery": (InheritedJournals, "flush_recovered", _nothing),
    "markers are not flushed": (TopicConfigs, "flushes_transaction_log", False),
    "EndTxn does not wait": (
        TransactionMarkerChannelManager,
        "after_markers",
        lambda self, name, answer: answer(),
    ),
}


@pytest.fixture
def check(request, monkeypatch):
    """Run a scenario, which must fail if and only if the test's parameter names a bug."""

    def run_checked(scenario, settings=(), configs=(), topology="1+3"):
        async def expecting_the_bug(*arguments):
            with pytest.raises(AssertionError, match=r"^rule"):
                await scenario(*arguments)

        if bug := getattr(request, "param", None):
            monkeypatch.setattr(*BUGS[bug])
        checked = expecting_the_bug if bug else scenario
        run(checked, FLUSH | dict(settings), ONE_SEGMENT | dict(configs), topology)

    return run_checked


def planting(*bugs):
    return pytest.mark.parametrize("check", [None, *bugs], indirect=True)


def now_s():
    return asyncio.get_running_loop().time()


async def seconds(work):
    began_s = now_s()
    await work
    return now_s() - began_s


def hang(node, folder, for_s=4):
    """Make the flushes in the folders whose names begin with `folder` hang."""
    stalls = node.disk.stalls
    stalls.injected.append(Stall(stalls.now_s() + for_s, f"{LOG_DIR}/{folder}"))


def hang_log(node, for_s=4):
    """Make the flushes hang in both places where the records of t-0 can become durable."""
    for folder in ("t-0", JOURNAL_FOLDER):
        hang(node, folder, for_s)


def flush_singly(monkeypatch, *topics):
    """Keep the logs of some topics out of the journal."""
    usual = PartitionLog.bytes_for_journal
    monkeypatch.setattr(
        PartitionLog, "bytes_for_journal", lambda log: None if log.topic in topics else usual(log)
    )


def slow_down(world, flush_s):
    for node in world.nodes.values():
        node.disk.flush_s = flush_s


async def create(world, name, count, brokers):
    async with Admin(world.cluster.bootstrap) as admin:
        assignments = {index: list(brokers) for index in range(count)}
        await admin.create_topic(NewTopic(name, assignments=assignments))


async def end_offset(world):
    async with Admin(world.cluster.bootstrap) as admin:
        return (await admin.list_offsets({T: LATEST}))[T].offset


@planting("follower waits for any flush")
def test_an_offset_commit_does_not_wait_for_other_logs(check):
    async def scenario(world, *brokers):
        bootstrap = world.cluster.bootstrap
        async with Consumer(bootstrap, group_id="g") as consumer, Producer(bootstrap) as producer:
            await consumer.commit({T: 1})
            leader = world.cluster.metadata.image.partition(CONSUMER_OFFSETS_TOPIC, 0).leader
            await create(world, "u", 1, sorted(brokers, key=lambda each: each != leader))
            await producer.send("u", b"first")
            for each in brokers:
                hang(world.nodes[each], "u-0")
            sending = asyncio.ensure_future(producer.send("u", LARGE))
            await asyncio.sleep(0.05)
            assert await seconds(consumer.commit({T: 2})) < 0.5, "rule"
            assert not sending.done()
            await sending

    check(scenario)


@planting("no journal")
def test_the_first_records_of_a_wide_topic_need_no_flush_of_their_logs(check):
    async def scenario(world, only):
        await create(world, "wide", 20, [only])
        calls = []
        world.nodes[only].disk.before_change.append(lambda *call: calls.append(call))
        async with Producer(world.cluster.bootstrap) as wide:
            await asyncio.gather(*(wide.send("wide", b"x", partition=each) for each in range(20)))
        assert not [call for call in calls if "fsync" in call[0] and "/wide-" in call[1]], "rule"

    check(scenario, configs=ALONE, topology="1")


@planting("one single flush at a time")
def test_the_single_flushes_of_a_wide_topic_hold_up_nobody(check, monkeypatch):
    flush_singly(monkeypatch, "wide")

    async def scenario(world, *brokers):
        await create(world, "wide", 40, brokers)
        bootstrap = world.cluster.bootstrap
        async with Producer(bootstrap) as wide, Producer(bootstrap) as other:
            await other.send("t", b"x")
            await asyncio.sleep(2)
            slow_down(world, 0.05)
            sends = [wide.send("wide", b"x", partition=index) for index in range(40)]
            burst = asyncio.ensure_future(seconds(asyncio.gather(*sends)))
            while not burst.done():
                assert await seconds(other.send("t", b"x")) < 0.5
            assert burst.result() < 1.5, "rule"

    check(scenario)


@planting("topics do not take turns")
def test_a_single_flush_does_not_queue_behind_those_of_a_wide_topic(check, monkeypatch):
    flush_singly(monkeypatch, "wide", "u")

    async def scenario(world, broker, *_):
        await create(world, "wide", 96, [broker])
        await create(world, "u", 1, [broker])
        bootstrap = world.cluster.bootstrap
        async with Producer(bootstrap) as wide, Producer(bootstrap) as other:
            await asyncio.sleep(2)
            slow_down(world, 0.2)
            burst = asyncio.gather(*(wide.send("wide", b"x", partition=each) for each in range(96)))
            await asyncio.sleep(0.3)
            took_s = await seconds(other.send("u", b"x"))
            await burst
            assert took_s < 1, "rule"

    check(scenario)


@planting("whole topics in a round", "large appends in the journal")
def test_a_round_takes_only_a_part_of_a_burst(check):
    async def scenario(world, only):
        await create(world, "wide", 31, [only])
        disk, sizes = world.nodes[only].disk, []
        file = disk.names.file(f"{LOG_DIR}/{JOURNAL_FOLDER}/0")

        def measure(operation, path):
            if operation == "fsync" and JOURNAL_FOLDER in path:
                sizes.append(len(file.data.rstrip(b"\0")))

        async def send(value, index):
            async with Producer(world.cluster.bootstrap) as producer:
                await producer.send("wide", value, partition=index)

        await asyncio.sleep(2)
        disk.before_change.append(measure)
        hang(world.nodes[only], JOURNAL_FOLDER, for_s=2)
        values = [b"x", 900_000 * b"x", *(29 * [100_000 * b"x"])]
        await asyncio.gather(*(send(value, index) for index, value in enumerate(values)))
        assert max(after - before for before, after in pairwise(sizes)) < 1_200_000, "rule"
        assert sizes[-1] - sizes[0] < 3_000_000, "rule"

    check(scenario, configs=ALONE, topology="1")


def test_acks_all_and_consumers_wait_for_a_followers_disk(check):
    async def scenario(world, *brokers):
        async with Producer(world.cluster.bootstrap) as producer:
            hang_log(world.nodes[brokers[2]])
            sending = asyncio.ensure_future(producer.send("t", b"held"))
            await asyncio.sleep(3)
            assert (sending.done(), await end_offset(world)) == (False, COUNT)
            await sending
        assert all(world.nodes[each].is_record_durable("t-0", COUNT, b"held") for each in brokers)

    check(scenario)


def test_acks_1_waits_for_the_leaders_disk_and_acks_0_for_none(check):
    async def scenario(world, first, second, third):
        bootstrap, leader = world.cluster.bootstrap, world.nodes[first]
        hang_log(leader, 2)
        hang_log(world.nodes[second], 5)
        async with Producer(bootstrap, acks=0) as producer:
            for _ in range(3):
                assert await seconds(producer.send("t", b"unconfirmed")) < 0.3
        async with Producer(bootstrap, acks=1) as producer:
            sent = await producer.send("t", b"confirmed")
        assert leader.is_record_durable("t-0", sent.offset, b"confirmed")
        assert not world.nodes[second].is_record_durable("t-0", sent.offset, b"confirmed")

    check(scenario)


@pytest.mark.parametrize("acks", [1, "all"])
@pytest.mark.parametrize("is_controlled", ["true", "false"])
def test_a_graceful_restart_of_the_only_replica_stores_no_record_twice(check, is_controlled, acks):
    async def scenario(world, only):
        node = world.nodes[only]
        async with Producer(
            world.cluster.bootstrap, acks=acks, enable_idempotence=False
        ) as producer:
            hang_log(node, 2)
            sending = asyncio.ensure_future(producer.send("t", b"once"))
            await world.until(lambda: world.log(only).log_end_offset > COUNT)
            await world.stop(only)
            assert sending.done()
            assert node.is_record_durable("t-0", (await sending).offset, b"once")
            await world.start(only)
        assert await end_offset(world) == COUNT + 1

    check(scenario, {"controlled.shutdown.enable": is_controlled}, ALONE, topology="1")


def test_a_restart_does_not_refuse_a_stored_record_whose_producer_is_held_back(check, monkeypatch):
    async def scenario(world, only):
        def hold_back(log, writer, size):
            return lambda: asyncio.ensure_future(asyncio.sleep(2))

        async with Producer(world.cluster.bootstrap, enable_idempotence=False) as producer:
            monkeypatch.setattr(PartitionLog, "write_delay", hold_back)
            sending = asyncio.ensure_future(producer.send("t", b"once"))
            await world.until(lambda: world.log(only).log_end_offset > COUNT)
            await world.stop(only)
            await world.start(only)
            await sending
        assert await end_offset(world) == COUNT + 1

    check(scenario, configs=ALONE, topology="1")


def test_a_stopping_broker_does_not_acknowledge_a_flush_that_fails(check):
    async def scenario(world, only):
        node = world.nodes[only]
        async with Producer(world.cluster.bootstrap) as producer:
            hang_log(node, 2)
            node.disk.fail("fsync", f"{LOG_DIR}/{JOURNAL_FOLDER}")
            sending = asyncio.ensure_future(producer.send("t", b"retried"))
            await world.until(lambda: world.log(only).log_end_offset > COUNT)
            await world.stop(only)
            assert not sending.done()
            node.disk.crash(power=True)  # The page cache still has what the disk has lost.
            await world.start(only)
            assert node.is_record_durable("t-0", (await sending).offset, b"retried")

    check(scenario, configs=ALONE, topology="1")


@planting("no flush after recovery")
def test_a_log_is_not_shorter_right_after_a_crash(check):
    async def scenario(world, only):
        await world.write([b"last"])
        world.nodes[only].crash(power=False)
        await world.nodes[only].down.wait()
        hang_log(world.nodes[only], 10)
        await world.start(only)
        assert world.replicas(only).partition("t", 0).high_watermark == COUNT + 1, "rule"

    check(scenario, ALONE, topology="1")


@planting("EndTxn does not wait")
def test_a_transaction_can_be_read_once_its_commit_returns(check):
    async def scenario(world, *brokers):
        slow_down(world, 0.1)
        async with Producer(world.cluster.bootstrap, transactional_id="p") as producer:
            for _ in range(3):
                async with producer.transaction():
                    sent = await producer.send("t", b"paid")
                stable = world.replicas(brokers[0]).partition("t", 0).last_stable_offset()
                assert stable > sent.offset, "rule"

    check(scenario)


@pytest.mark.parametrize(("count", "least_s", "most_s"), [("1", 1, 1.2), (NEVER, 0, 0.2)])
def test_a_commit_waits_at_most_a_second_and_only_with_flushing(
    check, monkeypatch, count, least_s, most_s
):
    flush_singly(monkeypatch, "t")  # The coordinator must not wait for the same flush.

    async def scenario(world, *brokers):
        async with Producer(world.cluster.bootstrap, transactional_id="p") as producer:
            await producer.begin_transaction()
            await producer.send("t", b"paid")
            hang(world.nodes[brokers[0]], "t-0")
            assert least_s <= await seconds(producer.commit_transaction()) < most_s

    check(scenario, {"log.flush.interval.messages": count}, {"flush.messages": "1"})


@planting("markers are not flushed")
@pytest.mark.parametrize("count", ["1", NEVER], ids=["broker setting", "topic config"])
def test_markers_are_flushed_in_a_topic_without_flushing(check, count):
    async def scenario(world, *brokers):
        bootstrap = world.cluster.bootstrap
        async with Producer(bootstrap, transactional_id="p") as producer:
            await producer.begin_transaction()
            await producer.send("t", b"paid")
            if count == NEVER:
                async with Admin(bootstrap) as admin:
                    configs = {"flush.messages": "1"}
                    await admin.alter_configs(ResourceType.TOPIC, TRANSACTION_STATE_TOPIC, configs)
                await asyncio.sleep(1)
            assert all(world.log(each).recovery_point <= COUNT for each in brokers)
            await producer.commit_transaction()
            for each in brokers:
                durable_bytes = len(world.nodes[each].durable_batches("t-0"))
                assert durable_bytes == world.log(each).size_bytes, "rule"

    check(scenario, {"log.flush.interval.messages": count}, {"flush.messages": NEVER})


@pytest.mark.parametrize("failing", [0, 1], ids=["leader", "follower"])
@pytest.mark.parametrize(
    ("folder", "value"), [(JOURNAL_FOLDER, b"kept"), ("t-0", LARGE)], ids=["journal", "segment"]
)
def test_a_replica_whose_flush_fails_acknowledges_nothing(check, failing, folder, value):
    async def scenario(world, *brokers):
        node = world.nodes[brokers[failing]]
        node.disk.fail("fsync", f"{LOG_DIR}/{folder}")  # A second fsync would succeed.
        async with Producer(world.cluster.bootstrap) as producer:
            await producer.send("t", value)
        assert brokers[failing] not in world.partition.isr
        for each in world.partition.isr:
            assert world.nodes[each].is_record_durable("t-0", COUNT, value)
        await node.down.wait()
        assert f"{LOG_DIR}/{folder}" in str(node.failure)
        assert not node.has_shutdown_marker(LOG_DIR)
        node.crash(power=True)
        await world.start(brokers[failing])

    check(scenario)


def test_a_full_disk_acknowledges_only_what_it_has_flushed(check):
    async def scenario(world, only):
        node = world.nodes[only]
        capacity, node.disk.capacity = node.disk.capacity, node.disk.used
        async with Producer(world.cluster.bootstrap) as producer:
            sending = asyncio.ensure_future(producer.send("t", b"late" * 1000))
            await asyncio.sleep(5)
            assert (sending.done(), await world.read()) == (False, VALUES)
            node.disk.capacity = capacity
            sent = await sending
        assert node.is_record_durable("t-0", sent.offset, b"late" * 1000)

    check(scenario, ALONE, topology="1")


def test_idle_brokers_flush_no_log(check):
    async def scenario(world, *brokers):
        await asyncio.sleep(35)  # The first checkpoint flushes what only the journal had.
        flushed = []
        for each in brokers:
            world.nodes[each].disk.before_change.append(lambda *call: flushed.append(call[:2]))
        await asyncio.sleep(65)
        assert [call for call in flushed if "fsync" in call[0] and "/t-0" in call[1]] == []

    check(scenario)

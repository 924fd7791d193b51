"""A failed replica is not taken for a lost one, by a graceful restart or by an election."""

import asyncio
import errno
from contextlib import asynccontextmanager

import pytest
from harness.injection import inject
from simulation.damage_world import COUNT, run

from minikafka.server.log.directories.directory import LogDirectory
from minikafka.server.log.partition_log import PartitionLog
from minikafka.server.metadata.directory_ids import FAILED
from minikafka.sim.disk_stalls import Stall
from minikafka.sim.node import LOG_DIR
from minikafka_client import Admin, NewTopic

FILE = f"{LOG_DIR}/.flushed_shutdown"
SECOND_DIR = f"{LOG_DIR}2"
ONE_SEGMENT = {"internal.segment.bytes": "1000000"}
NO_CHECKPOINTS = {"log.flush.offset.checkpoint.interval.ms": "600000"}


def fail(world, monkeypatch, node_id, topic="t"):
    """Fail a broker's replica of a topic, which cannot be opened until the result is ended."""
    node, replicas = world.nodes[node_id], world.replicas(node_id)
    fault = inject(
        monkeypatch, LogDirectory, "open_log_in_steps", on=node, when=lambda _, t, i: t == topic
    )

    def interrupt():
        partition = replicas.partition(topic, 0)
        replicas.storage_failed(partition, partition.log.segments.pending.fail(MemoryError()))

    world.cluster.loop.post(node.machine.process, interrupt)
    return fault


async def fail_last_member(world, monkeypatch, victim, *others):
    """Leave `victim` as the only eligible leader of `other-0`, and with a failed `t-0`."""
    async with Admin(world.cluster.bootstrap) as admin:
        await admin.create_topic(NewTopic("other", assignments={0: [victim]}))
    await world.cluster.recover()
    await world.stop(*others)
    fault = fail(world, monkeypatch, victim)
    await world.until(lambda: world.partition.directory_of(victim) == FAILED)
    return fault


@asynccontextmanager
async def eligibility(world, node_id):
    """Yield the set of the topics in which a broker loses its eligibility during the block."""
    lost = set()

    def check(image, _):
        lost.update(t.name for t, _, p in image.partitions() if node_id not in (*p.isr, *p.elr))

    world.cluster.metadata.after.append(check)
    yield lost
    world.cluster.metadata.after.remove(check)


async def restart_loses(world, node_id):
    async with eligibility(world, node_id) as lost:
        await world.start(node_id)
    return lost


async def assert_exits_once(world, node_id):
    node = world.nodes[node_id]
    node.start()
    await world.until(node.down.is_set)
    assert f"this log ended at offset {COUNT} when the broker stopped" in str(node.failure)
    assert world.cluster.metadata.image.brokers[node_id].fenced
    assert await restart_loses(world, node_id) == {"t", "other"}
    assert world.partition.leader != node_id


def halve(world, node_id):
    """Cut the log at a batch boundary, which leaves nothing for recovery to find."""
    world.rewrite(node_id, world.segment(node_id, 0), lambda data: data[: batch_at(data, 30)])


def flip(world, node_id):
    path = world.segment(node_id, 0)
    world.rewrite(node_id, path, lambda data: data[:5000] + b"!" * 400 + data[5400:])


def remove(world, node_id):
    world.nodes[node_id].disk.mount().rename(f"{LOG_DIR}/t-0", "/elsewhere")


def batch_at(data, number):
    position = 0
    for _ in range(number):
        position += 12 + int.from_bytes(data[position + 8 : position + 12])
    return position


@pytest.mark.parametrize("log_dirs", [LOG_DIR, f"{LOG_DIR},{SECOND_DIR}"])
def test_graceful_restart_keeps_every_eligibility_and_flushes_the_failed_log(monkeypatch, log_dirs):
    async def scenario(world, victim, *others):
        node = world.nodes[victim]
        fault = await fail_last_member(world, monkeypatch, victim, *others)
        await world.stop(victim)
        assert not node.has_shutdown_marker(node.partition_dir("t-0").rpartition("/")[0])
        node.disk.crash(power=True)
        fault.end()
        assert await restart_loses(world, victim) == set()
        await world.until(lambda: world.partition.leader == victim)
        assert not node.disk.mount().exists(FILE)
        await world.start(*others)
        await world.assert_all_intact()

    run(scenario, NO_CHECKPOINTS | {"log.dirs": log_dirs}, ONE_SEGMENT)


@pytest.mark.parametrize("harm", [halve, flip, remove])
@pytest.mark.parametrize("idle_runs", [0, pytest.param(1, marks=pytest.mark.slow)])
def test_failed_log_that_has_lost_records_does_not_lead(monkeypatch, harm, idle_runs):
    async def scenario(world, victim, *others):
        fault = await fail_last_member(world, monkeypatch, victim, *others)
        await world.stop(victim)
        for _ in range(idle_runs):  # A run that never opens the log passes its end offset on.
            assert await restart_loses(world, victim) == set()
            await world.stop(victim)
        fault.end()
        harm(world, victim)
        await assert_exits_once(world, victim)
        await world.start(*others)
        await world.assert_all_intact()

    run(scenario, NO_CHECKPOINTS, ONE_SEGMENT)


@pytest.mark.parametrize("harm", [None, halve, flip])
def test_failed_log_that_is_moved_to_another_disk_is_checked_there(monkeypatch, harm):
    async def scenario(world, victim, *others):
        node = world.nodes[victim]
        fault = await fail_last_member(world, monkeypatch, victim, *others)
        await world.stop(victim)
        fault.end()
        if harm:
            harm(world, victim)
        source = node.partition_dir("t-0")
        (target,) = {f"{LOG_DIR}/t-0", f"{SECOND_DIR}/t-0"} - {source}
        node.disk.mount().rename(source, target)
        if harm:
            await assert_exits_once(world, victim)
        else:
            assert await restart_loses(world, victim) == set()
            await world.until(lambda: world.partition.leader == victim)
        await world.start(*others)
        await world.assert_all_intact()

    run(scenario, NO_CHECKPOINTS | {"log.dirs": f"{LOG_DIR},{SECOND_DIR}"}, ONE_SEGMENT)


def test_loss_that_only_a_later_retry_finds_takes_the_directory_offline(monkeypatch):
    async def scenario(world, victim, *others):
        node = world.nodes[victim]
        fault = await fail_last_member(world, monkeypatch, victim, *others)
        await world.stop(victim)
        halve(world, victim)
        await world.start(victim)
        fault.end()
        await world.until(node.down.is_set)
        assert "so it has lost records" in str(node.failure)
        assert await restart_loses(world, victim) == {"t", "other"}
        await world.start(*others)
        await world.assert_all_intact()

    run(scenario, NO_CHECKPOINTS, ONE_SEGMENT)


def test_later_retry_accepts_a_short_log_that_is_no_longer_eligible(monkeypatch):
    async def scenario(world, victim, *others):
        fault = await fail_last_member(world, monkeypatch, victim, *others)
        await world.stop(victim)
        halve(world, victim)
        await world.start(victim)
        assert victim in world.partition.elr
        await world.start(*others)
        await world.until(lambda: sorted(world.partition.isr) == list(others))
        await asyncio.sleep(1)
        fault.end()
        await world.until(lambda: victim in world.partition.isr)
        await world.assert_all_intact()

    run(scenario, NO_CHECKPOINTS, ONE_SEGMENT)


@pytest.mark.slow
@pytest.mark.parametrize("harm", [halve, flip, remove])
def test_damaged_log_beside_a_failed_one_does_not_lead(monkeypatch, harm):
    """The whole directory gets crash recovery, although the broker keeps its eligibility."""

    async def scenario(world, victim, *others):
        async with Admin(world.cluster.bootstrap) as admin:
            await admin.create_topic(NewTopic("other", assignments={0: [victim]}))
        await world.cluster.recover()
        fault = fail(world, monkeypatch, victim, "other")
        await world.stop(*others, victim)
        assert world.nodes[victim].disk.mount().exists(FILE)
        fault.end()
        harm(world, victim)
        await world.start(victim)
        await world.start(*others)
        await world.assert_all_intact()

    run(scenario, NO_CHECKPOINTS, ONE_SEGMENT)


@pytest.mark.parametrize("is_deleted", [False, True])
def test_log_that_cannot_be_elected_anyway_need_not_reach_its_end(monkeypatch, is_deleted):
    async def scenario(world, victim, *others):
        fault = await fail_last_member(world, monkeypatch, victim)
        await world.stop(victim)
        fault.end()
        if is_deleted:
            async with Admin(world.cluster.bootstrap) as admin:
                await admin.delete_topic("t")
        else:
            halve(world, victim)
        assert "other" not in await restart_loses(world, victim)
        await world.cluster.recover()

    run(scenario, NO_CHECKPOINTS, ONE_SEGMENT)


@pytest.mark.parametrize(
    ("operation", "path", "error"),
    [("fsync", f"{LOG_DIR}/t-0/", errno.EIO), ("create", FILE, errno.ENOSPC)],
)
def test_shutdown_whose_flush_or_write_fails_is_unclean(monkeypatch, operation, path, error):
    async def scenario(world, victim, *others):
        node = world.nodes[victim]
        fault = await fail_last_member(world, monkeypatch, victim, *others)
        node.disk.fail(operation, path, error=error)
        await world.stop(victim)
        fault.end()
        assert await restart_loses(world, victim) == {"t", "other"}

    run(scenario, NO_CHECKPOINTS, ONE_SEGMENT)


@pytest.mark.parametrize("is_reopened", [False, True])
def test_flush_that_fails_after_its_replica_has_failed_makes_the_shutdown_unclean(
    monkeypatch, is_reopened
):
    async def scenario(world, victim, *others):
        node, loop = world.nodes[victim], world.cluster.loop
        partition = world.replicas(victim).partition("t", 0)
        node.disk.stalls.injected.append(Stall(loop.now + 1, f"{LOG_DIR}/t-0/"))
        node.disk.fail("fsync", f"{LOG_DIR}/t-0/")
        loop.post(node.machine.process, lambda: partition.log.on_flush_due(partition.log))
        await asyncio.sleep(0.01)
        fault = fail(world, monkeypatch, victim)
        await asyncio.sleep(2)
        assert (node.disk.has_failed_fsync, node.is_serving) == (True, True)
        if is_reopened:
            fault.end()
            await world.cluster.recover()
        await world.stop(victim)
        assert not node.disk.mount().exists(FILE)
        assert not node.has_shutdown_marker(LOG_DIR)

    run(scenario, NO_CHECKPOINTS | {"log.flush.interval.messages": str(2**63 - 1)}, ONE_SEGMENT)


@pytest.mark.parametrize("has_crashed", [False, True])
def test_outdated_file_has_no_effect(monkeypatch, has_crashed):
    """Kafka and earlier releases leave the file in place, and a backup can bring it back.

    After a crash, its old epoch makes the broker look restored.
    """

    async def scenario(world, victim, *others):
        node = world.nodes[victim]
        fault = await fail_last_member(world, monkeypatch, victim, *others)
        await world.stop(victim)
        fault.end()
        outdated = node.disk.mount().read_bytes(FILE)
        await world.start(victim)
        await world.until(lambda: world.partition.leader == victim)
        if has_crashed:
            node.crash(power=False)
            halve(world, victim)
            world.cluster.partitions.emptied[victim] = world.cluster.metadata.broker_epoch(victim)
        else:
            await world.stop(victim)
        node.disk.mount().replace_atomically_now(FILE, outdated)
        assert await restart_loses(world, victim) == ({"t", "other"} if has_crashed else set())
        assert not node.disk.mount().exists(FILE)

    run(scenario, NO_CHECKPOINTS, ONE_SEGMENT)


@pytest.mark.parametrize(
    "change",
    [
        lambda data: b"",
        lambda data: data.replace(b"t 0 60", b"t 0 10"),
        lambda data: b"1" + data[1:],
        lambda data: b"\xff" * len(data),
    ],
    ids=["empty", "offset", "version", "garbage"],
)
def test_damaged_or_unknown_file_counts_as_a_crash(monkeypatch, change):
    async def scenario(world, victim, *others):
        fault = await fail_last_member(world, monkeypatch, victim, *others)
        await world.stop(victim)
        fault.end()
        world.rewrite(victim, FILE, change)
        assert await restart_loses(world, victim) == {"t", "other"}

    run(scenario)


def test_one_exception_causes_no_unclean_election(monkeypatch):
    async def scenario(world, leader, follower, third):
        network = world.cluster.loop.network
        await world.stop(follower, third)
        await world.write([b"only on the leader"])
        network.cut(world.nodes[follower].machine.name, world.nodes[leader].machine.name, both=True)
        await world.start(follower)
        fail(world, monkeypatch, leader).times = 3
        await world.until(lambda: world.partition.leader != leader)
        await asyncio.sleep(15)
        assert await world.read(start=COUNT, end=COUNT + 1) == [b"only on the leader"]

    run(scenario, configs={"unclean.leader.election.enable": "true", "min.insync.replicas": "1"})


@pytest.mark.parametrize("session_ms", [None, pytest.param(31_000, marks=pytest.mark.slow)])
def test_replica_that_fails_whenever_it_leads_is_replaced_in_the_end(monkeypatch, session_ms):
    async def scenario(world, leader, follower, third):
        node, network = world.nodes[leader], world.cluster.loop.network
        await world.stop(follower, third)
        network.cut(world.nodes[follower].machine.name, node.machine.name, both=True)
        await world.start(follower)
        fault = inject(monkeypatch, PartitionLog, "assign_leader_epoch", on=node)
        fail(world, monkeypatch, leader).end()
        await world.until(lambda: world.partition.leader == follower, 120)
        assert fault.count > 3

    settings = {"broker.session.timeout.ms": str(session_ms)} if session_ms else {}
    run(scenario, settings, {"unclean.leader.election.enable": "true", "min.insync.replicas": "1"})

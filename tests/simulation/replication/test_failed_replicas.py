"""An unexpected exception in a change of a log fails only that replica, and loses no record."""

import asyncio
from contextlib import suppress

import pytest
from harness.injection import InjectedError, inject
from simulation.damage_world import COUNT, NO_CHECK, VALUES, run

from minikafka.server.log.directories import future_log
from minikafka.server.log.directories.directory import LogDirectory
from minikafka.server.log.directories.directory_checkpoints import DirectoryCheckpoints
from minikafka.server.log.partition_log import PartitionLog
from minikafka.server.log.producers.state import ProducerStates
from minikafka.server.log.segments.log_segments import LogSegments
from minikafka.server.metadata.directory_ids import FAILED
from minikafka.server.replication.replica_manager import ReplicaManager
from minikafka.sim.node import LOG_DIR
from minikafka_client import Admin, ClientError, NewTopic, Producer

MORE = [b"more %d" % number + 300 * b"." for number in range(30)]
SECOND_DIR = f"{LOG_DIR}2"


async def assert_everywhere(world, values):
    await world.until(lambda: len(world.partition.isr) == len(world.partition.replicas))
    await world.cluster.recover()
    for node_id in world.partition.replicas:
        node = world.nodes[node_id]
        data = b"".join(node.disk.mount().read_bytes(path) for path, _ in node.segments("t-0"))
        assert [value for value in values if value not in data] == []
    assert await world.read(end=len(values)) == values


@pytest.mark.parametrize(
    ("topology", "victim", "owner", "name"),
    [
        ("1+3", 0, LogSegments, "batch_appended"),
        ("1", 0, LogSegments, "batch_appended"),
        ("1+3", 0, ProducerStates, "update"),
        ("1+3", 1, LogSegments, "run_appended"),
        ("1+3", 0, LogSegments, "_use"),  # A roll has created its file.
        ("1+3", 1, LogSegments, "_use"),
    ],
)
def test_interrupted_append_or_roll_loses_no_record(monkeypatch, topology, victim, owner, name):
    async def scenario(world, *brokers):
        node = world.nodes[brokers[victim]]
        failed_log, process = world.log(brokers[victim]), node.broker
        fault = inject(monkeypatch, owner, name, on=node, times=1)
        await world.write(MORE)
        await assert_everywhere(world, VALUES + MORE)
        assert (fault.count, failed_log.has_failed, node.broker) == (1, True, process)

    run(scenario, topology=topology)


@pytest.mark.parametrize(
    ("victim", "name"), [(0, "batch_appended"), (1, "run_appended")], ids=["leader", "follower"]
)
def test_failed_replica_is_reopened_without_directory_assignments(monkeypatch, victim, name):
    async def scenario(world, *brokers):
        node = world.nodes[brokers[victim]]
        failed_log, process = world.log(brokers[victim]), node.broker
        fault = inject(monkeypatch, LogSegments, name, on=node, times=1)
        await world.write(MORE)
        await assert_everywhere(world, VALUES + MORE)
        assert (fault.count, failed_log.has_failed, node.broker) == (1, True, process)
        assert (world.partition.leader, world.partition.leader_epoch) == (brokers[0], 0)

    run(scenario, release="3.7-IV1")


def test_open_isr_proposal_without_directory_assignments_fails_the_directory(monkeypatch):
    async def scenario(world, leader, follower, third):
        node, network = world.nodes[leader], world.cluster.loop.network
        (controller,) = (n for key, n in world.nodes.items() if key not in world.partition.replicas)
        network.cut(node.machine.name, controller.machine.name)
        world.nodes[follower].machine.pause()
        partition = world.replicas(leader).partition("t", 0)
        async with Producer(world.cluster.bootstrap, acks=1) as producer:
            await producer.send("t", b"unreplicated")
            await world.until(lambda: partition.pending_isr)
            inject(monkeypatch, LogSegments, "batch_appended", times=1)
            sent = producer.send("t", b"interrupted")
            await world.until(node.down.is_set)
            assert "InjectedError('batch_appended')" in str(node.failure)
            network.heal(node.machine.name, controller.machine.name)
            world.nodes[follower].machine.resume()
            await world.start(leader)
            await sent
        await assert_everywhere(world, VALUES)

    run(scenario, {"replica.lag.time.max.ms": "1000"}, release="3.7-IV1")


def test_failed_log_is_not_closed_cleanly(monkeypatch):
    async def scenario(world, broker):
        node = world.nodes[broker]
        fault = inject(monkeypatch, ProducerStates, "update")
        writing = asyncio.ensure_future(world.write(MORE[:1]))
        await world.until(lambda: world.partition.directories == [FAILED])
        await world.stop(broker)
        assert not node.has_shutdown_marker(LOG_DIR)
        fault.end()
        await world.start(broker)
        await writing
        await assert_everywhere(world, VALUES + MORE[:1])

    run(scenario, topology="1")


def test_failed_leader_does_not_resume_while_its_isr_proposal_is_open(monkeypatch):
    async def scenario(world, leader, follower, third):
        replicas, network = world.replicas(leader), world.cluster.loop.network
        (controller,) = (
            node for key, node in world.nodes.items() if key not in world.partition.replicas
        )
        network.cut(world.nodes[leader].machine.name, controller.machine.name)
        world.nodes[follower].machine.pause()
        partition = replicas.partition("t", 0)
        async with Producer(world.cluster.bootstrap, acks=1) as producer:
            await producer.send("t", b"unreplicated")
            await world.until(lambda: partition.pending_isr)
            inject(monkeypatch, LogSegments, "batch_appended", times=1)
            sent = producer.send("t", b"interrupted")
            await world.until(lambda: partition.retired)
            await asyncio.sleep(3)
            assert replicas.find("t", partition.topic_id, 0) is None
            network.heal(world.nodes[leader].machine.name, controller.machine.name)
            world.nodes[follower].machine.resume()
            await sent
        await assert_everywhere(world, VALUES)

    run(scenario, {"replica.lag.time.max.ms": "1000", "broker.session.timeout.ms": "60000"})


def test_recovery_that_would_cut_off_records_takes_the_directory_offline(monkeypatch):
    async def scenario(world, broker):
        node, log = world.nodes[broker], world.log(broker)
        node.disk.flip(world.segment(broker, -1), log.unsealed_bytes - 10)
        inject(monkeypatch, LogSegments, "batch_appended", times=1)
        writer = world.cluster.loop.machine("writer")
        writer.start(lambda: world.write([b"more"]))
        await world.until(node.down.is_set)
        writer.crash(power=False)
        assert "all log directories are offline" in str(node.failure)
        await world.start(broker)

    run(scenario, NO_CHECK, topology="1")


def test_interrupted_swap_leaves_a_compacted_partition_readable(monkeypatch):
    async def scenario(world, broker):
        failed_log, fault = world.log(broker), inject(monkeypatch, LogSegments, "_use", times=1)
        await world.until(lambda: fault.count)
        assert failed_log.has_failed
        await assert_everywhere(world, VALUES)

    run(scenario, configs={"cleanup.policy": "compact"}, topology="1")


@pytest.mark.parametrize(
    ("owner", "name"),
    [(future_log, "_reopen"), (LogDirectory, "add"), (LogSegments, "run_appended")],
)
def test_records_after_an_interrupted_move_survive_a_restart(monkeypatch, owner, name):
    async def scenario(world, broker):
        node = world.nodes[broker]
        source = world.log(broker).directory
        target = SECOND_DIR if source.startswith(f"{LOG_DIR}/") else LOG_DIR
        fault = inject(monkeypatch, owner, name, times=1)
        replicas = world.replicas(broker)
        (directory,) = (d for d in replicas.log_manager.online_directories if d.path == target)
        replicas.alter_log_dirs.move(replicas.partition("t", 0), directory)
        await world.until(lambda: fault.count)
        assert list(replicas.alter_log_dirs) == []
        await world.write(MORE)
        node.crash(power=False)
        await world.start(broker)
        assert await world.read(end=COUNT + len(MORE)) == VALUES + MORE

    run(scenario, {"log.dirs": f"{LOG_DIR},{SECOND_DIR}"}, topology="1")


def test_move_that_could_not_start_can_be_repeated(monkeypatch):
    async def scenario(world, broker):
        replicas = world.replicas(broker)
        (target,) = (d for d in replicas.log_manager.online_directories if not d.logs)
        inject(monkeypatch, DirectoryCheckpoints, "first_dirty", times=1)
        with pytest.raises(InjectedError):
            replicas.alter_log_dirs.move(replicas.partition("t", 0), target)
        assert list(replicas.alter_log_dirs) == []
        replicas.alter_log_dirs.move(replicas.partition("t", 0), target)
        await world.until(lambda: ("t", 0) in target.logs)
        assert await world.read() == VALUES

    run(scenario, {"log.dirs": f"{LOG_DIR},{SECOND_DIR}"}, topology="1")


def test_interrupted_switch_to_a_moved_log_stops_both_copies(monkeypatch):
    async def scenario(world, broker):
        node, replicas = world.nodes[broker], world.replicas(broker)
        inject(monkeypatch, ReplicaManager, "log_replaced", times=1)
        (target,) = (d for d in replicas.log_manager.online_directories if not d.logs)
        replicas.alter_log_dirs.move(replicas.partition("t", 0), target)
        await node.down.wait()
        assert replicas.log_manager.online_directories == []
        assert "InjectedError('log_replaced') in ReplicaAlterLogDirsManager." in str(node.failure)
        await world.start(broker)
        assert await world.read() == VALUES

    run(scenario, {"log.dirs": f"{LOG_DIR},{SECOND_DIR}"}, topology="1")


@pytest.mark.parametrize(
    ("owner", "name", "when"),
    [
        (PartitionLog, "read_recent", lambda self, *_: self.topic == "bad"),
        (PartitionLog, "append", lambda self, *_: self.topic == "bad"),
        (PartitionLog, "append_replicated", lambda self, *_: self.topic == "bad"),
    ],
)
def test_failing_partition_does_not_hold_up_others_in_its_requests(monkeypatch, owner, name, when):
    async def scenario(world, *brokers):
        async with Admin(world.cluster.bootstrap) as admin:
            await admin.create_topic(NewTopic("bad", assignments={0: brokers}))
        fault = inject(monkeypatch, owner, name, when=when)
        async with Producer(world.cluster.bootstrap, acks=1, linger_ms=100) as producer:
            sends = [producer.send("bad", b"poison"), *(producer.send("t", each) for each in MORE)]
            await asyncio.gather(*sends, return_exceptions=True)
        replicas = [world.replicas(each).partition("t", 0) for each in brokers]
        await world.until(lambda: {r.high_watermark for r in replicas} == {COUNT + len(MORE)}, 3)
        assert fault.count
        fault.end()
        await assert_everywhere(world, VALUES + MORE)

    run(scenario)


@pytest.mark.parametrize("topology", ["1", "3"])
@pytest.mark.parametrize(
    ("owner", "name", "when"),
    [
        (LogSegments, "batch_appended", lambda self, *_: "/bad-0" in self._directory),
        (LogSegments, "configure", lambda self, *_: "/bad-0" in self._directory),
        (PartitionLog, "_check_invariants", lambda self: self.topic == "bad"),
        (PartitionLog, "assign_leader_epoch", lambda self, _: self.topic == "bad"),
    ],
    ids=["append", "configure", "open", "lead"],
)
def test_bug_that_one_partition_triggers_on_every_node_ends_no_cluster(
    monkeypatch, topology, owner, name, when
):
    async def write_badly(address):
        async with Producer(address) as producer:
            while True:
                with suppress(ClientError):
                    await producer.send("bad", b"poison")

    async def scenario(world, *brokers):
        address = world.cluster.bootstrap
        async with Admin(address) as admin:
            await admin.create_topic(NewTopic("bad", assignments={0: brokers}))
            await asyncio.sleep(1)
            fault = inject(monkeypatch, owner, name, when=when)
            writer = world.cluster.loop.machine("writer")
            writer.start(lambda: write_badly(address))
            for node_id in brokers:
                world.nodes[node_id].crash(power=False)
                await world.start(node_id)
                await world.until(lambda: len(world.partition.isr) == len(brokers))
            processes = [world.nodes[each].broker for each in brokers]
            await asyncio.sleep(20)
            assert len(brokers) < fault.count < 40 * len(brokers)  # The retries back off.
            await world.write(MORE)
            writer.crash(power=False)
            await admin.delete_topic("bad")
        await assert_everywhere(world, VALUES + MORE)
        assert [world.nodes[each].broker for each in brokers] == processes
        await world.stop(*brokers)
        assert all(world.nodes[each].has_shutdown_marker(LOG_DIR) for each in brokers)
        await world.start(*brokers)

    run(scenario, topology=topology)

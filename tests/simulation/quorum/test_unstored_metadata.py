"""A node that cannot store metadata keeps following it, and stores it once it has space."""

import asyncio
import errno

import pytest
from simulation.full_nodes import (
    WRITES,
    active_controller,
    assert_readable,
    longest_wait_s,
    run,
    run_only,
)

from minikafka.server.metadata.snapshot import snapshot_records
from minikafka.sim.cluster.metadata_checker import DIRECTORY
from minikafka.sim.combined.storage_faults import PLENTY_BYTES, leave_free
from minikafka.sim.device import Fault
from minikafka_client import Consumer, NewTopic, ResourceType

pytestmark = pytest.mark.usefixtures("quiet")

TRIMMED = {
    "metadata.log.max.snapshot.interval.ms": "1000",
    "metadata.max.retention.bytes": "1",
}


async def fill(*nodes):
    for node in nodes:
        leave_free(node, 0)
    await asyncio.sleep(3)
    assert not any(node.broker.quorum.node.can_write for node in nodes)


async def assert_current(cluster, node):
    await asyncio.sleep(0.3)
    image = node.broker.quorum.image
    assert image.offset >= cluster.metadata.image.offset - 1  # A no-op record may be under way.
    assert list(snapshot_records(image)) == list(snapshot_records(cluster.metadata.image))


async def assert_stored(cluster, node):
    """Give the node space, and check that it can start from what it then stores."""
    leave_free(node, PLENTY_BYTES)
    end_offset = cluster.metadata.end_offset
    await asyncio.sleep(3)
    assert node.broker.quorum.log_end_offset >= end_offset
    await assert_current(cluster, node)
    await restart(node)
    await assert_current(cluster, node)


async def restart(node, power=False):
    node.crash(power)
    await asyncio.sleep(1)
    node.start()
    async with asyncio.timeout(20):
        while not node.is_serving:  # The time is virtual.
            assert node.failure is None
            await asyncio.sleep(0.1)
    await asyncio.sleep(2)


async def read_first(cluster, topic):
    async with Consumer(cluster.bootstrap, topic, start="earliest") as reader:
        return (await reader.next_batch(5000)).values()[0]


def brokers(cluster):
    return [cluster.nodes[node_id] for node_id in cluster.metadata.image.brokers]


@pytest.mark.parametrize("topology", ["3", "1+3"])
def test_unreplicated_partition_stays_readable(topology):
    async def scenario(cluster, producer, admin):
        await admin.create_topic(NewTopic("alone", assignments={0: [1]}))
        await producer.send("alone", b"kept")
        await fill(cluster.nodes[1])
        await asyncio.sleep(12)  # This is longer than a broker's session.
        assert await read_first(cluster, "alone") == b"kept"
        await assert_stored(cluster, cluster.nodes[1])

    run(scenario, topology=topology)


@pytest.mark.parametrize("way", ["topic", "records", "retention"])
def test_operator_frees_brokers_that_have_no_byte_left(way):
    async def scenario(cluster, producer, admin):
        await admin.create_topic(NewTopic("bulk", 1, 3, configs={"segment.bytes": "1048576"}))
        for _ in range(3):
            await producer.send("bulk", bytes(900_000))
        await fill(*brokers(cluster))
        await assert_readable(cluster)
        if way == "topic":
            await admin.delete_topic("bulk")
        elif way == "records":
            await admin.delete_records({("bulk", 0): 3})
        else:
            await admin.alter_configs(ResourceType.TOPIC, "bulk", {"retention.ms": "1"})
        assert await longest_wait_s(producer, rounds=1) < 10
        await asyncio.sleep(3)
        assert all(node.broker.quorum.node.can_write for node in brokers(cluster))

    run(scenario, topology="1+3")


@pytest.mark.parametrize("topology", ["1", "3"])
def test_deletion_needs_only_the_documented_space_on_a_majority_of_the_voters(topology):
    async def scenario(cluster, producer, admin):
        await admin.create_topic(NewTopic("bulk", 1, len(cluster.nodes)))
        for _ in range(2):
            await producer.send("bulk", bytes(900_000))
        for node in cluster.nodes.values():
            leave_free(node, 0)
        await asyncio.sleep(5)
        for node in list(cluster.nodes.values())[:2]:
            leave_free(node, 200_000)
        await admin.delete_topic("bulk")
        assert await longest_wait_s(producer, rounds=1) < 10

    run(scenario, topology=topology)


def test_records_that_are_read_ahead_are_not_acknowledged_or_kept():
    async def scenario(cluster, producer, admin):
        leader = cluster.nodes[active := active_controller(cluster)]
        node = cluster.nodes[active % 3 + 1]
        await fill(node)
        quorum = node.broker.quorum
        stored_offset, pending_count = quorum.log_end_offset, len(quorum._replay._pending)
        for number in range(20):
            await admin.alter_configs(ResourceType.TOPIC, "t", {"retention.ms": f"{number}000000"})
        await assert_current(cluster, node)
        assert len(quorum._replay._pending) == pending_count
        end_offsets = leader.broker.quorum.node.leader_state.end_offsets(quorum.node.voters)
        assert end_offsets[quorum.node_id] <= stored_offset == quorum.log_end_offset

    run(scenario)


def test_uncommitted_records_are_not_applied():
    async def scenario(cluster, producer, admin):
        node, leader = cluster.nodes[1], cluster.nodes[active_controller(cluster)]
        await fill(node)
        others = [
            each for each in cluster.nodes.values() if each not in [leader, *brokers(cluster)]
        ]
        for other in others:
            cluster.loop.network.cut(leader.machine.name, other.machine.name)
        await asyncio.sleep(1.2)
        assert leader.broker.quorum.log_end_offset > cluster.metadata.end_offset
        assert node.broker.quorum.image.offset == cluster.metadata.end_offset - 1
        await asyncio.sleep(5)
        for other in others:
            cluster.loop.network.heal(leader.machine.name, other.machine.name)
        await admin.create_topic(NewTopic("new", assignments={0: [2]}))
        await assert_current(cluster, node)
        await assert_stored(cluster, node)

    run(scenario, topology="3+3")


def test_deposed_leader_with_a_diverging_log_follows_its_successor():
    async def scenario(cluster, producer, admin):
        node = cluster.nodes[active_controller(cluster)]
        others = [each.machine.name for each in cluster.nodes.values() if each is not node]
        for other in others:
            cluster.loop.network.cut(node.machine.name, other, lose=True)
        await asyncio.sleep(1.2)
        leave_free(node, 0)
        await asyncio.sleep(5)
        for other in others:
            cluster.loop.network.heal(node.machine.name, other)
        await asyncio.sleep(5)
        for other in others:  # The node compares its log with the leader's again.
            cluster.loop.network.reset(node.machine.name, other)
        await asyncio.sleep(1)
        assert not node.broker.quorum.node.can_write
        await assert_current(cluster, node)
        await assert_stored(cluster, node)
        assert "metadata log cut" in cluster.findings.reached

    run(scenario)


@pytest.mark.parametrize("settings", [{}, TRIMMED], ids=["whole log", "trimmed log"])
@pytest.mark.parametrize("has_space", [True, False], ids=["with space", "still full"])
@pytest.mark.parametrize("topology", ["3", "1+3"])
def test_restart_with_logs_that_are_ahead_of_the_stored_metadata(topology, has_space, settings):
    async def scenario(cluster, producer, admin):
        node = cluster.nodes[1]
        faults = [Fault(op, DIRECTORY, errno.EDQUOT, 0, None) for op in WRITES]
        node.disk.faults += faults
        await asyncio.sleep(3)
        await admin.create_topic(NewTopic("new", assignments={0: [1]}))
        await producer.send("new", b"kept")
        assert not node.broker.quorum.node.can_write
        await asyncio.sleep(3)
        if has_space:
            node.machine.pause()
            node.disk.heal()
        await restart(node)
        assert await read_first(cluster, "new") == b"kept"
        node.disk.heal()
        await assert_stored(cluster, node)

    run(scenario, settings | {"minikafka.disk.reserve.bytes": "0"}, topology)


@pytest.mark.parametrize("settings", [{}, TRIMMED], ids=["whole log", "trimmed log"])
def test_broker_starts_without_a_free_byte(settings):
    async def scenario(cluster, producer, admin):
        await admin.create_topic(NewTopic("alone", assignments={0: [1]}))
        await producer.send("alone", b"kept")
        await fill(node := cluster.nodes[1])
        await asyncio.sleep(3)
        leave_free(node, 0)
        await restart(node)
        assert await read_first(cluster, "alone") == b"kept"
        await assert_current(cluster, node)
        await assert_stored(cluster, node)

    run(scenario, settings, "1+3")


def test_image_does_not_return_to_an_older_snapshot_that_the_log_needs():
    async def scenario(cluster, producer, admin):
        await fill(node := cluster.nodes[1])
        await asyncio.sleep(12)
        quorum, offsets = node.broker.quorum, []
        quorum.on_publish(lambda image, delta: offsets.append(image.offset))
        await asyncio.sleep(1)
        leave_free(node, PLENTY_BYTES)
        await asyncio.sleep(2)
        assert quorum._log.log_start_offset > 0
        assert offsets == sorted(offsets)
        await assert_stored(cluster, node)

    run(scenario, TRIMMED | {"metadata.log.max.snapshot.interval.ms": "7000"}, "1+3")


def test_node_exits_if_the_leader_lacks_what_it_has_read_ahead():
    async def scenario(cluster, producer, admin):
        node, controller = cluster.nodes[1], cluster.nodes[active_controller(cluster)]
        await fill(node)
        backup = controller.copy_files()
        await asyncio.sleep(2)
        controller.crash(power=False)
        controller.replace_files(backup)
        await asyncio.sleep(0.1)
        controller.start()
        await asyncio.sleep(3)
        assert "lacks the batch that this node has" in str(node.failure)

    run_only(scenario, topology="1+3")


def test_node_with_space_again_exits_if_the_leader_lacks_what_it_has_read_ahead():
    async def scenario(cluster, producer, admin):
        node, controller = cluster.nodes[1], cluster.nodes[active_controller(cluster)]
        await fill(node)
        backup = controller.copy_files()
        await admin.create_topic(NewTopic("lost", assignments={0: [2]}))
        await asyncio.sleep(1)
        controller.crash(power=False)
        leave_free(node, PLENTY_BYTES)
        await asyncio.sleep(2)
        controller.replace_files(backup)
        controller.start()
        await asyncio.sleep(10)
        assert "lacks the batch that this node has" in str(node.failure)

    run_only(scenario, topology="1+3")


def test_node_that_reads_a_snapshot_ahead_is_not_listed_as_another_observer():
    async def scenario(cluster, producer, admin):
        await fill(node := cluster.nodes[1])
        await asyncio.sleep(3)
        leave_free(node, 0)
        await restart(node)
        quorum = await admin.describe_quorum()
        assert sorted(each.replica_id for each in quorum.observers) == [1, 2, 3]

    run(scenario, TRIMMED, "1+3")

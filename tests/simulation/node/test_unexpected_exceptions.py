"""Each place reacts to an exception as docs/design/requests.md#unexpected-exceptions says."""

import asyncio

import pytest
from harness.injection import inject
from simulation.damage_world import VALUES, run

from minikafka.server.broker_services import broker_channels
from minikafka.server.broker_services.producer_ids import ProducerIdManager
from minikafka.server.broker_services.transactions import marker_channel_manager
from minikafka.server.broker_services.transactions.marker_channel_manager import (
    TransactionMarkerChannelManager,
)
from minikafka.server.controller_core.controller import ClusterController
from minikafka.server.controller_core.replicas import leadership
from minikafka.server.coordinators.group.coordinator_shard import GroupCoordinatorShard
from minikafka.server.node.fatal_errors import describe_fatal
from minikafka.server.node.lifecycle import BrokerLifecycleManager
from minikafka.server.raft_core.node import RaftNode
from minikafka.server.raft_runtime.replay import MetadataReplay
from minikafka.server.replication.follower import fetcher
from minikafka.server.replication.follower.fetch_session_handler import FetchSessionHandler
from minikafka.server.replication.leader import alter_partition_manager
from minikafka.server.replication.storage.topic_configs import TopicConfigs
from minikafka.server.security.channel_builder import ChannelBuilder
from minikafka_client import Admin, ClientError, NewTopic, Producer, TopicPartition

COORDINATORS = {
    "offsets.topic.num.partitions": "2",
    "transaction.state.log.num.partitions": "1",
    "transaction.abort.timed.out.transaction.cleanup.interval.ms": "3600000",
}
T0 = TopicPartition("t", 0)


def break_elections(monkeypatch, topic):
    def is_of_topic(topic_id, *others):
        return topic_id == topic.topic_id

    return inject(monkeypatch, leadership, "change_partition", when=is_of_topic)


def active_controller(world):
    return next(node for node in world.nodes.values() if node.broker.quorum.is_leader)


@pytest.mark.parametrize(
    ("owner", "name", "place"),
    [
        (MetadataReplay, "append", "RaftManager.append"),
        (RaftNode, "step", "RaftDriver.step (driver.py:"),
        (TopicConfigs, "publish", "ReplicaManager.publish (replica_manager.py:"),
    ],
)
def test_interrupted_metadata_change_stops_only_that_node(monkeypatch, owner, name, place):
    def is_deletion(self, first, *others):
        """Skip the periodic records, so that the exception hits the topic's deletion."""
        records = getattr(first, "records", None)
        return owner is not MetadataReplay or "RemoveTopicRecord" in repr(records)

    async def scenario(world, *brokers):
        async with Admin(world.cluster.bootstrap) as admin:
            await admin.create_topic(NewTopic("scratch"))
            sick = active_controller(world)
            inject(monkeypatch, owner, name, on=sick, when=is_deletion, times=1)
            await asyncio.gather(*map(admin.delete_topic, 2 * ["scratch"]), return_exceptions=True)
        await world.until(sick.down.is_set)
        assert f"unexpected InjectedError('{name}') in {place}" in describe_fatal(sick.failure)
        await world.start(sick.settings.node_id)
        await world.cluster.recover()
        assert await world.read() == VALUES

    run(scenario, topology="3")


def test_failed_decision_fails_only_its_request(monkeypatch):
    async def scenario(world, broker):
        def is_creation(self, request, context):
            return hasattr(request, "validate_only")

        async with Admin(world.cluster.bootstrap) as admin:
            inject(monkeypatch, ClusterController, "decide", when=is_creation, times=1)
            with pytest.raises(ClientError):
                await admin.create_topic(NewTopic("other"))
            await admin.create_topic(NewTopic("other"))

    run(scenario, topology="1")


@pytest.mark.parametrize(
    ("owner", "name"), [(ClusterController, "decide"), (ProducerIdManager, "_allocate_block")]
)
def test_node_starts_although_its_first_requests_to_its_controller_fail(monkeypatch, owner, name):
    async def scenario(world, broker):
        await world.stop(broker)
        fault = inject(monkeypatch, owner, name, times=4)
        await world.start(broker)
        await world.write([b"more"])
        assert fault.count == 4

    run(scenario, topology="1")


def test_failure_to_connect_stops_no_node(monkeypatch):
    async def scenario(world, first, *others):
        await world.stop(first)
        fault = inject(monkeypatch, ChannelBuilder, "_find_ips", on=world.nodes[first], times=8)
        await world.start(first)
        await world.until(lambda: len(world.partition.isr) == 3)
        assert fault.count == 8

    run(scenario, topology="3")


@pytest.mark.parametrize(
    ("owner", "name"),
    [
        (FetchSessionHandler, "fill"),
        (FetchSessionHandler, "add"),
        (fetcher, "_claim_space"),
        (BrokerLifecycleManager, "_is_registration_outdated"),
        (alter_partition_manager, "to_request"),
    ],
)
def test_replication_and_heartbeats_go_on(monkeypatch, owner, name):
    async def scenario(world, leader, follower, third):
        await world.stop(follower)
        await world.write([b"more"])
        fault = inject(monkeypatch, owner, name, times=6)
        await world.start(follower)
        await asyncio.sleep(30)
        assert (fault.count, len(world.partition.isr), world.partition.leader) == (6, 3, leader)
        assert world.log(follower).log_end_offset == len(VALUES) + 1

    run(scenario)


@pytest.mark.parametrize("name", ["run_periodic_tasks", "next_due_ms"])
def test_controller_still_fences_a_frozen_broker(monkeypatch, name):
    async def scenario(world, leader, *others):
        fault = inject(monkeypatch, ClusterController, name, times=3)
        await world.until(lambda: fault.count == 3)
        world.nodes[leader].machine.pause()
        await world.until(lambda: world.partition.leader in others)
        world.nodes[leader].machine.resume()

    run(scenario)


def test_partition_whose_election_fails_does_not_end_the_failovers_of_others(monkeypatch):
    async def scenario(world, leader, *others):
        async with Admin(world.cluster.bootstrap) as admin:
            await admin.create_topic(NewTopic("bad", assignments={0: [leader, *others]}))
        await asyncio.sleep(1)
        topics = world.cluster.metadata.image.topics
        fault = break_elections(monkeypatch, topics["bad"])
        world.nodes[leader].crash(power=True)
        await world.until(lambda: world.partition.leader in others)
        await asyncio.sleep(10)
        assert topics["bad"].partitions[0].leader == leader
        fault.end()
        await world.until(lambda: topics["bad"].partitions[0].leader in others, at_most_s=4)
        await world.start(leader)

    run(scenario)


@pytest.mark.parametrize("release", [None, "3.9-IV0", "3.5-IV2"])  # Only the first has the ELR.
def test_leader_that_lost_power_leaves_a_partition_whose_election_fails(monkeypatch, release):
    async def scenario(world, crashed, *others):
        fault = break_elections(monkeypatch, world.cluster.metadata.image.topics["t"])
        world.nodes[crashed].crash(power=True)
        await world.start(crashed)
        assert (world.partition.leader, world.partition.isr) == (-1, list(others))
        fault.end()
        await world.until(lambda: world.partition.leader not in (-1, crashed), at_most_s=4)
        await world.assert_all_intact()

    run(scenario, release=release)


@pytest.mark.parametrize(
    ("release", "is_deleted"), [(None, False), (None, True), ("3.9-IV0", False)]
)
def test_all_brokers_return_from_a_crash_although_an_election_fails(
    monkeypatch, release, is_deleted
):
    async def scenario(world, *brokers):
        async with Admin(world.cluster.bootstrap) as admin:
            await admin.create_topic(NewTopic("good", assignments={0: brokers}))
        fault = break_elections(monkeypatch, world.cluster.metadata.image.topics["t"])
        world.nodes[brokers[0]].crash(power=True)
        await world.start(brokers[0])
        for each in brokers:
            world.nodes[each].crash(power=False)
        await world.start(*brokers)
        async with Producer(world.cluster.bootstrap) as producer:
            await producer.send("good", b"value")
        partition = world.partition
        assert (partition.leader, len(partition.isr), partition.elr) == (-1, bool(release), [])
        assert (partition.isr or partition.last_known_elr) in ([brokers[1]], [brokers[2]])
        if is_deleted:
            async with Admin(world.cluster.bootstrap) as admin:
                await admin.delete_topic("t")
        else:
            fault.end()
            await world.until(lambda: world.partition.leader != -1, at_most_s=4)
            await world.assert_all_intact()

    run(scenario, release=release)


def test_crashed_broker_leaves_the_elr_although_the_election_fails(monkeypatch):
    async def scenario(world, leader, follower, third):
        await world.stop(third, follower, leader)
        assert world.partition.elr == [leader, follower]
        fault = break_elections(monkeypatch, world.cluster.metadata.image.topics["t"])
        await world.start(leader)
        world.nodes[leader].crash(power=True)
        await world.start(leader, third)
        assert world.partition.elr == [follower]
        fault.end()
        await asyncio.sleep(5)
        assert world.partition.leader == -1
        await world.start(follower)
        await world.assert_all_intact()

    run(scenario)


@pytest.mark.parametrize(
    ("owner", "name"),
    [
        (TransactionMarkerChannelManager, "_send"),
        (TransactionMarkerChannelManager, "_take_results"),
        (TransactionMarkerChannelManager, "_complete_if_written"),
        (marker_channel_manager, "_marker"),
        (broker_channels.BrokerChannels, "send"),
    ],
)
@pytest.mark.parametrize("topology", ["1", "1+3"])
def test_markers_are_sent_again(monkeypatch, topology, owner, name):
    async def scenario(world, *brokers):
        async with Producer(world.cluster.bootstrap, transactional_id="id") as producer:
            async with producer.transaction():
                await producer.send("t", b"first")
                fault = inject(monkeypatch, owner, name, times=2)
            async with asyncio.timeout(10), producer.transaction():
                await producer.send("t", b"second")
        log = world.log(world.partition.leader)
        await world.until(lambda: not log.producers.transactions.open)
        assert fault.count == 2

    factor = {"transaction.state.log.replication.factor": "1", "transaction.state.log.min.isr": "1"}
    run(scenario, COORDINATORS | factor, topology=topology)


async def committed(admin, group):
    return (await admin.list_group_offsets(group))[T0]


def test_coordinator_whose_replay_failed_is_loaded_again(monkeypatch):
    async def scenario(world, *brokers):
        async with Admin(world.cluster.bootstrap) as admin:
            await admin.alter_group_offsets("a", {T0: 1})
            inject(monkeypatch, GroupCoordinatorShard, "replay", times=1)
            retries = inject(monkeypatch, GroupCoordinatorShard, "on_loaded", times=2)
            await admin.alter_group_offsets("a", {T0: 2})
            assert (await committed(admin, "a"), retries.count) == (2, 2)

    run(scenario, COORDINATORS)


def test_record_that_no_node_can_replay_disables_only_its_coordinator_partition(monkeypatch):
    def is_of_a(self, record, *others):
        return getattr(record.key, "group", None) == "a"

    async def scenario(world, *brokers):
        async with Admin(world.cluster.bootstrap) as admin:
            await admin.alter_group_offsets("b", {T0: 1})
            fault = inject(monkeypatch, GroupCoordinatorShard, "replay", when=is_of_a)
            with pytest.raises((ClientError, TimeoutError)):
                await admin.alter_group_offsets("a", {T0: 7}, timeout_ms=5000)
            for node_id in brokers:
                await world.stop(node_id)
                await world.start(node_id)
                await world.until(lambda: len(world.partition.isr) == 3)
            await admin.alter_group_offsets("b", {T0: 2})
            assert await committed(admin, "b") == 2
            assert fault.count < 40
            fault.end()
            await asyncio.sleep(30)
            assert await committed(admin, "a") == 7

    run(scenario, COORDINATORS, topology="3")

"""Host names that resolve slowly, hang, or lead to another node for a while."""

import asyncio
from contextlib import closing
from ipaddress import ip_address
from math import inf

import pytest
from simulation.sdk_world import simulated

from minikafka.channel import connector
from minikafka.channel.errors import ConnectionLost
from minikafka.channel.identity import ExpectedNode, IdentityCheck
from minikafka.doctor.observations import Address
from minikafka.doctor.observing.controllers import observe_controller_addresses
from minikafka.doctor.observing.probes import as_client
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.create_topics import (
    CreatableTopic,
    CreateTopicsRequest,
    CreateTopicsResponse,
)
from minikafka.protocol.messages.metadata import MetadataRequest, MetadataResponse
from minikafka.server.api.connection import api_versions
from minikafka.server.node.formatting.cluster_id import derived_cluster_id, find_cluster_id
from minikafka.server.security.channel_builder import ChannelBuilder
from minikafka.server.settings.broker import BrokerSettings
from minikafka.sim.combined.storage_faults import leave_free
from minikafka.sim.node import BrokerNode
from minikafka_client import Admin, Consumer, NewTopic, Producer
from minikafka_client.config import ClientConfig

OTHER_CLUSTER = "another-cluster-00000A"
SHORT_LAG = {"replica.lag.time.max.ms": "4000"}


class Names:
    """Replaces the answers of the name server, by the machine that asks and the name."""

    def __init__(self):
        self.targets, self.delays_s, self.lookups = {}, {}, []
        self._loop = asyncio.get_running_loop()
        self._loop.getaddrinfo = self._getaddrinfo

    async def _getaddrinfo(self, host, port, **_):
        key = self._loop.current.machine.name, host
        self.lookups.append(key)
        if (delay_s := self.delays_s.get(host, 0)) == inf:
            await self._loop.create_future()
        await asyncio.sleep(delay_s)
        return [(0, 0, 0, "", (each, port)) for each in self.targets.get(key, host).split()]


@pytest.fixture(params=["compared", "ignored"])
def ids(request, monkeypatch):
    """Run a test also with nodes that ignore the ids of KIP-1242, as Kafka 4.3 does."""
    if request.param == "ignored":
        monkeypatch.setattr(api_versions, "_is_misrouted", lambda *_: False)
        monkeypatch.setattr(
            connector, "IdentityCheck", lambda node, **_: IdentityCheck(node, is_confirmed=False)
        )


async def until_isr(admin, *expected):
    async with asyncio.timeout(30):
        while True:
            if set((await admin.describe_topic("t")).partitions[0].isr) == set(expected):
                return
            await asyncio.sleep(0.5)


async def restart(world):
    for node in world.nodes:
        node.crash(power=False)
    for node in world.nodes:
        node.start()


async def until_serving(nodes):
    async with asyncio.timeout(55):
        while not all(node.is_serving for node in nodes):  # noqa: ASYNC110  # The time is virtual.
            await asyncio.sleep(0.1)


@simulated(3)
async def test_voters_with_each_others_addresses_elect_a_leader_later(world, ids, caplog):
    names = Names()
    for own, one, other in (("b1", "b2", "b3"), ("b2", "b3", "b1"), ("b3", "b1", "b2")):
        names.targets |= {(own, one): other, (own, other): own}
    await restart(world)
    await asyncio.sleep(8)
    names.targets.clear()
    await until_serving(world.nodes)
    assert "connection to b2:9093: expected controller 2 of cluster" in caplog.text


async def repoint_name_of_controller(world, refuses):
    """Let the brokers connect to the leader under another controller's name, and repoint that name.

    The connections that were opened under that name stay open, so no Raft request fails.
    """
    async with Admin(world.bootstrap) as admin:
        leader = f"c{(await admin.describe_quorum()).leader_id - 10}"
    names, brokers = Names(), world.nodes[3:]
    others = [(b.machine.name, name) for b in brokers for name in {"c1", "c2", "c3"} - {leader}]
    names.targets = dict.fromkeys(others, leader) | {(own, leader): own for own, _ in others}
    for broker in brokers:
        broker.crash(power=False)
        broker.start()
    await until_serving(brokers)
    names.targets = dict.fromkeys(others, "b1") if refuses else {}


async def fill(broker):
    leave_free(broker, 0)
    await asyncio.sleep(3)
    assert not broker.broker.quorum.node.can_write


@pytest.mark.parametrize("refuses", [False, True], ids=["another node", "no listener"])
@simulated("3+3")
async def test_brokers_abandon_a_name_that_no_longer_leads_to_the_controller(world, ids, refuses):
    await repoint_name_of_controller(world, refuses)
    async with Admin(world.bootstrap) as admin, asyncio.timeout(5):
        await admin.create_topic(NewTopic("new", 1, 1))


@pytest.mark.parametrize("refuses", [False, True], ids=["another node", "no listener"])
@simulated("3+3")
async def test_full_broker_reads_metadata_at_another_address_of_the_controller(world, ids, refuses):
    await repoint_name_of_controller(world, refuses)
    await fill(full := world.nodes[3])
    committed = world.nodes[0].broker.quorum.image.offset  # An idle leader appends no-op records.
    await asyncio.sleep(1)
    assert full.broker.quorum.image.offset >= committed > full.broker.quorum.log_end_offset


async def restart_with_alias(broker, names):
    """Give broker 1 another name for the only voter than the voter advertises."""
    names.targets["b1", "alias"] = "c1"
    broker.crash(power=False)
    broker.configure({"controller.quorum.voters": "11@alias:9093"})
    broker.start()
    await until_serving([broker])


async def create_through(host, topic):
    new = CreatableTopic(name=topic, num_partitions=1, replication_factor=1)
    request = CreateTopicsRequest(topics=[new], timeout_ms=5000)
    with closing(await connector.open_channel(host, 9092, client_id=None, timeout_s=1)) as channel:
        return (await channel.call(request, CreateTopicsResponse, 10)).topics[0].error_code


@simulated("1+3")
async def test_broker_settles_on_one_address_after_a_configured_name_is_repointed(world):
    """The fetch responses on a connection that has outlived the name say nothing about the name."""
    names = Names()
    await restart_with_alias(world.nodes[1], names)
    names.targets["b1", "alias"] = "b2"
    for number in range(6):
        if number == 3:
            names.lookups.clear()
        assert await create_through("b1", f"t{number}") == ErrorCode.NONE
        await asyncio.sleep(1)
    assert [host for asker, host in names.lookups if asker == "b1"] == []


@simulated("1+3")
async def test_broker_follows_the_metadata_log_while_no_name_leads_to_the_controller(world):
    """The failure of a new connection is no reason to give up the one that still works."""
    names = Names()
    await restart_with_alias(world.nodes[1], names)
    names.targets = {("b1", "alias"): "b2", ("b1", "c1"): "b2"}
    assert await create_through("b1", "lost") == ErrorCode.REQUEST_TIMED_OUT
    assert await create_through("b2", "new") == ErrorCode.NONE
    await asyncio.sleep(1)
    assert "new" in world.nodes[1].broker.quorum.image.topics


@simulated("1+3")
async def test_full_broker_stays_unfenced_while_no_name_leads_to_the_controller(world):
    """Its failed attempts to read metadata must not close the connection for its heartbeats."""
    names = Names()
    await restart_with_alias(world.nodes[1], names)
    names.targets = {("b1", "alias"): "b2", ("b1", "c1"): "b2"}
    await fill(world.nodes[1])
    await asyncio.sleep(12)  # This is longer than a broker's session.
    assert world.nodes[0].broker.quorum.image.brokers[1].is_active


@simulated("3+3")
async def test_port_that_a_controller_has_given_to_another_listener_is_not_used(world):
    """A follower in a static quorum makes its endpoints known only by its registration."""
    follower = next(node for node in world.nodes[:3] if not node.broker.quorum.is_leader)
    host, node_id = follower.host, follower.settings.node_id
    listeners = f"CONTROLLER://{host}:9099,OTHER://{host}:9093"
    protocols = "CONTROLLER:PLAINTEXT,OTHER:PLAINTEXT,PLAINTEXT:PLAINTEXT"
    follower.crash(power=False)
    follower.configure(
        {
            "listeners": listeners,
            "advertised.listeners": listeners,
            "controller.listener.names": "CONTROLLER,OTHER",
            "listener.security.protocol.map": protocols,
        }
    )
    follower.start()
    await asyncio.sleep(5)
    others = [node.broker.quorum.node for node in world.nodes if node is not follower]
    assert {node.address_of(node_id) for node in others} == {(host, 9099)}


@pytest.mark.parametrize("replicas", [(1, 2), (1, 2, 3)], ids=["no replica", "a follower"])
@simulated(3, SHORT_LAG)
async def test_follower_at_the_wrong_broker_returns_to_the_isr(world, ids, caplog, replicas):
    names = Names()
    names.targets["b2", "b1"] = "b3"
    await world.create(replicas)
    async with Admin(world.bootstrap) as admin, Producer(world.bootstrap, acks=1) as producer:
        await producer.send("t", b"one")
        await until_isr(admin, *(each for each in replicas if each != 2))
        names.targets.clear()
        await until_isr(admin, *replicas)
    assert "connection to b1:9092: expected broker 1 of cluster" in caplog.text


@simulated(3)
async def test_clients_at_the_wrong_broker_continue_later(world, ids, caplog):
    await world.create((1,))
    names = Names()
    names.targets["app", "b1"] = "b3"
    asyncio.get_running_loop().call_later(10, names.targets.clear)
    async with (
        Producer("b2:9092") as producer,
        Consumer("b2:9092", "t", start="earliest") as consumer,
    ):
        async with asyncio.timeout(20):
            _, record = await asyncio.gather(producer.send("t", b"one"), anext(aiter(consumer)))
    assert record.value == b"one"
    assert "expected broker 1 of cluster" in caplog.text


@simulated(3)
async def test_second_ip_address_is_used_if_the_first_is_stale(world):
    await world.create((1,))
    Names().targets["app", "b1"] = "b3 b1"
    async with Producer("b2:9092") as producer, asyncio.timeout(2):
        await producer.send("t", b"one")


async def start_other_cluster():
    """Start a cluster with the node id 1 on the machine `other`, with its own topic."""
    settings = {
        "node.id": "1",
        "process.roles": "broker,controller",
        "listeners": "PLAINTEXT://other:9092,CONTROLLER://other:9093",
        "controller.listener.names": "CONTROLLER",
        "controller.quorum.voters": "1@other:9093",
    }
    node = BrokerNode(asyncio.get_running_loop(), "other", settings, cluster_id=OTHER_CLUSTER)
    node.start()
    await until_serving([node])
    async with Admin("other:9092") as admin:
        await admin.create_topic(NewTopic("t", 1, 1))
    return node


@simulated(3)
async def test_stale_name_does_not_move_a_client_to_another_cluster(world, ids, caplog):
    await world.create((1,))
    await start_other_cluster()
    names = Names()
    names.targets["app", "b1"] = "other"
    asyncio.get_running_loop().call_later(10, names.targets.clear)
    async with Producer("b2:9092") as producer, asyncio.timeout(20):
        await producer.send("t", b"one")
    assert await world.stored() == [b"one"]
    assert "expected broker 1 of cluster" in caplog.text
    assert "the cluster id changed" not in caplog.text


@pytest.mark.parametrize("bootstrap_follows", [True, False])
@simulated(1)
async def test_client_follows_a_replaced_cluster(world, ids, bootstrap_follows):
    await world.create((1,))
    names = Names()
    names.targets["app", "entry"] = "b1"
    async with Producer("entry:9092") as producer:
        await producer.send("t", b"old")
        await start_other_cluster()
        world.nodes[0].crash(power=False)
        names.targets["app", "b1"] = "other"
        if bootstrap_follows:
            names.targets["app", "entry"] = "other"
        async with asyncio.timeout(10):
            assert (await producer.send("t", b"new")).offset == 0


@pytest.mark.parametrize("delay_s", [3, 11])
@simulated(3)
async def test_cluster_forms_although_every_lookup_is_slow(world, caplog, delay_s):
    Names().delays_s = dict.fromkeys(["b1", "b2", "b3"], delay_s)
    await restart(world)
    await until_serving(world.nodes)
    assert "the lookup of the host name takes more than 2 s" in caplog.text


@pytest.mark.parametrize("stopped", range(3))
@simulated("3+3")
async def test_nodes_find_each_other_although_a_stopped_voters_name_hangs(world, stopped):
    gone = world.nodes.pop(stopped)
    gone.crash(power=False)
    Names().delays_s[gone.machine.name] = inf
    await restart(world)
    await until_serving(world.nodes)


@simulated(3)
async def test_client_timeout_starts_after_the_lookup(world, caplog):
    await world.create((1,))
    Names().delays_s["b1"] = 5
    async with Producer("b2:9092", connect_timeout_ms=1000) as producer, asyncio.timeout(6):
        await producer.send("t", b"one")
    assert "the lookup of the host name has not finished" in caplog.text


@simulated(1)
async def test_hanging_bootstrap_name_does_not_stop_the_retries_of_another(world):
    Names().delays_s["gone"] = inf
    world.nodes[0].crash(power=False)
    asyncio.get_running_loop().call_later(2, world.nodes[0].start)
    async with Admin("gone:9092,b1:9092") as admin:
        assert await admin.list_topics() == []


@simulated(3)
async def test_producer_leaves_a_former_leader_whose_name_hangs(world):
    await world.create((1, 2, 3))
    async with Producer("b2:9092") as producer:
        await producer.send("t", b"one")
        Names().delays_s["b1"] = inf
        world.nodes[0].crash(power=False)
        async with asyncio.timeout(20):
            await producer.send("t", b"two")


@simulated(1)
async def test_new_voter_learns_the_cluster_id_although_a_name_hangs(world):
    def settings(voters):
        values = {
            "node.id": "3",
            "process.roles": "controller",
            "listeners": "CONTROLLER://app:9093",
            "controller.listener.names": "CONTROLLER",
            "controller.quorum.voters": f"2@gone:9093,3@app:9093,1@{voters}",
        }
        return BrokerSettings.parse(values)

    Names().delays_s = {"gone": inf, "b1": 5}
    async with asyncio.timeout(30):
        found = await find_cluster_id(settings("b1:9093"), ChannelBuilder())
        assert found == world.nodes[0].cluster_id
        new = settings("b1:1")
        found = await find_cluster_id(new, ChannelBuilder())
        assert found == derived_cluster_id(new.controller_quorum_voters)


@simulated(1)
async def test_client_uses_the_new_address_behind_its_bootstrap_name(world):
    names = Names()
    names.targets["app", "entry"] = "b1"
    async with Admin("entry:9092") as admin:
        await start_other_cluster()
        world.nodes[0].crash(power=False)
        names.targets["app", "entry"] = "other"
        assert await admin.list_topics() == ["t"]


@simulated("1+3")
async def test_request_is_not_forwarded_to_the_controller_of_another_cluster(world, caplog):
    await start_other_cluster()
    names = Names()
    machines = [node.machine.name for node in world.nodes]
    names.targets = {(own, one): "other" for own in machines for one in machines}
    asyncio.get_running_loop().call_later(5, names.targets.clear)
    async with Admin(world.bootstrap) as admin, Admin("other:9092") as other:
        await admin.create_topic(NewTopic("ours", 1, 1))
        assert await other.list_topics() == ["t"]
    assert "expected controller" in caplog.text


@simulated(1)
async def test_other_cluster_id_ends_a_connection_although_its_ids_were_accepted(
    world, monkeypatch
):
    monkeypatch.setattr(api_versions, "_is_misrouted", lambda *_: False)  # As a proxy may do.
    channel = await connector.open_channel(
        "b1", 9092, client_id=None, timeout_s=1, expected=ExpectedNode(OTHER_CLUSTER, 1)
    )
    with pytest.raises(ConnectionLost, match="expected broker 1 of cluster another"):
        await channel.call(MetadataRequest(), MetadataResponse, 1)


@simulated(1)
async def test_doctor_does_not_wait_for_a_hanging_controller_name(world):
    Names().delays_s["gone"] = inf
    as_user = as_client(ClientConfig.of("b1:9092", {}).security, 1)
    async with asyncio.timeout(5):
        assert await observe_controller_addresses([Address("gone", 9093)], as_user) == []


@simulated(3)
async def test_doctor_does_not_take_a_drifting_clock_for_a_fetch(world, monkeypatch):
    async def drift():
        while True:
            for node in world.nodes:
                node.machine.wall_offset_s += 0.001
            await asyncio.sleep(0.1)

    # A simulated address is a name.
    monkeypatch.setattr("minikafka.doctor.observing.probes.ip_address", lambda _: ip_address(0))
    world.nodes[2].stop()
    await asyncio.sleep(10)
    drifting = asyncio.ensure_future(drift())
    as_user = as_client(ClientConfig.of("b1:9092", {}).security, 1)
    found = await observe_controller_addresses([Address("b1", 9092)], as_user)
    drifting.cancel()
    assert {each.node_id: each.is_fetching for each in found} == {1: True, 2: True, 3: False}

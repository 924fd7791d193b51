"""Early fencing in whole clusters with the default timeouts.

See docs/design/quorum.md#vanished-brokers.
"""

import asyncio

import pytest
from simulation.quorum.fencing_scene import (
    AFTER_AN_ELECTION_AND_A_SESSION,
    AFTER_THE_SESSION,
    AT_ONCE,
    EARLY,
    run,
)
from simulation.stopped_cluster import until

from minikafka.sim.cluster.topologies import TOPOLOGIES
from minikafka.sim.name_service import LookupFault
from minikafka.sim.node import PORT
from minikafka_client import Admin, Consumer, NewTopic, Producer, ResourceType, TopicPartition

TURNED_OFF = {"minikafka.early.fencing.enable": "false"}
INTER_BROKER = "inter.broker.listener.name"


@pytest.mark.parametrize("topology", ["3", "1+3"])
def test_broker_that_vanishes_with_its_address_is_fenced_early(topology, caplog):
    async def scenario(scene):
        scene.kill_with_address(scene.broker)
        return await scene.fenced_after_s(scene.broker_id)

    caplog.set_level("INFO", "minikafka.changes")
    assert run(topology, scenario) == EARLY
    assert "closed its connection and stays unreachable" in caplog.text


def with_listeners(clients, nodes, on_controller):
    """Return a function that names the brokers' listeners, and changes a separate controller."""
    protocols = ",".join(f"{name}:PLAINTEXT" for name in {clients, nodes, "CONTROLLER"})

    def configure(node):
        ports = {nodes: PORT + 5, clients: PORT}
        listeners = ",".join(f"{name}://{node.machine.name}:{ports[name]}" for name in ports)
        own = {"listeners": listeners, "advertised.listeners": listeners, INTER_BROKER: nodes}
        own = own if node.settings.is_broker else on_controller
        node.configure(own | {"listener.security.protocol.map": protocols})

    return configure


@pytest.mark.parametrize(
    ("clients", "nodes", "on_controller", "is_watched"),
    [
        ("ONLY", "ONLY", {}, True),
        ("CLIENT", "INTERNAL", {INTER_BROKER: "INTERNAL"}, True),
        ("CLIENT", "PLAINTEXT", {"security.inter.broker.protocol": "PLAINTEXT"}, True),
        ("CLIENT", "INTERNAL", {}, False),
        ("PLAINTEXT", "INTERNAL", {}, False),
        ("CLIENT", "INTERNAL", {"security.inter.broker.protocol": "SSL"}, False),
        ("CLIENT", "INTERNAL", TURNED_OFF, False),
    ],
)
def test_separate_controller_watches_only_a_listener_that_it_knows(
    clients, nodes, on_controller, is_watched, caplog
):
    async def scenario(scene):
        scene.broker.crash(power=False)
        return await scene.fenced_after_s(scene.broker_id)

    caplog.set_level("INFO", "minikafka.controller")
    fenced_after_s = run("1+3", scenario, configure=with_listeners(clients, nodes, on_controller))
    assert fenced_after_s == (AT_ONCE if is_watched else AFTER_THE_SESSION)
    for name in (INTER_BROKER, "listener.security.protocol.map"):
        assert caplog.text.count(name) == (not is_watched and on_controller != TURNED_OFF)


def test_running_broker_that_adds_a_listener_is_still_watched_on_its_first():
    async def scenario(scene):
        host = scene.broker.machine.name
        changes = {
            "listeners": f"ONLY://{host}:{PORT},ADDED://{host}:{PORT + 5}",
            "listener.security.protocol.map": "ADDED:PLAINTEXT,ONLY:PLAINTEXT,CONTROLLER:PLAINTEXT",
        }
        async with Admin(f"{host}:{PORT}") as admin:
            await admin.alter_configs(ResourceType.BROKER, scene.broker_id, changes)
        await asyncio.sleep(2)
        assert len(scene.cluster.metadata.image.brokers[scene.broker_id].endpoints) == 2
        scene.network.servers[host, PORT + 5].is_suspended = True
        scene.network.reset(host, scene.controller.machine.name)
        await asyncio.sleep(2)
        assert scene.ever_fenced == set()
        scene.broker.crash(power=False)
        return await scene.fenced_after_s(scene.broker_id)

    assert run("1+3", scenario, configure=with_listeners("ONLY", "ONLY", {})) == AT_ONCE


def add_second_listener(node):
    with_listeners("ONLY", "INTERNAL", {})(node)


def advertise_a_closed_port(node):
    node.configure({"advertised.listeners": f"ONLY://{node.machine.name}:{PORT + 5}"})


async def restart_after(change, node):
    node.crash(power=False)
    await asyncio.sleep(1)
    change(node)
    node.start()
    await asyncio.sleep(5)


def test_broker_that_restarts_with_a_second_listener_is_no_longer_watched():
    async def scenario(scene):
        await restart_after(add_second_listener, scene.broker)
        scene.broker.crash(power=False)
        return await scene.fenced_after_s(scene.broker_id)

    assert run("1+3", scenario, configure=with_listeners("ONLY", "ONLY", {})) == AFTER_THE_SESSION


@pytest.mark.parametrize("change", [add_second_listener, advertise_a_closed_port])
def test_proxy_between_the_nodes_fences_nobody_if_only_one_broker_was_reached(change):
    async def scenario(scene):
        for broker_id in (1, 2):
            await restart_after(change, scene.cluster.nodes[broker_id])
        scene.ever_fenced.clear()
        await scene.refuse_connections([scene.cluster.nodes[each] for each in (1, 2, 3)], for_s=3)
        return scene.ever_fenced

    assert run("1+3", scenario, configure=with_listeners("ONLY", "ONLY", {})) == set()


@pytest.mark.parametrize("on_controller", [{}, {INTER_BROKER: "INTERNAL"}])
def test_restart_of_the_clients_proxy_fences_nobody(on_controller):
    async def scenario(scene):
        proxy = scene.network.servers[scene.broker.machine.name, PORT]
        proxy.is_suspended = True
        scene.close_connections(scene.broker)
        await asyncio.sleep(4)
        proxy.is_suspended = False
        return scene.ever_fenced

    configure = with_listeners("PLAINTEXT", "INTERNAL", on_controller)
    assert run("1+3", scenario, configure=configure) == set()


def test_active_controller_that_vanishes_is_fenced_early_by_its_successor():
    async def scenario(scene):
        scene.kill_with_address(scene.controller)
        return await scene.fenced_after_s(scene.controller_id)

    assert run("3", scenario) == EARLY


@pytest.mark.parametrize("topology", ["1+3", "3", "3+3"])
@pytest.mark.parametrize("last", [None, "broker", "controller"])
def test_short_failure_of_a_gateway_fences_nobody(topology, last):
    async def scenario(scene):
        await scene.fail_gateway(2.7, last and getattr(scene, last))
        return scene.ever_fenced

    assert run(topology, scenario) == set()


def test_gateway_between_the_only_two_voters_fences_nobody(monkeypatch):
    async def scenario(scene):
        await scene.fail_gateway(3.5)
        return scene.ever_fenced

    monkeypatch.setitem(TOPOLOGIES, "2", TOPOLOGIES["3"][:2])
    assert run("2", scenario) == set()


@pytest.mark.parametrize(
    ("apart_s", "expected_s"), [(0, AFTER_THE_SESSION), (1.5, AFTER_THE_SESSION), (3, EARLY)]
)
def test_second_broker_that_vanishes_is_fenced_early_only_if_it_is_a_separate_failure(
    apart_s, expected_s
):
    async def scenario(scene):
        scene.kill_with_address(scene.cluster.nodes[scene.other_id])
        await asyncio.sleep(apart_s)
        scene.kill_with_address(scene.broker)
        return await scene.fenced_after_s(scene.broker_id)

    assert run("1+3", scenario) == expected_s


def test_idle_connection_that_another_broker_closes_does_not_delay_the_fencing():
    async def scenario(scene):
        scene.kill_with_address(scene.broker)
        scene.close_connections(scene.cluster.nodes[scene.other_id])
        return await scene.fenced_after_s(scene.broker_id)

    assert run("3", scenario) == EARLY


def test_two_killed_processes_are_both_fenced_at_once():
    async def scenario(scene):
        for broker_id in (1, 2):
            scene.cluster.nodes[broker_id].crash(power=False)
        return await scene.fenced_after_s(1) + await scene.fenced_after_s(2)

    assert run("1+3", scenario) == AT_ONCE


@pytest.mark.parametrize("topology", ["1+3", "3"])
@pytest.mark.parametrize("for_s", [0.5, 3.5])
def test_gateway_that_refuses_all_connections_fences_nobody(topology, for_s):
    async def scenario(scene):
        await scene.refuse_connections(scene.cluster.nodes.values(), for_s)
        return scene.ever_fenced

    assert run(topology, scenario) == set()


@pytest.mark.parametrize(("for_s", "between_s"), [(0.5, 0.5), (1, 0.6), (1, 1.4)])
def test_gateway_that_refuses_all_connections_twice_fences_nobody(for_s, between_s):
    """The controller has reached some brokers again only just, or not yet."""

    async def scenario(scene):
        for then_s in (between_s, 3):
            await scene.refuse_connections(scene.cluster.nodes.values(), for_s, 0.2, then_s)
        return scene.ever_fenced

    assert run("1+3", scenario) == set()


@pytest.mark.parametrize("refusing", [(1,), (1, 2)])
def test_refusals_for_some_brokers_fence_nobody(refusing):
    async def scenario(scene):
        await scene.refuse_connections([scene.cluster.nodes[each] for each in refusing], 1)
        assert scene.cluster.describe_unavailable() == ""
        return scene.ever_fenced

    assert run("1+3", scenario) == set()


@pytest.mark.parametrize("topology", ["1+3", "3"])
@pytest.mark.parametrize("down_s", [0.5, 4])
def test_postponed_fencing_happens_as_soon_as_one_killed_broker_has_restarted(topology, down_s):
    async def scenario(scene):
        for broker_id in sorted({1, 2, 3} - {scene.controller_id}):
            scene.cluster.nodes[broker_id].crash(power=False)
        await asyncio.sleep(down_s)
        scene.broker.start()
        await until(lambda: scene.broker.is_serving, at_most_s=2.5)
        return await scene.fenced_after_s(scene.other_id)

    assert run(topology, scenario) < 0.6


@pytest.mark.parametrize("vanishes", [False, True])
def test_killed_broker_keeps_its_session_if_early_fencing_is_off(vanishes):
    async def scenario(scene):
        scene.broker.crash(power=False)
        if vanishes:
            scene.broker.machine.vanish()
        return await scene.fenced_after_s(scene.broker_id)

    assert run("3", scenario, TURNED_OFF) == AFTER_THE_SESSION


def test_own_request_takes_effect_at_once_if_early_fencing_is_off():
    async def scenario(scene):
        scene.broker.broker._server.request_fencing(True)
        asked_s = await scene.fenced_after_s(scene.broker_id)
        scene.cluster.nodes[scene.other_id].stop()
        return asked_s, await scene.fenced_after_s(scene.other_id)

    assert run("1+3", scenario, TURNED_OFF) == (AT_ONCE, AT_ONCE)


@pytest.mark.parametrize("fault", ["pause", "power", "cut"])
def test_silent_broker_keeps_its_whole_session(fault):
    async def scenario(scene):
        if fault == "pause":
            scene.broker.machine.pause()
        elif fault == "power":
            scene.broker.crash(power=True)
        else:
            for other in scene.others(scene.broker):
                scene.network.cut(scene.broker.machine.name, other)
        return await scene.fenced_after_s(scene.broker_id)

    assert run("3", scenario) == AFTER_THE_SESSION


def test_unreachable_broker_stays_unfenced_while_its_heartbeats_arrive():
    async def scenario(scene):
        scene.ignore_new_connections(scene.broker)
        assert await scene.fenced_after_s(scene.broker_id) is None
        scene.broker.machine.pause()
        return await scene.fenced_after_s(scene.broker_id)

    assert run("3", scenario) == AFTER_THE_SESSION


@pytest.mark.parametrize("lookup_s", [0, 30], ids=["fails", "hangs"])
def test_broker_whose_name_does_not_resolve_stays_unfenced_while_its_heartbeats_arrive(lookup_s):
    async def scenario(scene):
        fault = LookupFault([scene.broker.host], delay_s=lookup_s, fails=True)
        with scene.loop.name_service.suffering(fault):
            scene.close_connections(scene.broker)
            assert await scene.fenced_after_s(scene.broker_id, limit_s=10) is None
            liveness = scene.controller.broker._controller_server.liveness
            assert scene.broker_id in liveness.unreachable.absences

    run("1+3", scenario)


def test_new_controller_gives_other_brokers_a_whole_session():
    async def scenario(scene):
        scene.kill_with_address(scene.broker)
        await asyncio.sleep(1)
        scene.controller.crash(power=False)
        return await scene.fenced_after_s(scene.broker_id)

    assert run("3+3", scenario) == AFTER_AN_ELECTION_AND_A_SESSION


def test_former_controller_that_spoke_after_the_close_gets_a_whole_session():
    async def scenario(scene):
        scene.ignore_new_connections(scene.controller)
        await asyncio.sleep(3)
        scene.controller.machine.pause()
        return await scene.fenced_after_s(scene.controller_id)

    assert run("3", scenario) == AFTER_AN_ELECTION_AND_A_SESSION


def test_controller_does_not_count_the_time_in_which_it_was_paused():
    async def scenario(scene):
        scene.kill_with_address(scene.broker)
        await asyncio.sleep(0.3)
        scene.controller.machine.pause()
        await asyncio.sleep(2)
        scene.controller.machine.resume()
        return await scene.fenced_after_s(scene.broker_id)

    assert 2.5 <= run("1+3", scenario) < 3


@pytest.mark.parametrize("topology", ["3", "1+3"])
@pytest.mark.parametrize(("is_killed", "listed_s"), [(True, 9), (False, 1)])
def test_only_a_broker_that_was_fenced_early_stays_listed(topology, is_killed, listed_s):
    async def scenario(scene):
        producer = Producer(scene.cluster.bootstrap, transactional_id="writer")
        async with producer, producer.transaction():
            pass  # The cluster now uses transactions.
        await asyncio.sleep(2)
        scene.broker.crash(power=not is_killed)
        scene.broker.machine.vanish()
        await scene.fenced_after_s(scene.broker_id)
        await asyncio.sleep(0.1)
        departed = scene.cluster.nodes[scene.other_id].broker._server._services.departed_brokers
        began_s = scene.loop.now
        await until(lambda: scene.broker_id not in departed)
        return scene.loop.now - began_s

    assert run(topology, scenario) == pytest.approx(listed_s, abs=0.3)


def test_sdk_finds_the_new_leader_while_it_still_connects_to_the_old_one():
    async def scenario(scene):
        bootstrap = scene.cluster.bootstrap
        async with Admin(bootstrap) as admin:
            await admin.create_topic(NewTopic("orders", 3, 3))
        async with (
            Producer(bootstrap) as producer,
            Consumer(bootstrap, "orders", start="earliest") as consumer,
        ):

            async def write_and_read():
                for partition in range(3):
                    await producer.send("orders", b"value", partition=partition)
                for _ in range(3):
                    await anext(records)

            records = aiter(consumer)
            await write_and_read()
            await asyncio.sleep(2)
            scene.kill_with_address(scene.broker)
            killed_s = scene.loop.now
            await write_and_read()
            return scene.loop.now - killed_s

    assert run("3", scenario) < 4


@pytest.mark.parametrize("topic", ["__transaction_state", "__consumer_offsets", "orders"])
def test_sdk_stops_waiting_for_a_vanished_coordinator_or_leader(topic):
    async def scenario(scene):
        bootstrap = scene.cluster.bootstrap
        async with Admin(bootstrap) as admin, Producer(bootstrap, transactional_id="w") as producer:
            await admin.create_topic(NewTopic("orders", 1, 3))
            partition = TopicPartition("orders", 0)

            async def write():
                async with producer.transaction():
                    await producer.send("orders", b"value")

            call = {
                "__transaction_state": write,
                "__consumer_offsets": lambda: admin.alter_group_offsets("g", {partition: 0}),
                "orders": lambda: admin.list_offsets({partition: -1}),
            }[topic]
            await call()
            await asyncio.sleep(2)
            leader = scene.cluster.metadata.image.topics[topic].partitions[0].leader
            scene.kill_with_address(scene.cluster.nodes[leader])
            killed_s = scene.loop.now
            await call()
            return scene.loop.now - killed_s

    assert run("3", scenario) < 4

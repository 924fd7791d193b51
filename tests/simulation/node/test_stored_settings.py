"""A node starts with its stored dynamic configs, and an operator can undo a lock-out.

The simulation has no TLS, so the nodes' password on the controller listener stands in for their
certificates. `cluster/security/test_tls_cluster.py` has the cases with stores.
"""

import asyncio
from contextlib import suppress

import pytest
from harness.security.logins import PLAIN, SCRAM, Client, until_serving
from harness.waiting import eventually

from minikafka.channel.connector import Connector
from minikafka.channel.errors import ChannelError
from minikafka.server.api.admin import alter_configs
from minikafka.sim.cluster.metadata_checker import DIRECTORY
from minikafka.sim.cluster.topologies import (
    CONTROLLER_PORT,
    SASL_PORT,
    TOPOLOGIES,
    make_nodes,
    sasl_plain_settings,
)
from minikafka.sim.loop import simulation
from minikafka.sim.node import PORT
from minikafka.sim.process import Process
from minikafka_client import Admin, ClientError, ResourceType

IGNORE = "minikafka.ignore.dynamic.network.configs"
HINT = f"restart the node with {IGNORE}=true"
NODES_JAAS = "listener.name.controller.plain.sasl.jaas.config"
USERS_JAAS = "listener.name.login.plain.sasl.jaas.config"
SNAPSHOTS = {"metadata.log.max.snapshot.interval.ms": "1000"}
NO_SNAPSHOTS = {"metadata.log.max.snapshot.interval.ms": "3600000"}
PROTOCOLS = "PLAINTEXT:PLAINTEXT,LOGIN:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT,NEW:PLAINTEXT"


def login_as(own, *accepted):
    """Return the JAAS entry of a node that logs in as `own`, and admits `own` and `accepted`."""
    return {NODES_JAAS: sasl_plain_settings("CONTROLLER", accepted, (own, own))[NODES_JAAS]}


def only_user(name):
    return {USERS_JAAS: f'{PLAIN} user_{name}="{name}";'}


def run(scenario, topology="3", settings=SNAPSHOTS):
    """Run `scenario(nodes)` on a cluster whose nodes log in as "old", and its clients as "anna"."""

    async def when_serving():
        await start(*nodes)
        await scenario(nodes)

    with simulation(1, limit_s=600) as loop:
        nodes = make_nodes(
            loop, TOPOLOGIES[topology], settings, dynamic_voters=False, users=["anna"]
        )
        for node in nodes:
            node.configure(
                sasl_plain_settings("CONTROLLER", (), ("old", "old"))
                | {
                    "listener.security.protocol.map": PROTOCOLS,
                    "sasl.mechanism.controller.protocol": "PLAIN",
                    "controller.quorum.retry.backoff.ms": "300",  # Refused nodes retry less.
                }
            )
        loop.run_until_complete(loop.machine("client").start(when_serving))


async def start(*nodes):
    for node in nodes:
        node.start()
    await until_serving(*nodes)


def kill(*nodes, settings=None):
    for node in nodes:
        node.crash(power=False)
        node.configure(settings or {})


async def alter(node, configs, *, cluster_wide=False):
    """Alter configs, and wait long enough for a snapshot if the cluster writes any."""
    async with Admin(node.address) as admin:
        name = "" if cluster_wide else node.settings.node_id
        await admin.alter_configs(ResourceType.BROKER, name, configs)
    await asyncio.sleep(3)


async def replace_login(*nodes):
    """Change the nodes' login from "old" to "new" without an outage."""
    for step in (login_as("old", "new"), login_as("new", "old"), login_as("new")):
        for node in nodes:
            await alter(node, step)


async def users_of(node, port=SASL_PORT):
    """Return which of the known users can authenticate on a port."""
    found = set()
    for name in ("anna", "bert", "carl", "old", "new"):
        client = await Client.connect(port, node.host)
        if not await client.log_in(name, name):
            found.add(name)
        client.transport.close()
    return found


async def answers(node, port):
    try:
        (await Connector().open(node.host, port, client_id="test", timeout_s=2)).close()
    except ChannelError:
        return False
    return True


def unapplied(node):
    return [reason for reason, is_so in node.broker.status.unapplied_configs().items() if is_so]


def has_joined(node):
    return node.broker is not None and node.broker.quorum.has_joined.is_set()


@pytest.mark.parametrize("settings", [SNAPSHOTS, NO_SNAPSHOTS], ids=["snapshot", "log"])
def test_nodes_use_their_stored_login_before_they_join(settings, caplog):
    async def scenario(nodes):
        await replace_login(*nodes)
        await alter(nodes[0], only_user("bert"))
        kill(*nodes)
        nodes[0].start()
        await asyncio.sleep(1)
        assert not has_joined(nodes[0])
        assert await users_of(nodes[0], CONTROLLER_PORT) == {"new"}
        await start(*nodes[1:])
        await until_serving(nodes[0])
        assert [await users_of(node) for node in nodes] == [{"bert"}, {"anna"}, {"anna"}]

    run(scenario, settings=settings)
    assert "user_" not in caplog.text


def test_log_overrides_an_outdated_snapshot():
    async def scenario(nodes):
        await alter(nodes[2], login_as("old", "bert"))
        kill(*nodes, settings=NO_SNAPSHOTS)
        await start(*nodes)
        await replace_login(*nodes)
        kill(nodes[2])
        await start(nodes[2])
        assert await users_of(nodes[2], CONTROLLER_PORT) == {"new"}

    run(scenario)


def test_uncommitted_config_ends_when_the_node_has_caught_up():
    async def scenario(nodes):
        leader = next(node for node in nodes if node.broker.quorum.is_leader)
        others = [node for node in nodes if node is not leader]
        moved = f"PLAINTEXT://:{PORT},CONTROLLER://:{CONTROLLER_PORT},LOGIN://:7000"
        await alter(leader, only_user("bert"))
        async with Admin(leader.address) as admin:
            node_id = leader.settings.node_id
            await admin.describe_configs(ResourceType.BROKER, node_id)
            kill(*others)
            never_committed = only_user("carl") | login_as("old", "carl") | {"listeners": moved}
            with suppress(TimeoutError):
                async with asyncio.timeout(1):
                    await admin.alter_configs(ResourceType.BROKER, node_id, never_committed)
        kill(leader)
        leader.start()
        await asyncio.sleep(1)
        assert await users_of(leader, CONTROLLER_PORT) == {"old", "carl"}
        leader.machine.pause()
        await start(*others)
        leader.machine.resume()
        await until_serving(leader)
        assert await users_of(leader, CONTROLLER_PORT) == {"old"}
        assert (await users_of(leader), await answers(leader, 7000)) == ({"bert"}, False)

    run(scenario)


@pytest.mark.parametrize("loss", ["new disk", "damaged log", "damaged snapshots"])
def test_node_that_lost_its_stored_configs_has_them_before_its_first_client(loss):
    async def scenario(nodes):
        node = nodes[-1]
        await alter(node, only_user("bert"))
        await alter(node, only_user("carl"))
        kill(node)
        files = {} if loss == "new disk" else node.copy_files()
        for path, data in files.items():
            if path.startswith(DIRECTORY):
                files[path] = data.replace(b"user_carl", b"user_anna")
        node.replace_files(files)
        await start(node)
        assert await users_of(node) == {"carl"}

    run(scenario, "1+3", SNAPSHOTS if "snapshots" in loss else NO_SNAPSHOTS)


def test_dedicated_controller_and_broker_keep_their_connection_limits():
    async def scenario(nodes):
        controller, first, second, _ = nodes
        stranger = controller.loop.machine("stranger")
        address = stranger.address
        await alter(first, {"max.connections.per.ip.overrides": f"{address}:0"}, cluster_wide=True)
        await alter(second, {"max.connections.per.ip.overrides": f"{address}:5"})

        async def admitting():
            asked = ((controller, CONTROLLER_PORT), (first, PORT), (second, PORT))
            return [await answers(node, port) for node, port in asked]

        assert await stranger.start(admitting) == [False, False, True]
        kill(*nodes)
        stranger.crash(power=False)
        await start(*nodes)
        assert await stranger.start(admitting) == [False, False, True]

    run(scenario, "1+3")


def test_controller_catches_up_through_a_snapshot_that_no_record_follows():
    idle = {"metadata.max.idle.interval.ms": "0"}
    trimmed = {"metadata.log.segment.ms": "500", "metadata.max.retention.bytes": "1"}

    async def scenario(nodes):
        node = next(each for each in nodes[:3] if not each.broker.quorum.is_leader)
        client = node.loop.machine("stranger")
        key = "max.connections.per.ip.overrides"
        await alter(nodes[-1], {key: f"{client.address}:0"}, cluster_wide=True)
        kill(node)
        for value in (f"{client.address}:1", f"{client.address}:2", None):
            await alter(nodes[-1], {key: value}, cluster_wide=True)
        node.start()
        await asyncio.sleep(3)
        assert has_joined(node)
        assert await client.start(lambda: answers(node, CONTROLLER_PORT))

    run(scenario, "3+3", SNAPSHOTS | idle | trimmed)


def test_unusable_stored_login_does_not_bring_the_old_password_back(caplog):
    mechanisms = "listener.name.login.sasl.enabled.mechanisms"
    scram = "listener.name.login.scram-sha-256.sasl.jaas.config"

    async def scenario(nodes):
        (node,) = nodes
        kill(node, settings={scram: f"{SCRAM};"})
        await start(node)
        await alter(node, only_user("bert") | login_as("new") | {mechanisms: "PLAIN,SCRAM-SHA-256"})
        kill(node, settings={scram: "unusable"})
        await start(node)
        assert (await users_of(node), await users_of(node, CONTROLLER_PORT)) == (set(), {"new"})
        await alter(node, {"log.retention.ms": "77000"})
        assert unapplied(node) == ["failed"]
        await alter(node, {mechanisms: None})
        assert not unapplied(node)
        assert await users_of(node) == {"bert"}

    run(scenario, "1")
    assert caplog.text.count("the listener LOGIN rejects all clients") == 1


def listeners(login, *more):
    own = f"PLAINTEXT://b1:{PORT},CONTROLLER://b1:{CONTROLLER_PORT},LOGIN://b1:{login}"
    return {"listeners": ",".join((own, *more))}


def occupy(node, port):
    """Let another program on the node's machine take a port."""
    program = Process(node.loop, node.machine)
    return node.loop.network.listen(program, asyncio.Protocol, node.host, port)


async def refusal(node):
    """Start a node that must not serve, and return the reason."""
    node.start()
    await eventually(lambda: node.is_serving or node.down.is_set())
    assert not node.is_serving
    return str(node.failure or node.refusals)


async def delete_stored(node, *keys):
    """Take the way forward that a refusal names."""
    node.configure({IGNORE: "true"})
    await start(node)
    await alter(node, dict.fromkeys(keys))
    kill(node, settings={IGNORE: "false"})
    await start(node)
    assert not unapplied(node)


def test_moved_listener_needs_its_stored_port_and_not_its_static_one():
    async def scenario(nodes):
        (node,) = nodes
        await alter(node, listeners(7000, "NEW://b1:7001") | only_user("bert"))
        kill(node)
        taken = [occupy(node, port) for port in (SASL_PORT, 7001)]
        await start(node)
        assert await users_of(node, 7000) == {"bert"}
        assert (unapplied(node), "NEW" in registered(node)) == (["failed"], False)
        kill(node)
        for each in taken:
            each.close()
        occupy(node, 7000)
        reason = await refusal(node)
        assert "cannot listen on LOGIN://b1:7000" in reason
        assert IGNORE in reason
        await delete_stored(node, "listeners")
        assert await users_of(node) == {"bert"}

    run(scenario, "1")


def test_move_to_an_address_that_cannot_be_bound_is_refused():
    async def scenario(nodes):
        (node,) = nodes
        occupy(node, 7000)
        elsewhere = {"listeners": listeners(7001)["listeners"].replace("b1:7001", "b9:7001")}
        for moved in (listeners(7000), elsewhere):
            with pytest.raises(ClientError, match=r"cannot move LOGIN.*Choose a free port"):
                await alter(node, moved)
        await alter(node, listeners(7001))
        assert await users_of(node, 7001) == {"anna"}

    run(scenario, "1")


def test_stored_change_of_a_controller_listener_is_reported(caplog):
    async def scenario(nodes):
        (node,) = nodes
        moved = listeners(7000)["listeners"].replace(str(CONTROLLER_PORT), "7001")
        await alter(node, {"listeners": moved})
        assert (await answers(node, 7000), await answers(node, 7001)) == (True, False)
        assert unapplied(node) == ["dropped"]
        await alter(node, listeners(7000) | {key: PROTOCOLS})
        assert not unapplied(node)
        kill(node, settings={key: PROTOCOLS.replace("CONTROLLER:SASL_", "CONTROLLER:")})
        await start(node)
        assert not await users_of(node, CONTROLLER_PORT)
        assert unapplied(node) == ["dropped"]

    key = "listener.security.protocol.map"
    run(scenario, "1")
    for each in ("listeners", key):
        assert f"{each}: only for CONTROLLER" in caplog.text


def test_tuning_change_that_contradicts_one_file_does_not_bring_the_old_password_back(caplog):
    async def scenario(nodes):
        other, _, node = nodes
        kill(node, settings={"log.cleaner.dedupe.buffer.size": "2097152"})
        await start(node)
        await alter(node, only_user("bert"))
        await alter(other, {"log.cleaner.threads": "2"}, cluster_wide=True)
        assert await users_of(node) == {"bert"}
        assert (unapplied(node), unapplied(other)) == (["dropped"], [])
        await alter(node, {"log.cleaner.threads": None}, cluster_wide=True)
        assert not unapplied(node)

    run(scenario)
    assert "ignores them: log.cleaner.threads (log.cleaner.dedupe.buffer.size: must" in caplog.text


MAP = "listener.security.protocol.map"
SECURED = {
    MAP: PROTOCOLS.replace("NEW:", "NEW:SASL_"),
    "listener.name.new.sasl.enabled.mechanisms": "PLAIN",
    "listener.name.new.plain.sasl.jaas.config": only_user("bert")[USERS_JAAS],
}
WITH_NEW = listeners(SASL_PORT, "NEW://b1:7001")


def registered(node):
    return {each.name for each in node.broker.quorum.image.brokers[node.settings.node_id].endpoints}


async def assert_new_is_secured(node):
    assert await users_of(node, 7001) == {"bert"}
    assert node.broker.quorum.image.brokers[1].endpoint("NEW").security_protocol == 2  # SASL
    assert "failed" not in unapplied(node)


@pytest.mark.parametrize("remedy", ["file", "configs"])
@pytest.mark.parametrize("key", ["listeners", MAP])
def test_node_that_would_drop_its_stored_listeners_exits(key, remedy):
    async def scenario(nodes):
        (node,) = nodes
        before = {"inter.broker.listener.name": "PLAINTEXT", MAP: PROTOCOLS} | listeners(SASL_PORT)
        await alter(node, {key: before[key]} | only_user("bert"))
        edited = listeners(SASL_PORT, "MORE://b1:7002")
        edited |= {MAP: f"{PROTOCOLS},MORE:PLAINTEXT", "inter.broker.listener.name": "MORE"}
        kill(node, settings=edited | {"advertised.listeners": edited["listeners"]})
        reason = await refusal(node)
        assert f"the dynamic config {key} contradicts the static settings" in reason
        assert IGNORE in reason
        if remedy == "file":
            node.configure(before | {"advertised.listeners": before["listeners"]})
            await start(node)
        else:
            await delete_stored(node, key)
        assert await users_of(node) == {"bert"}

    run(scenario, "1")


@pytest.mark.parametrize("disk", ["kept", "new"])
def test_node_exits_if_the_stored_map_takes_away_the_files_sasl(disk):
    """With a new disk, the node learns of the map only after it has joined."""

    async def scenario(nodes):
        node = nodes[-1]
        await alter(node, {MAP: PROTOCOLS})
        listed = f"{node.settings.originals['listeners']},NEW://{node.host}:7001"
        kill(node, settings=SECURED | {"listeners": listed})
        if disk == "new":
            node.replace_files({})
        assert f"{MAP} gives NEW PLAINTEXT instead of SASL_PLAINTEXT" in await refusal(node)
        await delete_stored(node, MAP)
        assert await users_of(node, 7001) == {"bert"}

    run(scenario, "1+3")


def test_running_broker_refuses_to_open_a_listener_without_the_files_sasl():
    async def scenario(nodes):
        (node,) = nodes
        kill(node, settings=SECURED)
        await start(node)
        with pytest.raises(ClientError, match=f"{MAP} gives NEW PLAINTEXT.*static settings"):
            await alter(node, WITH_NEW | {MAP: PROTOCOLS})
        await alter(node, WITH_NEW)
        await assert_new_is_secured(node)

    run(scenario, "1")


def test_conflict_that_arrives_while_the_broker_runs_changes_no_listener(monkeypatch, caplog):
    async def scenario(nodes):
        (node,) = nodes
        await alter(node, WITH_NEW | SECURED)
        await assert_new_is_secured(node)
        # A controller stores a map that this broker's validation would have refused.
        monkeypatch.setattr(alter_configs, "validate_broker_config_change", lambda *_, **__: [])
        for unusable in ("OTHER:SASL_", "LOGIN:"):
            protocols = SECURED[MAP].replace("LOGIN:SASL_", unusable)
            await alter(node, {MAP: protocols} | only_user("carl"))
            await assert_new_is_secured(node)
            assert (await users_of(node), unapplied(node)) == ({"carl"}, ["dropped"])
        await alter(node, {MAP: SECURED[MAP]})
        assert not unapplied(node)

    run(scenario, "1")
    assert "so the listeners stay as they are" in caplog.text


@pytest.mark.parametrize("topology", ["3", "3+3"])
def test_node_that_missed_a_change_of_login_is_brought_back(topology, caplog):
    async def scenario(nodes):
        *others, node = nodes
        await alter(node, login_as("old", "bert") | {"log.retention.ms": "77000"})
        kill(*nodes, settings=login_as("new"))
        await start(*others)
        node.start()
        await eventually(lambda: HINT in caplog.text, interval_s=0.5)
        assert not has_joined(node)
        assert f"static settings: {NODES_JAAS}." in caplog.text

        kill(node, settings={IGNORE: "true"})
        await start(node)
        assert f"TLS, SASL, listeners and connections ({NODES_JAAS})" in caplog.text
        assert node.broker._dynamic_config.settings.log_retention_ms == 77000
        assert unapplied(node) == ["suspended"]
        async with Admin(node.address) as admin:
            described = await admin.describe_configs(ResourceType.BROKER, node.settings.node_id)
        assert described[NODES_JAAS].source.name == "DYNAMIC_BROKER_CONFIG"
        await alter(node, {NODES_JAAS: None} | only_user("bert"))
        assert await users_of(node) == {"anna"}

        caplog.clear()
        kill(node, settings={IGNORE: "false"})
        await start(node)
        await asyncio.sleep(10)
        assert await users_of(node) == {"bert"}
        assert IGNORE not in caplog.text

    run(scenario, topology)


@pytest.mark.parametrize("topology", [pytest.param("3", marks=pytest.mark.slow), "1+3"])
def test_all_nodes_are_brought_back_at_once(topology, caplog):
    nobody = {"max.connections.per.ip": "0", "max.connections.per.ip.overrides": "10.9.9.9:1"}

    async def scenario(nodes):
        await alter(nodes[-1], nobody, cluster_wide=True)
        for ignores in ("false", "true", "false"):  # The setting alone changes nothing for good.
            kill(*nodes, settings={IGNORE: ignores})
            for node in nodes:
                node.start()
            await asyncio.sleep(8)
            assert nodes[-1].is_serving == (ignores == "true")
        assert HINT in caplog.text
        kill(*nodes, settings={IGNORE: "true"})
        await start(*nodes)
        await alter(nodes[-1], dict.fromkeys(nobody), cluster_wide=True)
        kill(*nodes, settings={IGNORE: "false"})
        await start(*nodes)

    run(scenario, topology)

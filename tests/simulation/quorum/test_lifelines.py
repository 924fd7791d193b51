"""A broker is fenced early only after the orderly close of a trusted lifeline.

See docs/design/quorum.md#lifelines.
"""

import asyncio
from contextlib import closing

import pytest
from simulation.quorum.fencing_scene import AFTER_THE_SESSION, AT_ONCE, run
from simulation.stopped_cluster import until

from minikafka.channel.channel import Channel
from minikafka.channel.connector import open_channel
from minikafka.channel.tcp import comparable_address
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.broker_heartbeat import (
    BrokerHeartbeatRequest,
    BrokerHeartbeatResponse,
)
from minikafka.server.api.controller import commands
from minikafka.server.controller_core.nodes.unreachable import UnreachableBrokers
from minikafka.server.node import lifelines
from minikafka.sim.cluster.topologies import CONTROLLER_PORT, sasl_plain_settings
from minikafka.sim.node import PORT
from minikafka_client import Admin, Consumer, NewTopic, Producer

TRANSLATED = "early fencing is off for broker 1, because a proxy or NAT translates its address"
SESSION_DECIDES = "no lifeline has confirmed its exit, so its session decides"
SECURED = sasl_plain_settings("CONTROLLER", (), own_login=("node", "secret")) | {
    "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
    "sasl.mechanism.controller.protocol": "PLAIN",
    "connections.max.reauth.ms": "10000",
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:node;User:ANONYMOUS",
}


def channels_of(node):
    return list(node.broker._server.lifelines._channels)


def exits_seen_by(node):
    return node.broker._controller_server.liveness.unreachable.exited


async def kill(scene):
    scene.broker.crash(power=False)
    return await scene.fenced_after_s(scene.broker_id)


async def ask_as_broker(scene, source=None):
    """Open a further lifeline for the scene's broker, and return it with the response's error."""
    host = scene.controller.machine.name
    channel = await open_channel(host, CONTROLLER_PORT, client_id="test", timeout_s=5)
    return channel, await renew(scene, channel, source)


async def renew(scene, channel, source=None):
    request = BrokerHeartbeatRequest(
        broker_id=scene.broker_id,
        lifeline_epoch=scene.cluster.metadata.image.brokers[scene.broker_id].epoch,
        lifeline_source=source or comparable_address(channel.local_address),
    )
    return (await channel.call(request, BrokerHeartbeatResponse, 5)).error_code


async def fail_proxy(scene):
    """Close the broker's connections to the other nodes, and refuse theirs for three seconds."""
    server = scene.network.servers[scene.broker.host, PORT]
    server.is_suspended = True
    for other in scene.others(scene.broker):
        scene.network.reset(scene.broker.host, other)
    await asyncio.sleep(3)
    server.is_suspended = False
    await asyncio.sleep(5)


@pytest.fixture
def translated(monkeypatch):
    monkeypatch.setattr(Channel, "local_address", ("10.9.9.9", 1))


@pytest.mark.parametrize("is_planted", [False, True])
def test_short_outage_of_a_proxy_before_the_leader_loses_no_record(monkeypatch, is_planted):
    async def scenario(scene):
        bootstrap = scene.cluster.bootstrap
        async with Admin(bootstrap) as admin:
            replicas = [scene.broker_id, scene.other_id]
            configs = {"flush.messages": "2"}  # Otherwise acks=1 would wait for the follower.
            await admin.create_topic(NewTopic("t", assignments={0: replicas}, configs=configs))
        async with Producer(bootstrap, acks=1, enable_idempotence=False) as producer:
            await producer.send("t", b"before")
            await asyncio.sleep(1)
            outage = asyncio.ensure_future(fail_proxy(scene))
            await asyncio.sleep(0.01)
            await producer.send("t", b"during")  # Its connection does not lead through the proxy.
            await outage
        async with Consumer(bootstrap, "t", start="earliest", until="end") as consumer:
            return [record.value async for record in consumer]

    if is_planted:
        monkeypatch.setattr(UnreachableBrokers, "has_exited", lambda *_: True)
    assert run("1+3", scenario) == [b"before"] + [b"during"] * (not is_planted)


@pytest.mark.parametrize("topology", ["3", "1+3", "3+3"])
def test_killed_broker_is_fenced_at_once(topology, caplog):
    caplog.set_level("INFO", "minikafka.controller")
    assert run(topology, kill) == AT_ONCE
    assert "is dead" in caplog.text
    assert SESSION_DECIDES not in caplog.text


@pytest.mark.parametrize(
    "settings", [SECURED, {"connections.max.idle.ms": "7000"}], ids=["secured", "idle limit"]
)
def test_lifeline_outlasts_the_limits_of_a_connection(settings):
    async def scenario(scene):
        await asyncio.sleep(lifelines.RENEWAL_S + 3)
        assert exits_seen_by(scene.controller) == {}
        return await kill(scene)

    assert run("1+3", scenario, settings) == AT_ONCE


def test_broker_that_knows_only_bootstrap_servers_is_fenced_at_once():
    def configure(node):
        if not node.settings.is_controller:
            servers = {"controller.quorum.bootstrap.servers": f"c1:{CONTROLLER_PORT}"}
            node.configure(servers | {"controller.quorum.voters": ""})

    assert run("3+3", kill, configure=configure) == AT_ONCE


@pytest.mark.parametrize("power", [False, True])
def test_voter_that_has_restarted_gets_a_new_lifeline(power):
    async def scenario(scene):
        scene.controller.crash(power=power)
        await asyncio.sleep(1)
        scene.controller.start()
        await asyncio.sleep(8)
        return await kill(scene)

    assert run("1+3", scenario) == AT_ONCE


def test_broker_that_stops_without_a_handover_is_fenced_at_once():
    async def scenario(scene):
        scene.broker.stop()
        return await scene.fenced_after_s(scene.broker_id)

    assert run("1+3", scenario, {"controlled.shutdown.enable": "false"}) == AT_ONCE


def test_lifeline_that_ends_after_the_refusals_fences_at_once():
    async def scenario(scene):
        scene.network.servers[scene.broker.host, PORT].is_suspended = True
        scene.close_connections(scene.broker)
        assert await scene.fenced_after_s(scene.broker_id, limit_s=5) is None
        return await kill(scene)

    assert run("1+3", scenario) < 0.05


@pytest.mark.usefixtures("translated")
@pytest.mark.parametrize("vanishes", [False, True])
def test_session_decides_for_a_broker_whose_address_is_translated(caplog, vanishes):
    async def scenario(scene):
        scene.network.reset(scene.broker.host, scene.controller.host)
        await asyncio.sleep(3)
        scene.broker.crash(power=False)
        if vanishes:
            scene.broker.machine.vanish()
        return await scene.fenced_after_s(scene.broker_id)

    caplog.set_level("INFO", "minikafka.controller")
    assert run("1+3", scenario) == AFTER_THE_SESSION
    assert caplog.text.count(TRANSLATED) == 1
    assert caplog.text.count(SESSION_DECIDES) == (not vanishes)


def test_older_broker_keeps_its_session_but_may_register_again_at_once(monkeypatch):
    async def scenario(scene):
        scene.broker.crash(power=False)
        assert await scene.fenced_after_s(scene.broker_id, limit_s=1) is None
        scene.broker.start()
        await until(lambda: scene.broker.is_serving, at_most_s=2)
        await asyncio.sleep(3)
        return await kill(scene)

    monkeypatch.setattr(lifelines.Lifelines, "update", lambda _: None)
    assert run("1+3", scenario) == AFTER_THE_SESSION


def answer_lifelines_with(monkeypatch, code, count):
    """Refuse the first lifeline requests of broker 1, and return a list that collects them all."""
    asked = []

    def refuse(request, caller):
        if request.broker_id == 1:
            asked.append(request)
            if len(asked) <= count:
                raise KafkaError(code)

    monkeypatch.setattr(commands, "require_permissions", refuse)
    return asked


@pytest.mark.parametrize("code", [ErrorCode.STALE_BROKER_EPOCH, ErrorCode.NOT_CONTROLLER])
def test_older_controller_is_not_asked_again(monkeypatch, code):
    async def scenario(scene):
        before = len(asked)
        await asyncio.sleep(lifelines.RENEWAL_S + 3)
        assert (len(asked), scene.ever_fenced) == (before, set())

    asked = answer_lifelines_with(monkeypatch, code, 100)
    run("1+3", scenario)
    assert {request.broker_epoch for request in asked} == {-1}


def test_denied_lifeline_is_opened_again(monkeypatch):
    answer_lifelines_with(monkeypatch, ErrorCode.CLUSTER_AUTHORIZATION_FAILED, 5)
    assert run("1+3", kill) == AT_ONCE


def test_lifeline_requires_cluster_action():
    async def scenario(scene):
        channel, error = await ask_as_broker(scene)
        channel.end_stream()
        await asyncio.sleep(1)
        return error, exits_seen_by(scene.controller)

    def configure(node):
        node.configure({"controller.quorum.voters": f"11@c1:{PORT + 5}"})
        if node.settings.is_controller:
            host = node.machine.name
            listeners = f"CONTROLLER://{host}:{PORT + 5},OPEN://{host}:{CONTROLLER_PORT}"
            node.configure({"listeners": listeners, "controller.listener.names": "CONTROLLER,OPEN"})

    settings = SECURED | {
        "super.users": "User:node",
        "listener.security.protocol.map": SECURED["listener.security.protocol.map"]
        + ",OPEN:PLAINTEXT",
    }
    assert run("1+3", scenario, settings, configure) == (
        ErrorCode.CLUSTER_AUTHORIZATION_FAILED,
        {},
    )


def test_serving_broker_never_reports_an_exit():
    """The broker gives up its lifeline, or receives a FIN that only it can see."""

    async def scenario(scene):
        for _ in range(6):
            for end in (Channel.close, lambda each: each._transport._receive(None)):
                (channel,) = channels_of(scene.broker)
                scene.broker.broker._server.lifelines._is_suspended = True  # None follows yet.
                end(channel)
                await asyncio.sleep(0.2)
                assert (channels_of(scene.broker), exits_seen_by(scene.controller)) == ([], {})
                scene.broker.broker._server.lifelines.resume()
                await asyncio.sleep(1.5)

    run("1+3", scenario)


def test_only_the_newest_lifeline_counts_and_withdraws_the_report():
    async def scenario(scene):
        exits = exits_seen_by(scene.controller)
        (old, _), (new, _) = await ask_as_broker(scene), await ask_as_broker(scene)
        await renew(scene, old)
        old.end_stream()
        await asyncio.sleep(0.1)
        assert exits == {}
        new.end_stream()
        await asyncio.sleep(0.1)
        assert list(exits) == [scene.broker_id]
        with closing((await ask_as_broker(scene, source="10.9.9.9:1"))[0]):
            assert exits == {}
        assert scene.ever_fenced == set()  # The report alone fences nobody.

    run("1+3", scenario)


def test_broker_with_a_stalled_disk_reports_until_it_serves_again():
    async def scenario(scene):
        exits, server = exits_seen_by(scene.controller), scene.broker.broker._server
        server.lifelines.suspend()
        await asyncio.sleep(3)
        assert list(exits) == [scene.broker_id]
        server.lifelines.resume()
        await asyncio.sleep(1.5)
        assert exits == {}
        server.lifelines.close()
        server.lifelines.resume()
        await asyncio.sleep(3)
        assert list(exits) == [scene.broker_id]

    run("1+3", scenario)


@pytest.mark.parametrize(
    ("one", "other"),
    [(("::ffff:10.0.0.1", 7), ("10.0.0.1", 7)), (("fe80::1%eth0", 7), ("fe80::1%2", 7))],
)
def test_both_ends_describe_an_address_alike(one, other):
    assert comparable_address(one) == comparable_address(other) != comparable_address((one[0], 8))

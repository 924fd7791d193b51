"""Tests the address families and the registered host name of listeners on all interfaces."""

import asyncio
import errno
import socket
from concurrent.futures import Future
from contextlib import closing

import pytest
from harness.brokers.broker import free_port
from harness.hosts.ipv6 import needs_ipv6
from harness.quorum.controller_node import Node
from harness.quorum.listening_controller import services_of
from unit.node.test_dynamic_listeners import running

from minikafka.runtime.host_name import own_host_name
from minikafka.server.controller_runtime.server import ControllerServer

FULL = "kafka-0.kafka.default.svc.cluster.local"
PROTOCOLS = "PLAINTEXT:PLAINTEXT,NEW:PLAINTEXT,CONTROLLER:PLAINTEXT"


async def listener_at(broker, ip, port):
    """Return the name of the listener that serves an address, and check how it sees the peer."""
    reader, writer = await asyncio.open_connection(ip, port)
    with closing(writer):
        writer.write(b"\0\0\0\1x")
        await reader.readexactly(5)
        *_, newest = broker.listeners.connections
        assert newest.peer[0] == newest.local[0] == ip
        return newest.listener


@needs_ipv6
@pytest.mark.parametrize("host", ["", "0.0.0.0", "[::]"])
async def test_wildcard_accepts_both_families_and_keeps_their_forms(make_node, host):
    async with running(await make_node(), listeners=f"PLAINTEXT://{host}:0") as broker:
        (port,) = broker.registered_ports().values()
        for ip in ("127.0.0.1", "::1"):
            assert await listener_at(broker, ip, port) == "PLAINTEXT"


@needs_ipv6
@pytest.mark.parametrize("initial_count", [1, 2])
@pytest.mark.parametrize(
    "hosts", [("0.0.0.0", "[::]"), ("0.0.0.0", "[::1]"), ("127.0.0.1", "[::]")]
)
async def test_listeners_of_different_families_share_a_port(make_node, hosts, initial_count):
    node, port = await make_node(), free_port()
    both = [f"PLAINTEXT://{hosts[0]}:{port}", f"NEW://{hosts[1]}:{port}"]
    initial = ",".join(both[:initial_count])
    async with running(node, listeners=initial, listener_security_protocol_map=PROTOCOLS) as broker:
        await broker.change(*both)
        assert await listener_at(broker, "127.0.0.1", port) == "PLAINTEXT"
        assert await listener_at(broker, "::1", port) == "NEW"


@needs_ipv6
async def test_wildcard_leaves_the_other_family_to_the_program_that_has_it(make_node, caplog):
    node, port = await make_node(), free_port()
    with socket.create_server(("::", port), family=socket.AF_INET6):
        async with running(node, listeners=f"PLAINTEXT://0.0.0.0:{port}") as broker:
            assert await listener_at(broker, "127.0.0.1", port) == "PLAINTEXT"
    assert "only one address family" in caplog.text


@pytest.mark.parametrize("host", ["0.0.0.0", "[::]"])
async def test_wildcard_works_on_a_machine_without_ipv6(make_node, monkeypatch, host):
    bind = socket.socket.bind

    def bind_only_ipv4(self, address):
        if self.family == socket.AF_INET6:
            raise OSError(errno.EADDRNOTAVAIL, "Cannot assign requested address")
        bind(self, address)

    monkeypatch.setattr(socket.socket, "bind", bind_only_ipv4)
    async with running(await make_node(), listeners=f"PLAINTEXT://{host}:0") as broker:
        (port,) = broker.registered_ports().values()
        assert await listener_at(broker, "127.0.0.1", port) == "PLAINTEXT"


@pytest.fixture
def canonical_name(monkeypatch):
    """A future for the answer to the lookup of this machine's name. None makes the lookup fail."""
    answer, look_up = Future(), socket.getaddrinfo

    def getaddrinfo(host, *others, **named):
        if host != "kafka-0":
            return look_up(host, *others, **named)
        if answer.result(60) is None:
            raise socket.gaierror(socket.EAI_NONAME, "unknown")
        return [(socket.AF_INET, socket.SOCK_STREAM, 0, answer.result(), ("127.0.0.1", 0))]

    monkeypatch.setattr(socket, "gethostname", lambda: "kafka-0")
    monkeypatch.setattr(socket, "getaddrinfo", getaddrinfo)
    own_host_name.cache_clear()
    yield answer
    own_host_name.cache_clear()


async def published(node, condition):
    holds = asyncio.Event()
    node.quorum.on_publish(lambda image, delta: condition(image) and holds.set())
    await asyncio.wait_for(holds.wait(), 30)


@pytest.mark.parametrize(
    ("canonical", "expected"),
    [(FULL, FULL), ("localhost.localdomain", "kafka-0"), (None, "kafka-0")],
)
async def test_full_host_name_is_registered_although_the_start_does_not_wait_for_it(
    make_node, canonical_name, canonical, expected
):
    node = await make_node()
    async with running(node, listeners="PLAINTEXT://:0") as broker:
        assert node.quorum.image.brokers[2].endpoints[0].host == "kafka-0"
        canonical_name.set_result(canonical)
        await broker.dynamic.follow_host_name(own_host_name())
        await broker.dynamic.settled()
        assert node.quorum.image.brokers[2].endpoints[0].host == expected


async def test_listener_that_is_added_later_gets_the_full_host_name(make_node, canonical_name):
    node = await make_node()
    async with running(node) as broker:
        await broker.change("PLAINTEXT://127.0.0.1:0", "NEW://:0")
        canonical_name.set_result(FULL)
        await published(node, lambda image: image.brokers[2].endpoint("NEW").host == FULL)


async def test_controller_never_publishes_its_provisional_host_name(tmp_path, canonical_name):
    settings = {"controller_quorum_bootstrap_servers": "localhost:0"}
    settings["listeners"] = "PLAINTEXT://localhost:9092,CONTROLLER://{}:0"
    former = Node(tmp_path, **{key: text.format(FULL) for key, text in settings.items()})
    await (await former.start()).stop()
    node = Node(tmp_path, **{key: text.format("") for key, text in settings.items()})
    parts = {name: getattr(node, name) for name in ("settings", "security", "storage", "disk")}
    server = ControllerServer(node.controller, node.quorum, scope=node.scope, **parts)
    try:
        await server.start(services_of(node), server.controller, node.random)
        assert [voter.endpoints[0][1] for voter in node.quorum.node.voters] == [FULL]
        canonical_name.set_result(FULL)
        await published(node, lambda image: image.controllers)
        assert node.quorum.image.controllers[1].endpoints[0].host == FULL
    finally:
        server.listeners.close()
        await node.stop()

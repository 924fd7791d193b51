"""Tests adding, moving and removing listeners while the broker runs."""

from __future__ import annotations

import asyncio
import socket
from typing import TYPE_CHECKING, Any

import pytest
from harness.brokers.broker import free_port
from harness.waiting import TIMEOUT_S
from unit.node.test_lifecycle import make_lifecycle

from minikafka.server.network.listeners import Listeners
from minikafka.server.node.dynamic_listeners import DynamicListeners
from minikafka.server.security.node import NodeSecurity
from minikafka.server.settings.broker import BrokerSettings

if TYPE_CHECKING:
    from collections.abc import AsyncIterator

    from minikafka.server.network.exchange import Exchange

from contextlib import asynccontextmanager

OWN = "PLAINTEXT://127.0.0.1:0"


def echo(exchange: Exchange, frame: memoryview) -> None:
    exchange.answer((bytes(frame),))


def with_listeners(settings: BrokerSettings, *listeners: str) -> BrokerSettings:
    controller = next(each for each in settings.listeners if each.name == "CONTROLLER")
    protocols = ",".join(f"{name}:PLAINTEXT" for name in ("PLAINTEXT", "CONTROLLER", "NEW"))
    running = {
        "listeners": ",".join((*listeners, controller.address)),
        "listener.security.protocol.map": protocols,
    }
    return settings.with_dynamic({}, running)


class Running:
    """A registered broker whose listeners echo each request."""

    def __init__(self, node: Any, settings: BrokerSettings) -> None:
        self.node = node
        self.security = NodeSecurity(settings)
        self.listeners = Listeners(settings, self.security)
        self.settings = settings
        self.lifecycle = make_lifecycle(node, 2)
        self.dynamic = DynamicListeners(self.listeners, self.lifecycle, node.scope)

    async def change(self, *listeners: str) -> dict[str, int]:
        """Apply new listeners, and return the registered port of each listener by name."""
        self.dynamic.reconfigure(with_listeners(self.settings, *listeners))
        await self.dynamic.settled()
        return self.registered_ports()

    def registered_ports(self) -> dict[str, int]:
        return {each.name: each.port for each in self.node.quorum.image.brokers[2].endpoints}


@asynccontextmanager
async def running(node: Any, **values: str) -> AsyncIterator[Running]:
    given = {key.replace("_", "."): value for key, value in values.items()}
    settings = BrokerSettings.parse({"listeners": OWN, **given})
    found = Running(node, settings)
    listeners = found.listeners
    try:
        await listeners.bind_ports(settings.broker_listeners())
        await found.lifecycle.register(listeners.advertised())
        await found.lifecycle.unfence()
        await listeners.accept(echo)
        yield found
    finally:
        await listeners.drain(0)


async def is_served(port: int) -> bool:
    """Return whether a listener on `port` accepts a connection and responds."""
    try:
        reader, writer = await asyncio.open_connection("127.0.0.1", port)
    except ConnectionRefusedError:
        return False
    try:
        writer.write(b"\0\0\0\1x")
        return await reader.readexactly(5) == b"\0\0\0\1x"
    finally:
        writer.close()


async def test_listener_can_be_added_and_removed(make_node: Any) -> None:
    async with running(await make_node()) as broker:
        epoch = broker.lifecycle.broker_epoch
        (own,) = broker.registered_ports().values()
        ports = await broker.change(OWN, "NEW://127.0.0.1:0")
        assert ports["PLAINTEXT"] == own, "an unchanged listener keeps its ephemeral port"
        assert await is_served(ports["NEW"])
        reader, writer = await asyncio.open_connection("127.0.0.1", ports["NEW"])
        writer.write(b"\0\0\0\1x")
        await reader.readexactly(5)
        assert await broker.change(OWN) == {"PLAINTEXT": own}
        assert await reader.read() == b"", "a removed listener closes its connections"
        writer.close()
        assert not await is_served(ports["NEW"])
        assert await is_served(own)
        assert broker.lifecycle.broker_epoch == epoch
        assert not broker.node.quorum.image.brokers[2].fenced


async def test_listener_that_was_removed_and_added_again_is_reopened(make_node: Any) -> None:
    """Without reopening, the listener's security configuration would no longer get updates."""
    async with running(await make_node()) as broker:
        new = f"NEW://127.0.0.1:{free_port()}"
        port = (await broker.change(OWN, new))["NEW"]
        reader, writer = await asyncio.open_connection("127.0.0.1", port)
        writer.write(b"\0\0\0\1x")
        await reader.readexactly(5)
        for step in ((OWN,), (OWN, new)):
            broker.security.reconfigure(with_listeners(broker.settings, *step))
        await broker.change(OWN, new)
        assert await asyncio.wait_for(reader.read(), TIMEOUT_S) == b""
        writer.close()
        assert await is_served(port)


async def test_listener_can_move_to_another_port(make_node: Any) -> None:
    async with running(await make_node()) as broker:
        (own,) = broker.registered_ports().values()
        reader, writer = await asyncio.open_connection("127.0.0.1", own)
        free = free_port()
        assert await broker.change(f"PLAINTEXT://127.0.0.1:{free}") == {"PLAINTEXT": free}
        assert await is_served(free)
        assert not await is_served(own)
        writer.write(b"\0\0\0\1x")
        assert await reader.readexactly(5), "existing connections stay open"
        writer.close()
        await broker.change(f"PLAINTEXT://:{free}")
        assert await is_served(free)


async def test_port_in_use_leaves_the_listeners_unchanged(make_node: Any) -> None:
    async with running(await make_node()) as broker:
        before = broker.registered_ports()
        with socket.create_server(("127.0.0.1", 0)) as other:
            taken = other.getsockname()[1]
            for listeners in ((OWN, f"NEW://127.0.0.1:{taken}"), (f"PLAINTEXT://:{taken}",)):
                assert await broker.change(*listeners) == before
                assert await is_served(before["PLAINTEXT"])


@pytest.mark.parametrize(("advertised", "follows"), [("gate:7", False), ("gate:0", True)])
async def test_advertised_port_follows_the_listener_if_they_were_equal(
    make_node: Any, advertised: str, follows: bool
) -> None:
    async with running(
        await make_node(), advertised_listeners=f"PLAINTEXT://{advertised}"
    ) as broker:
        free = free_port()
        ports = await broker.change(f"PLAINTEXT://127.0.0.1:{free}", "NEW://127.0.0.1:0")
        assert ports["PLAINTEXT"] == (free if follows else 7)
        assert broker.node.quorum.image.brokers[2].endpoints[0].host == "gate"
        assert await is_served(ports["NEW"])

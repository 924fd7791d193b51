"""Tests how the controller detects dead brokers from the behavior of their listeners."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import suppress

import pytest
from harness.quorum.watched import Watched

from minikafka.runtime.tasks import Scope
from minikafka.sim.loop import simulation


class Listener:
    """A fake broker listener that can accept, close and refuse connections."""

    def __init__(self) -> None:
        self.port = 0
        self.contacts: asyncio.Queue[asyncio.StreamWriter] = asyncio.Queue()
        self.left: asyncio.Queue[None] = asyncio.Queue()
        self._server: asyncio.Server | None = None
        self._accepted: list[asyncio.StreamWriter] = []

    async def up(self) -> None:
        self._server = await asyncio.start_server(self._accept, "127.0.0.1", self.port)
        self.port = self._server.sockets[0].getsockname()[1]

    async def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._accepted.append(writer)
        self.contacts.put_nowait(writer)
        with suppress(ConnectionResetError):
            await reader.read()
        self.left.put_nowait(None)

    def refuse(self) -> None:
        assert self._server is not None
        self._server.close()

    async def close(self) -> None:
        self.refuse()
        for writer in self._accepted:
            writer.close()
            await writer.wait_closed()


@pytest.fixture
async def scope() -> AsyncIterator[Scope]:
    failures: list[BaseException] = []
    scope = Scope("watching", lambda _, error: failures.append(error))
    yield scope
    await scope.close()
    assert not failures


@pytest.fixture
async def listener() -> AsyncIterator[Listener]:
    listener = Listener()
    await listener.up()
    yield listener
    await listener.close()


@pytest.mark.parametrize("host", ["127.0.0.1", "localhost"])
async def test_broker_that_refuses_connections_is_dead(
    scope: Scope, listener: Listener, host: str
) -> None:
    watched = Watched(scope, host)
    watched.register(7, listener.port)
    contact = await listener.contacts.get()
    listener.refuse()
    contact.close()
    async with asyncio.timeout(30):
        assert await watched.news.get() == (1, 7)
    assert watched.liveness.unreachable.dead == {1: 7}


async def test_closed_idle_connection_is_reopened(scope: Scope, listener: Listener) -> None:
    watched = Watched(scope)
    watched.register(7, listener.port)
    async with asyncio.timeout(30):
        for _ in range(3):
            (await listener.contacts.get()).close()
        await listener.contacts.get()
    assert watched.liveness.unreachable.dead == {}


async def test_one_refusal_is_not_enough(scope: Scope, listener: Listener) -> None:
    watched = Watched(scope)
    watched.register(7, listener.port)
    contact = await listener.contacts.get()
    listener.refuse()
    contact.close()
    await listener.up()
    async with asyncio.timeout(30):
        await listener.contacts.get()
    assert watched.news.empty()


def test_broker_that_was_never_reached_is_not_declared_dead() -> None:
    """The endpoint may be reachable only by brokers and clients."""

    async def watch() -> None:
        scope = Scope("watching", lambda _, error: None)
        watched = Watched(scope, "broker")
        watched.register(7, 9092)
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(60):
                await watched.news.get()
        await scope.close()

    with simulation(1) as loop:
        loop.machine("broker")  # The machine is up, but nothing listens on it.
        loop.run_until_complete(loop.machine("controller").start(watch))


async def test_new_incarnation_is_no_longer_considered_dead(
    scope: Scope, listener: Listener
) -> None:
    watched = Watched(scope)
    watched.register(7, listener.port)
    contact = await listener.contacts.get()
    listener.refuse()
    contact.close()
    async with asyncio.timeout(30):
        await watched.news.get()
    watched.publish()  # A change to the same incarnation does not reset its state.
    assert watched.liveness.unreachable.dead == {1: 7}
    await listener.up()
    watched.register(9, listener.port)
    assert watched.liveness.unreachable.dead == {}
    async with asyncio.timeout(30):
        await listener.contacts.get()


async def test_brokers_in_the_initial_image_are_monitored(scope: Scope, listener: Listener) -> None:
    """A node that starts from a snapshot gets no delta for the brokers in that snapshot."""
    watched = Watched(scope)
    watched.show(7, listener.port)
    watched.liveness.begin(watched.image)
    async with asyncio.timeout(30):
        await listener.contacts.get()


async def test_unregistered_broker_is_no_longer_monitored(scope: Scope, listener: Listener) -> None:
    watched = Watched(scope)
    watched.register(7, listener.port)
    await listener.contacts.get()
    del watched.image.brokers[1]
    watched.publish()
    async with asyncio.timeout(30):
        await listener.left.get()

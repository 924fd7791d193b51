"""Helpers that run a network server on a real event loop, and clients that send raw frames."""

import asyncio
import contextlib
import os
import socket
import struct
from collections.abc import AsyncIterator, Callable, Coroutine
from pathlib import Path

import pytest
import uvloop
from harness.descriptors import open_descriptors

from minikafka.server.network.exchange import Exchange
from minikafka.server.network.limits import NetworkLimits
from minikafka.server.network.server import Server

LOOPS = {"uvloop": uvloop.new_event_loop, "asyncio": asyncio.new_event_loop}

on_both_loops = pytest.mark.parametrize("loop_name", list(LOOPS))

needs_proc = pytest.mark.skipif(not Path("/proc/self").exists(), reason="needs Linux's /proc")

PRODUCE = b"\0\0"
OTHER = b"\0\1"


def run(loop_name: str, main: Coroutine[object, object, None]) -> None:
    """Run `main` on the named event loop, with a timeout of 60 seconds."""

    async def bounded() -> None:
        async with asyncio.timeout(60):
            await main

    with asyncio.Runner(loop_factory=LOOPS[loop_name]) as runner:
        runner.run(bounded())


def framed(body: bytes) -> bytes:
    """Add the size prefix to a request or response body."""
    return struct.pack(">i", len(body)) + body


@contextlib.asynccontextmanager
async def serving(
    serve: Callable[[Exchange, memoryview], None], **limits: object
) -> AsyncIterator[tuple[Server, int]]:
    """Run a server on a free port of 127.0.0.1, and check on exit that it released everything."""
    server = Server(NetworkLimits(**limits), serve)  # type: ignore[arg-type]
    port = await server.listen("PLAINTEXT", "127.0.0.1", 0)
    try:
        yield server, port
    finally:
        await server.drain(0)
        assert not server.connections
        assert not server.quotas.by_ip
        assert not server.quotas.total
        assert server.memory.held_bytes == 0
        assert not server.memory.is_short


class Client:
    """A client that uses a raw socket on the running event loop."""

    def __init__(self, sock: socket.socket) -> None:
        self.sock = sock
        self.loop = asyncio.get_running_loop()

    async def send(self, data: bytes) -> None:
        """Send `data` without adding a size prefix."""
        await self.loop.sock_sendall(self.sock, data)

    async def receive(self, size: int) -> bytes:
        """Receive exactly `size` bytes."""
        data = bytearray()
        while len(data) < size:
            piece = await self.loop.sock_recv(self.sock, min(size - len(data), 1 << 20))
            assert piece, f"the connection ended after {len(data)} of {size} bytes"
            data += piece
        return bytes(data)

    async def answer(self) -> bytes:
        """Receive the next response and return its body."""
        (size,) = struct.unpack(">i", await self.receive(4))
        return await self.receive(size)

    async def ask(self, body: bytes) -> bytes:
        """Send one request and return the body of its response."""
        await self.send(framed(body))
        return await self.answer()

    async def is_silent(self) -> bool:
        """Let the event loop run briefly, and return True if the server sent nothing."""
        await turns()
        try:
            return not self.sock.recv(1, socket.MSG_PEEK)
        except BlockingIOError:
            return True

    async def read_to_the_end(self) -> bytes:
        """Return all data received until the server closes or resets the connection."""
        data = bytearray()
        with contextlib.suppress(ConnectionResetError):
            while piece := await self.loop.sock_recv(self.sock, 1 << 20):
                data += piece
        return bytes(data)

    def reset(self) -> None:
        """Close with RST instead of FIN."""
        self.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        self.sock.close()


@contextlib.asynccontextmanager
async def client(port: int, host: str = "127.0.0.1", buffers: int = 0) -> AsyncIterator[Client]:
    """Connect a client. `buffers` sets its receive buffer size, to model a slow reader."""
    sock = socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET)
    sock.setblocking(False)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    if buffers:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, buffers)
    try:
        await asyncio.get_running_loop().sock_connect(sock, (host, port))
        yield Client(sock)
    finally:
        sock.close()


async def turns(count: int = 20) -> None:
    """Let the event loop run briefly, so that an unwanted event has a chance to happen."""
    for _ in range(count):
        await asyncio.sleep(0.001)


def rss_bytes() -> int:
    """Return the resident memory of this process in bytes."""
    return int(Path("/proc/self/statm").read_text().split()[1]) * os.sysconf("SC_PAGE_SIZE")


def descriptors() -> int:
    """Return the number of open file descriptors of this process."""
    return len(open_descriptors())

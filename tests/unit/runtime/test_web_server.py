"""Tests the connection limits of the server that runs aiohttp applications."""

import asyncio
import socket
import ssl
from contextlib import AsyncExitStack

import pytest
from aiohttp import web
from harness.security.certificates import Identity, client_context

from minikafka.runtime.http.web_server import WebServer

GET = b"GET / HTTP/1.1\r\nHost: here\r\n\r\n"
WAIT = b"GET /wait HTTP/1.1\r\nHost: here\r\n\r\n"
UNFINISHED = {
    "nothing": b"",
    "half of the headers": GET[:-4],
    "half of the body": b"POST / HTTP/1.1\r\nHost: here\r\nContent-Length: 9\r\n\r\nhalf",
    "no second request": GET,
}


class Site:
    def __init__(self, stack: AsyncExitStack) -> None:
        self.stack = stack
        self.entered, self.released = asyncio.Semaphore(0), asyncio.Event()

    async def start(self, tls=None, **limits) -> None:
        application = web.Application()
        application.router.add_route("*", "/{path:.*}", self._handle)
        server = WebServer(application, handler_cancellation=True, **limits)
        listener = socket.create_server(("127.0.0.1", 0))
        self.port = listener.getsockname()[1]
        await server.start(listener, tls)
        self.stack.push_async_callback(server.close)

    async def _handle(self, request):
        await request.read()
        if request.path == "/wait":
            self.entered.release()
            await self.released.wait()
        if request.path == "/large":
            request.transport.write(bytes(16 << 20))
            request.transport.close()
        return web.Response(text="done")

    async def send(self, data: bytes, tls=None) -> asyncio.StreamReader:
        reader, writer = await asyncio.open_connection("127.0.0.1", self.port, ssl=tls)
        self.stack.callback(writer.close)
        writer.write(data)
        return reader


async def until_closed(reader: asyncio.StreamReader) -> bytes:
    try:
        return await reader.read()
    except ConnectionResetError:
        return b""


@pytest.fixture
async def site():
    async with AsyncExitStack() as stack:
        yield Site(stack)


@pytest.mark.parametrize("sent", UNFINISHED.values(), ids=UNFINISHED)
async def test_a_new_connection_replaces_the_oldest_idle_one_but_never_a_busy_one(site, sent):
    await site.start(connections_max=2, idle_timeout_s=3600)
    busy = await site.send(WAIT)
    await site.entered.acquire()
    idle = await site.send(sent)
    if sent == GET:
        await idle.readuntil(b"done")
    await (await site.send(GET)).readuntil(b"done")
    await until_closed(idle)
    site.released.set()
    await busy.readuntil(b"done")


async def test_a_new_connection_is_closed_if_all_others_are_busy(site):
    await site.start(connections_max=1)
    busy = await site.send(WAIT)
    await site.entered.acquire()
    assert await until_closed(await site.send(GET)) == b""
    site.released.set()
    await busy.readuntil(b"done")


@pytest.mark.parametrize("sent", UNFINISHED.values(), ids=UNFINISHED)
async def test_an_idle_connection_is_closed_after_the_timeout(site, sent):
    await site.start(idle_timeout_s=0.05)
    await until_closed(await site.send(sent))


async def test_an_unfinished_tls_handshake_counts_as_idle(site, tmp_path):
    root = Identity("CN=root")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(Identity("CN=site", root).write_pem(tmp_path / "site.pem"))
    await site.start(context, connections_max=1, idle_timeout_s=3600)
    idle = await site.send(b"")
    await (await site.send(GET, client_context(root))).readuntil(b"done")
    await until_closed(idle)


async def test_closing_a_connection_with_buffered_data_logs_no_error(caplog):
    async with AsyncExitStack() as stack:
        site = Site(stack)
        await site.start()
        assert len(await until_closed(await site.send(GET.replace(b"/ ", b"/large ")))) == 16 << 20
    assert "connection failed" not in caplog.text

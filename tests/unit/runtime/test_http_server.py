"""Tests the HTTP server for probes and metrics with invalid, slow and numerous clients."""

import socket
from contextlib import ExitStack, closing
from http import HTTPStatus

import pytest

from minikafka.runtime.http.server import CONNECTIONS_MAX, HttpServer, Response

LARGE = bytearray(32 << 20)


@pytest.fixture
async def connect():
    async def serve(path, send):
        await send(Response(HTTPStatus.OK, [LARGE if path == "/large" else path.encode()]))

    with closing(HttpServer("127.0.0.1", 0, serve)) as server, ExitStack() as clients:
        address = "127.0.0.1", server.port
        yield lambda: clients.enter_context(socket.create_connection(address, timeout=60))


def ask(client, request):
    client.sendall(request)
    return b"".join(iter(lambda: client.recv(1 << 20), b""))


@pytest.mark.parametrize(
    ("request_bytes", "status", "end"),
    [
        (b"GET /a?verbose HTTP/1.1\r\nHost: x\r\n\r\n", 200, b"\r\n\r\n/a"),
        (b"GET /a HTTP/1.0\n\n", 200, b"\r\n\r\n/a"),
        (b"HEAD /a HTTP/1.1\r\n\r\n", 200, b"\r\n\r\n"),
        (b"POST /a HTTP/1.1\r\n\r\n", 405, b"HEAD are allowed\n"),
        (b"\x16\x03\xff\n\n", 400, b"HTTP/1.1 requests\n"),
        (b"GET /".ljust(16 << 10, b"a"), 431, b"too long\n"),
    ],
    ids=["query", "bare lines", "head", "post", "no http", "huge"],
)
async def test_each_request_gets_its_status(connect, request_bytes, status, end):
    response = ask(connect(), request_bytes)
    assert response.startswith(b"HTTP/1.1 %d " % status)
    assert response.endswith(end)


async def test_idle_connections_are_evicted_for_a_probe(connect):
    silent = [connect() for _ in range(3 * CONNECTIONS_MAX)]
    assert ask(connect(), b"GET /probe HTTP/1.1\r\n\r\n").endswith(b"/probe")
    assert silent[0].recv(1) == b""


async def test_slow_reader_does_not_block_other_clients(connect):
    slow = connect()
    slow.sendall(b"GET /large HTTP/1.1\r\n\r\n")
    assert ask(connect(), b"GET /probe HTTP/1.1\r\n\r\n").endswith(b"/probe")
    assert ask(slow, b"").partition(b"\r\n\r\n")[2] == LARGE

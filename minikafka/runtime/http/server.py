"""A small HTTP server for health probes and metrics scrapes.

The server has its own thread and event loop. It can therefore respond while the node is recovering
logs, and sending large responses does not block the node. It supports GET and HEAD, with one
request per connection. The constants below limit the descriptors, memory and time that clients can
use, and idle connections never lock out a probe.
"""

import asyncio
import logging
import socket
import threading
from collections.abc import Awaitable, Callable, Coroutine
from contextlib import suppress
from http import HTTPStatus
from typing import Any, Final, NamedTuple

from minikafka.runtime.event_loop import SelectorLoop
from minikafka.runtime.http.connection_table import ConnectionTable
from minikafka.runtime.ports import listening_socket
from minikafka.runtime.tasks import Scope

_LOG = logging.getLogger("minikafka.http")

CONNECTIONS_MAX: Final = 12
_HEAD_MAX_BYTES: Final = 16 << 10
_HEAD_TIMEOUT_S: Final = 5.0
_RESPONSE_TIMEOUT_S: Final = 30.0
_ACCEPT_PAUSE_S: Final = 0.001
"""The time for which the server pauses after it accepts a connection.

Without the pause, a flood of connections could keep the node's main thread from acquiring the GIL.
"""
_ACCEPT_RETRY_S: Final = 0.1


class Response(NamedTuple):
    """An HTTP response.

    The server removes each chunk from `body` as it sends it, because freeing a large body in one
    step would stall the node.
    """

    status: HTTPStatus
    body: list[bytes | bytearray]
    content_type: str = "text/plain; charset=utf-8"


Send = Callable[[Response], Awaitable[None]]
Serve = Callable[[str, Send], Awaitable[None]]
"""A request handler, which receives the path without its query string and sends one response.

The handler runs in the HTTP server's thread.
"""


def text_response(status: HTTPStatus, line: str) -> Response:
    return Response(status, [f"{line}\n".encode()])


class HttpServer:
    """An HTTP server that listens on a port and serves requests in its own thread until `close`."""

    def __init__(self, host: str, port: int, serve: Serve) -> None:
        """Start listening. An empty `host` means all interfaces.

        Call this from the node's event loop. Raises `OSError` if the port cannot be bound.
        """
        self._serve = serve
        self._node_loop = asyncio.get_running_loop()
        self._listener = _listen(host, port)
        self.port: int = self._listener.getsockname()[1]
        self._loop = SelectorLoop()
        self._closing = asyncio.Event()
        self._table = ConnectionTable[asyncio.Task[None]](CONNECTIONS_MAX)
        self._connections = Scope("http", log_failure)
        self._thread = threading.Thread(target=self._run, name="http server", daemon=True)
        self._thread.start()

    async def in_node_loop[T](self, work: Coroutine[Any, Any, T]) -> T:
        """Run the coroutine `work` on the Kafka node's main event loop and return its result.

        HTTP request handlers need this because they run in another thread. Cancelling the caller
        also cancels `work`.
        """
        return await asyncio.wrap_future(asyncio.run_coroutine_threadsafe(work, self._node_loop))

    def close(self) -> None:
        """Close the listening socket and all connections. Repeated calls are harmless."""
        if self._thread.is_alive():
            self._loop.call_soon_threadsafe(self._closing.set)
            self._thread.join()

    def _run(self) -> None:
        with self._listener, asyncio.Runner(loop_factory=lambda: self._loop) as runner:
            runner.run(self._until_closed())

    async def _until_closed(self) -> None:
        acceptor = Scope("http", log_failure)
        acceptor.spawn(accept_connections(self._listener, self._admit), "accept")
        await self._closing.wait()
        await acceptor.close()
        await self._connections.close()

    def _admit(self, connection: socket.socket) -> None:
        """Start serving a new connection. If that exceeds the connection limit, close the
        connection that has been idle for the longest time.
        """

        def release(task: asyncio.Task[None]) -> None:
            self._table.remove(task)
            connection.close()

        task = self._connections.spawn(self._exchange(connection), "request")
        task.add_done_callback(release)
        if (surplus := self._table.admit(task)) is not None:
            surplus.cancel()

    async def _exchange(self, connection: socket.socket) -> None:
        with suppress(ConnectionError, TimeoutError):  # The client disconnected or is too slow.
            async with asyncio.timeout(_HEAD_TIMEOUT_S):
                head = await self._read_head(connection)
            task = asyncio.current_task()
            assert task is not None, "a connection must be served by a task"
            self._table.mark_busy(task)
            async with asyncio.timeout(_RESPONSE_TIMEOUT_S):
                await self._respond(connection, head)

    async def _read_head(self, connection: socket.socket) -> bytes | None:
        """Read an HTTP request line and its headers. Return None if they exceed the size limit."""
        head = b""
        while b"\n\r\n" not in head and b"\n\n" not in head:
            if len(head) >= _HEAD_MAX_BYTES:
                return None
            piece = await self._loop.sock_recv(connection, _HEAD_MAX_BYTES - len(head))
            if not piece:
                raise ConnectionAbortedError
            head += piece
        return head

    async def _respond(self, connection: socket.socket, head: bytes | None) -> None:
        words = (head or b"").partition(b"\n")[0].decode("latin-1").split()

        async def send(response: Response) -> None:
            await self._loop.sock_sendall(connection, _head_of(response))
            while response.body and words[:1] != ["HEAD"]:
                await self._loop.sock_sendall(connection, response.body.pop(0))

        if head is None:
            await send(
                text_response(
                    HTTPStatus.REQUEST_HEADER_FIELDS_TOO_LARGE, "request headers too long"
                )
            )
        elif len(words) != 3 or not words[2].startswith("HTTP/1."):
            await send(
                text_response(HTTPStatus.BAD_REQUEST, "this port only accepts HTTP/1.1 requests")
            )
        elif words[0] not in ("GET", "HEAD"):
            await send(
                text_response(HTTPStatus.METHOD_NOT_ALLOWED, "only GET and HEAD are allowed")
            )
        else:
            await self._serve(words[1].partition("?")[0], send)


async def accept_connections(
    listener: socket.socket, admit: Callable[[socket.socket], None]
) -> None:
    """Pass each new connection of a non-blocking `listener` to `admit`, until cancelled."""
    loop = asyncio.get_running_loop()
    while True:
        try:
            connection, _ = await loop.sock_accept(listener)
        except OSError as error:  # Descriptors ran out, or the client disconnected.
            _LOG.debug("failed to accept an HTTP connection: %s", error)
            await asyncio.sleep(_ACCEPT_RETRY_S)
            continue
        admit(connection)
        await asyncio.sleep(_ACCEPT_PAUSE_S)


def _listen(host: str, port: int) -> socket.socket:
    listener = listening_socket(host, port)
    listener.setblocking(False)
    return listener


def _head_of(response: Response) -> bytes:
    return (
        f"HTTP/1.1 {response.status.value} {response.status.phrase}\r\n"
        f"Content-Type: {response.content_type}\r\n"
        f"Content-Length: {sum(map(len, response.body))}\r\n"
        "Allow: GET, HEAD\r\n"
        "X-Content-Type-Options: nosniff\r\n"
        "Connection: close\r\n\r\n"
    ).encode()


def log_failure(name: str, error: BaseException) -> None:
    """Log the failure of one of an HTTP server's tasks."""
    _LOG.error("%s failed", name, exc_info=error)

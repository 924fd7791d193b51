"""Serves an aiohttp application with limits on its connections. Requires aiohttp.

aiohttp's own server accepts any number of connections, so clients that never complete a request
could use up the file descriptors of the process.
"""

import asyncio
import socket
from contextlib import suppress
from ssl import SSLContext
from typing import Any, Final

from aiohttp import web
from aiohttp.typedefs import Handler

from minikafka.runtime.http.connection_table import (
    IDLE_TIMEOUT_S,
    ConnectionTable,
    default_connections_max,
)
from minikafka.runtime.http.server import accept_connections, log_failure
from minikafka.runtime.tasks import Scope

_BACKLOG: Final = 512


class WebServer:
    """Accepts connections for an aiohttp application until `close` is called.

    A connection is closed if it does not deliver a complete request, including the body, within
    `idle_timeout_s` of its start or of the previous response. When `connections_max` connections
    are open, a new connection replaces the one that has been idle for the longest time.
    """

    def __init__(
        self,
        application: web.Application,
        *,
        connections_max: int | None = None,
        idle_timeout_s: float = IDLE_TIMEOUT_S,
        **runner_options: Any,
    ) -> None:
        """Wrap `application`. The `runner_options` are passed to aiohttp's `AppRunner`."""
        application.middlewares.insert(0, _track_request)
        self._runner = web.AppRunner(application, **runner_options)
        self._table = ConnectionTable[_Connection](connections_max or default_connections_max())
        self._idle_timeout_s = idle_timeout_s
        self._acceptor = Scope("http", log_failure)
        self._connections = Scope("http", log_failure)
        self._listener: socket.socket | None = None
        self._tls: SSLContext | None = None

    async def start(self, listener: socket.socket, tls: SSLContext | None = None) -> None:
        """Start serving on a bound socket, which the server closes in `close`."""
        self._listener, self._tls = listener, tls
        listener.setblocking(False)
        listener.listen(_BACKLOG)
        await self._runner.setup()
        self._acceptor.spawn(accept_connections(listener, self._admit), "accept")

    async def close(self) -> None:
        """Stop accepting connections, let aiohttp finish its requests, and close all sockets."""
        await self._acceptor.close()
        if self._listener is not None:
            self._listener.close()
        await self._runner.cleanup()
        await self._connections.close()

    def _admit(self, client: socket.socket) -> None:
        assert self._runner.server is not None, "aiohttp's runner must be set up first"
        connection = _Connection(self._runner.server(), self._table, self._idle_timeout_s)
        surplus = self._table.admit(connection)
        if surplus is connection:
            client.close()
            return
        if surplus is not None:
            surplus.abort()
        connection.open(client, self._tls, self._connections)


class _Connection(asyncio.Protocol):
    """Forwards the events of one connection to aiohttp, and closes the connection if it stays idle
    for too long.
    """

    _task: asyncio.Task[None]
    _timer: asyncio.TimerHandle

    def __init__(
        self, http: asyncio.Protocol, table: ConnectionTable[_Connection], idle_timeout_s: float
    ) -> None:
        self._http = http
        self._table = table
        self._idle_timeout_s = idle_timeout_s
        self._loop = asyncio.get_running_loop()
        self._closed = asyncio.Event()

    def open(self, client: socket.socket, tls: SSLContext | None, scope: Scope) -> None:
        def release(_: object) -> None:
            self._timer.cancel()
            self._table.remove(self)
            client.close()

        self._timer = self._loop.call_later(self._idle_timeout_s, self.abort)
        self._task = scope.spawn(self._run(client, tls), "connection")
        self._task.add_done_callback(release)

    async def _run(self, client: socket.socket, tls: SSLContext | None) -> None:
        with suppress(OSError):  # The TLS handshake failed, or the client disconnected.
            transport, _ = await self._loop.connect_accepted_socket(lambda: self, client, ssl=tls)
            try:
                await self._closed.wait()
            finally:
                # asyncio's `abort` raises after a `close` that had to wait for buffered data.
                if not self._closed.is_set():
                    transport.abort()

    def abort(self) -> None:
        self._task.cancel()

    def mark_busy(self) -> None:
        self._timer.cancel()
        self._table.mark_busy(self)

    def mark_idle(self) -> None:
        if self._timer.cancelled() and not self._closed.is_set():
            self._timer = self._loop.call_later(self._idle_timeout_s, self.abort)
            self._table.mark_idle(self)

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._http.connection_made(transport)

    def data_received(self, data: bytes) -> None:
        self._http.data_received(data)

    def eof_received(self) -> bool | None:
        return self._http.eof_received()

    def pause_writing(self) -> None:
        self._http.pause_writing()

    def resume_writing(self) -> None:
        self._http.resume_writing()

    def connection_lost(self, exc: Exception | None) -> None:
        self._closed.set()
        self._http.connection_lost(exc)


@web.middleware
async def _track_request(request: web.Request, handler: Handler) -> web.StreamResponse:
    """Call the request's handler, and mark the connection as busy from when the request body has
    fully arrived until the handler returns.
    """
    connection = request.transport and request.transport.get_protocol()
    if not isinstance(connection, _Connection):  # The client has already disconnected.
        return await handler(request)
    is_handling = True

    def on_complete() -> None:
        if is_handling:  # A handler may respond before the body has arrived.
            connection.mark_busy()

    request.content.on_eof(on_complete)
    try:
        return await handler(request)
    finally:
        is_handling = False
        connection.mark_idle()

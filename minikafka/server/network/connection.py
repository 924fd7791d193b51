"""One client's connection (Kafka: KafkaChannel): its life, and the parts that do its work.

`RequestReceiver` cuts what comes in into frames and serves them, `ResponseQueue` keeps the answers
in order, `ResponseSender` sends them, `MuteState` says why nothing may be served or read now.
"""

import asyncio
import contextlib
import logging
import socket
from collections.abc import Callable
from sys import intern
from typing import Protocol

from minikafka.protocol.principal import ANONYMOUS
from minikafka.server.network.exchange import ResponseQueue
from minikafka.server.network.mute_state import (
    CLOSED,
    DRAINING,
    MUTED,
    OUT_OF_MEMORY,
    SENDING,
    WRITE_PAUSED,
    MuteState,
)
from minikafka.server.network.request_receiver import RequestReceiver, RequestServer
from minikafka.server.network.response_sender import ResponseSender
from minikafka.server.network.sasl_gate import PendingLogins, SaslGate
from minikafka.server.security.listener import PLAINTEXT, ListenerSecurity

logger = logging.getLogger("minikafka.network.connection")


class ConnectionServer(RequestServer, Protocol):
    """The server that has accepted a connection, as the connection sees it."""

    logins: PendingLogins

    def admit(self, connection: "Connection") -> str | None:
        """Take the connection in, or the reason for not doing so."""
        ...

    def forget(self, connection: "Connection") -> None:
        """The connection is gone."""
        ...


class Connection(asyncio.BufferedProtocol):
    """A connection accepted by `Server`; `ClientConnection` is what requests may use of it.

    With TLS its transport is a `TlsTransport`.
    `quiet_since` and `was_answered` belong to the server's look for idle connections.
    """

    __slots__ = (
        "_on_lost",
        "_server",
        "_transport",
        "buffer_updated",
        "get_buffer",
        "listener",
        "mute_state",
        "peer",
        "principal",
        "quiet_since",
        "receiver",
        "responses",
        "security",
        "sender",
        "was_answered",
    )

    _transport: asyncio.Transport
    # The loop calls the receiver without a detour: two calls less per request.
    get_buffer: Callable[[int], memoryview]  # type: ignore[assignment]  # loops name no arguments
    buffer_updated: Callable[[int], None]  # type: ignore[assignment]  # the same

    def __init__(
        self, server: ConnectionServer, listener: str, security: ListenerSecurity = PLAINTEXT
    ) -> None:
        self.listener = listener
        self.security = security
        self.peer: tuple[str, int] = ("?", 0)
        self.principal = ANONYMOUS
        self.quiet_since = 0.0
        self.was_answered = False
        self._server = server
        self._on_lost: tuple[Callable[[], None], ...] = ()
        self.mute_state = MuteState()
        self.sender = ResponseSender(self, self.mute_state, server.limits.send_path)
        self.responses = ResponseQueue(self, self.mute_state, self.sender)
        self.receiver = RequestReceiver(server, self.responses)
        self.get_buffer = self.receiver.get_buffer
        self.buffer_updated = self.receiver.buffer_updated

    # --- called by the loop

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """The client is there: take it in, or refuse it."""
        self._transport = transport  # type: ignore[assignment]  # a TCP transport is a Transport
        self.mute_state.transport = self._transport
        peer = transport.get_extra_info("peername")
        if peer:
            self.peer = (intern(peer[0]), peer[1])  # many clients have many connections
        if self.security.sasl is not None:
            self.receiver.gate = SaslGate(
                self, self.receiver, self.security.sasl, self._server, self._server.logins
            )
        refusal = self._server.admit(self)
        if refusal:
            self.abort(refusal, logging.WARNING)
            return
        self.sender.transport = self._transport
        limits = self._server.limits
        _set_socket_options(transport, limits.send_buffer_bytes, limits.receive_buffer_bytes)

    def connection_lost(self, exc: Exception | None) -> None:
        """Called once, whoever closed the connection."""
        self.mute_state.reasons |= CLOSED
        self.receiver.drop()
        self.receiver.gate = None
        self._server.logins.remove(self)
        self._server.forget(self)
        self.sender.close()
        self.responses.lose_all()
        on_lost, self._on_lost = self._on_lost, ()
        for callback in on_lost:
            callback()
        # The parts know their connection. Without them it is gone with its last request, and need
        # not wait for the garbage collector.
        del self.get_buffer, self.buffer_updated, self.receiver, self.responses, self.sender

    def eof_received(self) -> None:
        """The peer is through. As in Kafka, what it still waits for is not sent to it."""
        self.sender.flush()
        self._end()

    def pause_writing(self) -> None:
        """The peer does not keep up. Also called within a write."""
        self.mute_state.reasons |= WRITE_PAUSED

    def resume_writing(self) -> None:
        """The peer has taken what was written."""
        self.sender.active = True
        self.mute_state.reasons &= ~WRITE_PAUSED
        # Not at once: asyncio's own transport ends twice when a write fails, or the connection is
        # closed, within this call.
        self._server.loop.call_soon(self._go_on)

    def _go_on(self) -> None:
        if not self.closed:
            self.sender.pump()
            self.serve_waiting()

    # --- its state, and its end

    @property
    def transport(self) -> asyncio.BaseTransport:
        """What it reads from and writes to."""
        return self._transport

    @property
    def local(self) -> tuple[str, int]:
        """(host, port) by which the peer has reached us."""
        name = self._transport.get_extra_info("sockname")
        return (name[0], name[1]) if name else ("?", 0)

    @property
    def closed(self) -> bool:
        """Whether the connection is closed or about to be."""
        return self.mute_state.reasons & CLOSED != 0

    def when_lost(self, callback: Callable[[], None]) -> None:
        """Have `callback` called when the connection is gone, whoever has closed it."""
        self._on_lost += (callback,)

    def was_active(self) -> bool:
        """Whether the peer has sent or taken anything since the last call."""
        active = self.receiver.active or self.sender.active
        self.was_answered |= self.sender.active
        self.receiver.active = self.sender.active = False
        return active

    @property
    def busy(self) -> bool:
        """Whether silence is ours: a request in progress, or reading paused by us."""
        reasons = self.mute_state.reasons
        if reasons & (WRITE_PAUSED | SENDING):
            return False
        return bool(self.responses) or reasons & (MUTED | OUT_OF_MEMORY) != 0

    def mute(self, reason: int = MUTED) -> None:
        """Serve nothing until `unmute`; most reasons stop reading, too."""
        self.mute_state.reasons |= reason
        self.mute_state.update_reading()

    def unmute(self, reason: int = MUTED) -> None:
        """This reason is over."""
        if self.mute_state.reasons & reason:
            self.mute_state.reasons &= ~reason
            self.serve_waiting()
            self.mute_state.update_reading()

    def serve_waiting(self) -> None:
        """Something that frames may have waited for has happened."""
        state = self.mute_state
        if state.reasons & DRAINING:
            self._close_if_drained()
        elif state.frame_waits and not state.reasons & CLOSED:
            self.receiver.serve_waiting_soon()

    def drain(self) -> None:
        """Start no further request; close when those in progress are answered."""
        self.mute(DRAINING)
        self._close_if_drained()

    def _close_if_drained(self) -> None:
        if not (self.closed or self.responses or self.mute_state.reasons & SENDING):
            self.close("the broker shuts down", logging.DEBUG)

    def close(self, reason: str, level: int = logging.INFO) -> None:
        """Close, with one line in the log. Answers already given are sent, nothing else is."""
        if self.closed:
            return
        logger.log(level, "%s:%d on %s closed: %s", *self.peer, self.listener, reason)
        self.sender.flush()
        sending = self.mute_state.reasons & SENDING
        self._end()
        if sending:
            self._transport.abort()  # half an answer is of no use to anybody
        else:
            self._transport.close()

    def abort(self, reason: str, level: int = logging.INFO) -> None:
        """Close now: what the transport has not sent is lost."""
        logger.log(level, "%s:%d on %s aborted: %s", *self.peer, self.listener, reason)
        if not self.closed:
            self._end()
        self._transport.abort()

    def _end(self) -> None:
        self.mute_state.reasons |= CLOSED
        self.sender.active = True
        self.receiver.drop()


def _set_socket_options(
    transport: asyncio.BaseTransport, send_buffer_bytes: int, receive_buffer_bytes: int
) -> None:
    """TCP_NODELAY, which loops set only on sockets they made themselves, and buffer sizes (0 and
    -1: as the operating system likes)."""
    inner = transport.get_extra_info("socket")
    if inner is None:
        return  # the simulation's
    # Some systems refuse options of a connection that is gone already; its end will be told.
    with contextlib.suppress(OSError):
        inner.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if send_buffer_bytes > 0:
            inner.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, send_buffer_bytes)
        if receive_buffer_bytes > 0:
            inner.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, receive_buffer_bytes)

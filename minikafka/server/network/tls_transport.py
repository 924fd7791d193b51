"""TLS between a socket and its `Connection` (Kafka: SslTransportLayer; ADR 28).

The loops' own TLS closes a failed handshake without its alert, keeps one context for the life of a
listener, and shakes hands before the limits on connections are asked. So OpenSSL is driven here,
through memory. The connection sees a transport that delivers nothing before the handshake is done.
"""

from __future__ import annotations

import asyncio
import logging
import ssl
from contextlib import suppress
from enum import Enum, auto
from typing import TYPE_CHECKING, Any, Final

from minikafka.server.network.tls_session import PIECE_BYTES, TlsSession
from minikafka.server.security.errors import HandshakeRefused, tls_reason

if TYPE_CHECKING:
    from collections.abc import Iterable

    from minikafka.protocol.types import Buffer
    from minikafka.server.network.connection import Connection
    from minikafka.server.network.handshakes import Handshakes
    from minikafka.server.network.memory_pool import MemoryPool
    from minikafka.server.security.tls.factory import SslFactory

logger = logging.getLogger("minikafka.security")

_HANDSHAKE_PIECE_BYTES: Final = 8 << 10
_LINGER_S: Final = 1.0


class _State(Enum):
    NOT_ADMITTED = auto()
    HANDSHAKE = auto()
    OPEN = auto()
    ENDED = auto()  # what still comes in is dropped


_OPEN: Final = _State.OPEN


class TlsTransport(asyncio.BufferedProtocol):
    """The protocol of a socket, and the transport of `connection`, whose principal it sets."""

    _transport: asyncio.Transport

    def __init__(
        self, connection: Connection, factory: SslFactory, handshakes: Handshakes, pool: MemoryPool
    ) -> None:
        self.connection = connection
        self.listener = connection.listener
        self._factory = factory
        self._handshakes = handshakes
        self._pool = pool
        self._state = _State.NOT_ADMITTED
        self._session = TlsSession()
        self._linger: asyncio.TimerHandle | None = None
        self._is_reading = True

    # --- the socket's protocol

    def connection_made(self, transport: Any) -> None:
        """Called by the loop. The limits on connections count it from now on."""
        self._transport = transport
        self.connection.connection_made(self)  # type: ignore[arg-type]  # what it needs of one

    def get_buffer(self, sizehint: int) -> memoryview:
        """Called by the loop. The scratch is free again once OpenSSL has its copy."""
        return self._pool.scratch[: PIECE_BYTES if self._state is _OPEN else _HANDSHAKE_PIECE_BYTES]

    def buffer_updated(self, nbytes: int) -> None:
        """Called by the loop."""
        data = self._pool.whole[:nbytes]
        if self._state is _OPEN:
            self._session.receive(data)
            self._deliver()
        elif self._state is not _State.ENDED:
            self._session.receive_handshake(data)
            if self._state is _State.HANDSHAKE:
                self._handshakes.wait_for_turn(self)
            elif self._session.handshake_bytes < _HANDSHAKE_PIECE_BYTES:
                return  # reading on shows whether it leaves while it waits to be let in
            self._transport.pause_reading()

    def pause_writing(self) -> None:
        """Called by the loop."""
        self.connection.pause_writing()

    def resume_writing(self) -> None:
        """Called by the loop."""
        self.connection.resume_writing()

    def eof_received(self) -> None:
        """Called by the loop, which then closes the socket."""
        if self._state is _OPEN:
            self.connection.eof_received()

    def connection_lost(self, exc: Exception | None) -> None:
        """Called by the loop."""
        if self._state is _State.HANDSHAKE and self._session.handshake_bytes:
            self._log_failure("the client has gone in the middle of it")
        if self._linger is not None:
            self._linger.cancel()
        self._end()
        self.connection.connection_lost(exc)

    # --- the handshake

    def begin(self) -> None:
        """The server has let the connection in: a handshake may cost something from now on."""
        self._state = _State.HANDSHAKE
        self._handshakes.add(self)
        if self._session.handshake_bytes:
            self._transport.pause_reading()
            self._handshakes.wait_for_turn(self)

    def step(self) -> None:
        """Called by `Handshakes`: go on with what has come in."""
        try:
            if self._factory.is_closed:
                self._session.refuse("the TLS settings of this listener could not be applied")
            if self._session.shake_hands(self._factory.contexts):
                if self.connection.security.sasl is None:  # else the login says who it is
                    self.connection.principal = self._session.principal()
                self._handshakes.remove(self)
                self._state = _OPEN
        except HandshakeRefused as error:
            self._refuse(str(error))
        else:
            self._send_records()
            self._read_on()

    def give_up(self, reason: str) -> None:
        """Called by `Handshakes`. Who never sent a byte only looked whether somebody listens."""
        has_begun = self._session.handshake_bytes
        self.connection.abort(reason, logging.INFO if has_begun else logging.DEBUG)

    def _refuse(self, reason: str) -> None:
        """Send the alert, and leave the client time to read it.

        To close a socket with unread bytes resets the connection, and with TLS 1.3 the client has
        sent its first request by now: it would see a broker that is down, and try for ever.
        """
        self._log_failure(reason)
        self._send_records()
        self._end()
        self._linger = asyncio.get_running_loop().call_later(_LINGER_S, self._transport.abort)
        if not self._transport.is_closing():
            self._transport.resume_reading()
            if self._transport.can_write_eof():
                with suppress(OSError):  # the client has gone; the loop will say so
                    self._transport.write_eof()

    def _log_failure(self, reason: str) -> None:
        host, port = self.connection.peer
        logger.info("%s:%d on %s failed the TLS handshake: %s", host, port, self.listener, reason)

    # --- the connection's transport

    def write(self, data: Buffer) -> None:
        """Encrypt and send; the socket's transport buffers what the peer does not take."""
        if self._state is _OPEN:
            # Not by `writelines`, which never pauses us in some Pythons (CVE-2024-12254).
            for records in self._session.encrypt(data):
                if not self._transport.is_closing():
                    self._transport.write(records)

    def writelines(self, parts: Iterable[Buffer]) -> None:
        """As one piece: each would be a record of its own."""
        self.write(b"".join(parts))

    def pause_reading(self) -> None:
        """Deliver nothing more, of what has been read either."""
        self._is_reading = False
        if self._state is _OPEN:
            self._transport.pause_reading()

    def resume_reading(self) -> None:
        """Deliver again; not at once, for who calls is in the middle of something."""
        self._is_reading = True
        if self._state is _OPEN:
            asyncio.get_running_loop().call_soon(self._read_on)

    def close(self) -> None:
        """Close when all that was written is sent."""
        if self._state is _OPEN:
            self._session.close()
            self._send_records()
        self._end()
        self._transport.close()

    def abort(self) -> None:
        """Close now."""
        self._end()
        self._transport.abort()

    def is_closing(self) -> bool:
        """Whether nothing more will be sent."""
        return self._state is _State.ENDED or self._transport.is_closing()

    def get_extra_info(self, name: str, default: Any = None) -> Any:
        """As a loop's transport with TLS: "sslcontext" is what keeps sendfile off the socket."""
        if name == "sslcontext":
            return self._factory.contexts.server
        return self._transport.get_extra_info(name, default)

    # --- between the two

    def _read_on(self) -> None:
        """The socket is read again only when OpenSSL has nothing left: its end comes last."""
        self._deliver()
        if not self.is_closing() and (self._is_reading or self._state is not _OPEN):
            self._transport.resume_reading()

    def _deliver(self) -> None:
        """Decrypt into the connection's buffers, for as long as it reads."""
        connection, session, has_more = self.connection, self._session, True
        while has_more and self._is_reading and self._state is _OPEN:
            if session.peer_is_through:
                connection.eof_received()
                self.close()
                return
            try:
                size, has_more = session.decrypt(connection.get_buffer(-1))
            except ssl.SSLError as error:
                self._send_records()
                connection.abort(f"TLS has failed: {tls_reason(error)}")
                return
            if size:
                connection.buffer_updated(size)

    def _send_records(self) -> None:
        if not self._transport.is_closing():
            self._transport.write(self._session.records())

    def _end(self) -> None:
        self._state = _State.ENDED
        self._session = TlsSession()  # OpenSSL's memory goes now, not with the garbage
        self._handshakes.remove(self)

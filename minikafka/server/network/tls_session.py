"""The server's side of one TLS session, as bytes in and bytes out (Java: SSLEngine)."""

from __future__ import annotations

import ssl
from contextlib import suppress
from typing import TYPE_CHECKING, Final, NoReturn

from minikafka.server.security.errors import HandshakeRefused, tls_reason

if TYPE_CHECKING:
    from minikafka.protocol.principal import KafkaPrincipal
    from minikafka.protocol.types import Buffer
    from minikafka.server.security.tls.contexts import SslContexts

PIECE_BYTES: Final = 64 << 10
"""Received, and encrypted, at a time. OpenSSL's buffers in memory grow to this and never shrink."""
_HANDSHAKE_MAX_BYTES: Final = 128 << 10

_HANDSHAKE_RECORD: Final = 0x16
_INTERNAL_ERROR_ALERT: Final = bytes.fromhex("15030300020250")
"""Kafka's answer to plaintext. Clients know these bytes, and tell their users to turn TLS on."""
_UNKNOWN_CA_ALERT: Final = bytes.fromhex("15030300020230")
_BAD_CERTIFICATE_ALERT: Final = bytes.fromhex("1503030002022a")


class TlsSession:
    """Owns OpenSSL's state of a connection, which is made with the first step of the handshake.

    `receive` takes what the socket has read. `handshake_bytes` counts the client's part of the
    handshake; `peer_is_through` says that its close_notify has come.
    """

    __slots__ = (
        "_contexts",
        "_incoming",
        "_is_tls",
        "_outgoing",
        "_tls",
        "handshake_bytes",
        "peer_is_through",
        "receive",
    )

    _tls: ssl.SSLObject

    def __init__(self) -> None:
        self._contexts: SslContexts | None = None
        self._incoming = ssl.MemoryBIO()
        self._outgoing = ssl.MemoryBIO()
        self._is_tls = True
        self.receive = self._incoming.write
        self.handshake_bytes = 0
        self.peer_is_through = False

    def receive_handshake(self, data: memoryview) -> None:
        """As `receive`, before the handshake is done."""
        if not self.handshake_bytes:
            self._is_tls = data[0] == _HANDSHAKE_RECORD
        self.handshake_bytes += self.receive(data)

    def shake_hands(self, contexts: SslContexts) -> bool:
        """Go on with what was received; whether it is done. The first `contexts` are kept.

        Raises HandshakeRefused; `records` then has the alert.
        """
        if not self._is_tls:
            self.refuse("the client speaks plaintext, and this listener TLS")
        if self.handshake_bytes > _HANDSHAKE_MAX_BYTES:
            self.refuse(f"it takes more than {_HANDSHAKE_MAX_BYTES} bytes")
        if self._contexts is None:
            self._contexts = contexts
            self._tls = contexts.server.wrap_bio(self._incoming, self._outgoing, server_side=True)
        try:
            self._tls.do_handshake()
        except ssl.SSLWantReadError:
            return False
        except ssl.SSLError as error:
            # Kafka names its authorities, so most clients withhold a foreign certificate and hear
            # bad_certificate. `ssl` cannot name them. TLS 1.3 encrypts its alert, which stays.
            alert = self.records()
            self._outgoing.write(_BAD_CERTIFICATE_ALERT if alert == _UNKNOWN_CA_ALERT else alert)
            has_key = self._contexts.stores.keys
            reason = tls_reason(error) if has_key else "this listener has no key store"
            raise HandshakeRefused(reason) from None
        return True

    def refuse(self, reason: str) -> NoReturn:
        """Raises HandshakeRefused, for a reason that OpenSSL has no alert for."""
        self._outgoing.write(_INTERNAL_ERROR_ALERT)
        raise HandshakeRefused(reason)

    def principal(self) -> KafkaPrincipal:
        """Who the client's certificate says that it is. Raises HandshakeRefused."""
        assert self._contexts is not None, "the handshake is done"
        try:
            return self._contexts.principal_of(self._tls.getpeercert(binary_form=True))
        except HandshakeRefused:
            self.close()
            raise

    def records(self) -> bytes:
        """What TLS itself has to send: its part of the handshake, or an alert."""
        return self._outgoing.read()

    def encrypt(self, data: Buffer) -> list[bytes]:
        """The records that carry `data`."""
        rest, records = memoryview(data), []
        while rest:
            rest = rest[self._tls.write(rest[:PIECE_BYTES]) :]
            records.append(self._outgoing.read())
        return records

    def decrypt(self, buffer: memoryview) -> tuple[int, bool]:
        """How many bytes it has put there, and whether something may be left. Raises SSLError."""
        tls, incoming = self._tls, self._incoming
        size, room = 0, len(buffer)
        try:
            while incoming.pending or tls.pending():
                if size == room:
                    return size, True
                count: int = tls.read(room - size, buffer[size:])  # type: ignore[assignment]  # with a buffer it counts
                if not count:
                    self.peer_is_through = True
                    return size, True
                size += count
        except ssl.SSLWantReadError:
            return size, False  # half a record
        return size, False

    def close(self) -> None:
        """End an open session; `records` then has the close_notify."""
        with suppress(ssl.SSLError):  # it would wait for the peer's, which nobody needs
            self._tls.unwrap()

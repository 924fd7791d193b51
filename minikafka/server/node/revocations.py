"""Closes the connections whose PLAIN user or certificate a config change has revoked.

Controller listeners are spared, so that the quorum survives a mistake and can commit its
correction. A list can have hundreds of thousands of entries, so the work runs in time slices.

A login that spans the change cannot escape: PLAIN looks its user up again at the end, and a
handshake that checked a certificate with older lists is dropped.
"""

import logging
from collections.abc import Sequence

from minikafka.runtime.slices import Steps, in_slices
from minikafka.runtime.tasks import Scope
from minikafka.server.network.connection import Connection
from minikafka.server.network.listeners import Listeners
from minikafka.server.network.tls_transport import TlsTransport
from minikafka.server.settings.broker import BrokerSettings
lazy from minikafka.server.security.sasl.authenticator import is_removed_user
lazy from minikafka.server.security.tls.certificate import read_certificate
lazy from minikafka.server.security.tls.revocation import revoked_certificates, split_lists

logger = logging.getLogger("minikafka.security")


def disconnect_revoked(listeners: Listeners, scope: Scope, settings: BrokerSettings) -> None:
    """Start to check the open connections. `NodeSecurity` must already have applied `settings`."""
    if secured := [e for e in listeners.connections if e.security.sasl or e.security.tls]:
        scope.spawn(in_slices(_check(secured)), "disconnect revoked clients")


def _check(connections: Sequence[Connection]) -> Steps[None]:
    holders: dict[tuple[bytes, str, int], list[Connection]] = {}
    for each in connections:
        sasl, tls, transport = each.security.sasl, each.security.tls, each.transport
        lists = tls.contexts.stores.revocations if tls else b""
        if sasl and is_removed_user(sasl.mechanisms, each.mechanism, each.principal.name):
            _disconnect(each, f"the PLAIN user {each.principal.name!r} was removed")
        elif lists and isinstance(transport, TlsTransport):
            try:
                if der := transport.unchecked_certificate(lists):
                    own = read_certificate(der)
                    holders.setdefault((lists, own.issuer, own.serial_number), []).append(each)
            except ValueError:  # OpenSSL accepts some encodings that are not DER.
                _disconnect(each, "only a new handshake can check its certificate")
        yield
    for lists in dict.fromkeys(key[0] for key in holders):
        for der in split_lists(lists):
            try:
                for revoked in revoked_certificates(der):
                    for each in holders.pop((lists, *revoked), ()):
                        _disconnect(each, "its certificate was revoked")
                    yield
            except ValueError as error:
                logger.warning("a revocation list applies only to new connections: %s", error)


def _disconnect(connection: Connection, reason: str) -> None:
    """Close a connection. One that may have asked for the change gets its response first."""
    if not connection.closed and connection.alters_broker_configs and connection.responses:
        where = *connection.peer, connection.listener
        logger.info("%s:%d on %s closes after its response: %s", *where, reason)
        connection.drain()
    else:
        connection.close(reason)

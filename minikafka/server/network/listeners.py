"""Manages the broker or controller listeners of a node, and the endpoints that they advertise."""

from __future__ import annotations

import logging
from functools import partial
from typing import TYPE_CHECKING, cast

from minikafka.protocol.hosts import WILDCARD_HOSTS, is_loopback
from minikafka.runtime.host_name import own_host_name
from minikafka.runtime.name_lookups import look_up
from minikafka.server.network.limits import (
    LISTEN_BACKLOG,
    OS_DEFAULT,
    ListenerLimits,
    NetworkLimits,
    SendPath,
)
from minikafka.server.network.server import Server
from minikafka.server.settings.memory_budgets import login_budgets, memory_budgets

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Mapping, Sequence

    from minikafka.runtime.tasks import Scope
    from minikafka.server.metadata.image import QuotaEntity
    from minikafka.server.network.connection import Connection
    from minikafka.server.network.exchange import Exchange, Refuse, Serve
    from minikafka.server.security.listener import AuthenticationCounts, ListenerSecurity
    from minikafka.server.security.node import NodeSecurity
    from minikafka.server.security.tls.expiry import Expiry, ListExpiry
    from minikafka.server.settings.broker import BrokerSettings
    from minikafka.server.settings.keys.listeners import Listener

logger = logging.getLogger("minikafka.broker")

Address = tuple[str, str, int]
"""A bound address, as (listener name, host, port)."""

Endpoint = tuple[str, str, int, str]
"""An advertised endpoint, as (listener name, host, port, security protocol)."""


class ListenError(Exception):
    """A listener's port could not be bound. The message names the listener."""


class Listeners:
    """The broker or controller listeners of a node, and the network server that serves them.

    `configured` maps the name of each open listener to its settings.
    """

    def __init__(self, settings: BrokerSettings, security: NodeSecurity) -> None:
        self._settings = settings
        self._security = security
        self._is_accepting = False
        self._ports: dict[str, int] = {}
        self._security_of: dict[str, ListenerSecurity] = {}
        self.configured: dict[str, Listener] = {}
        self._server = Server(network_limits(settings), _reject_before_accept)
        self.connection_quotas = self._server.quotas
        self.descriptor_quota = self._server.descriptors

    @property
    def addresses(self) -> list[Address]:
        """The address of each listener, with the port that is actually bound."""
        return [
            (name, advertised.host, self._ports[name])
            for name, advertised in self.configured.items()
        ]

    @property
    def connections(self) -> Collection[Connection]:
        """The admitted connections on all listeners."""
        return self._server.connections

    def unauthenticated(self) -> list[str]:
        """Return `NAME://host:port` for each non-loopback listener that needs no authentication."""
        return [
            listener._replace(port=self._ports[name]).address
            for name, listener in self.configured.items()
            if self._security_of[name].is_anonymous
            and not all(map(is_loopback, self._server.bound_hosts(name)))
        ]

    def authentications(self) -> dict[str, AuthenticationCounts]:
        """Return the outcomes of authentication on each listener."""
        return {name: each.authentications for name, each in self._security_of.items()}

    def certificate_expiries(self) -> dict[str, list[Expiry]]:
        """Return when the certificates of each TLS listener and their authorities expire."""
        return {
            name: expiries
            for name, security in self._security_of.items()
            if security.tls is not None and (expiries := security.tls.contexts.expiries)
        }

    def revocation_list_expiries(self) -> dict[str, list[ListExpiry]]:
        """Return when the revocation lists that each TLS listener has loaded expire."""
        return {
            name: security.tls.contexts.list_expiries
            for name, security in self._security_of.items()
            if security.tls is not None
        }

    def outdated(self) -> list[str]:
        """Return the names of the open listeners that have been removed from the settings.

        This includes listeners that were added to the settings again afterwards.
        """
        return [
            name for name, each in self._security_of.items() if not self._security.follows(each)
        ]

    async def bind_ports(self, listeners: Iterable[Listener]) -> None:
        """Bind the listeners' ports without accepting connections yet. Raises `ListenError`."""
        for listener in listeners:
            try:
                await self.open(listener)
            except OSError as error:
                raise ListenError(f"cannot listen on {listener.address}: {error}") from error

    async def open(self, listener: Listener) -> None:
        """Bind a listener. If the listener has moved to a new port, its old port also stays open.

        Raises `OSError` if the port cannot be bound, and `SecurityConfigError` for invalid security
        settings.
        """
        name, security = listener.name, self._security.of_listener(listener)
        for other in _sharing_port(listener, self.configured.values()):
            if len(self._server.bound_hosts(other.name)) > 1:  # It has both address families.
                self.close_port(other.name, other.port)
                await self._listen(other, self._security_of[other.name], shares_port=True)
        others = (*self._settings.listeners, *self.configured.values())
        await self._listen(listener, security, shares_port=bool(_sharing_port(listener, others)))
        self.configured[name], self._security_of[name] = listener, security
        if self._is_accepting:  # At startup, the node logs one warning for all listeners instead.
            warn_of_unauthenticated([a for a in self.unauthenticated() if a.startswith(f"{name}:")])

    async def _listen(
        self, listener: Listener, security: ListenerSecurity, *, shares_port: bool
    ) -> None:
        """Bind a listener's port. As in Java, `0.0.0.0` and `::` each stand for both address
        families, unless the port has another use in the other family.

        Each family has its own socket, so IPv4 peers never appear with IPv4-mapped addresses.
        """
        name, host, port, _ = listener
        listen = partial(self._server.listen, name, security=security, accept=self._is_accepting)
        widened = "" if host in WILDCARD_HOSTS and not shares_port else host
        try:
            self._ports[name] = await listen(widened, port)
        except OSError as error:
            if widened == host:
                raise
            self._ports[name] = await listen(host, port)
            logger.warning("%s accepts only one address family: %s", listener.address, error)

    def close_port(self, name: str, port: int) -> None:
        """Close a listener's old port. Existing connections to that port stay open."""
        self._server.close_port(name, port)

    def remove(self, name: str) -> None:
        """Remove a listener. Its connections close after their pending requests are answered."""
        self._server.remove_listener(name)
        del self.configured[name], self._ports[name], self._security_of[name]

    async def accept(self, serve: Serve, refuse: Refuse | None = None) -> None:
        """Start accepting connections, and pass their requests to `serve`."""
        self._server.serve, self._server.refuse = serve, refuse
        self._is_accepting = True
        await self._server.accept()

    def suspend(self) -> None:
        """Disconnect all clients and turn new ones away. Call this repeatedly, from any thread."""
        self._server.suspend()

    def resume(self) -> None:
        """Accept connections again after `suspend`."""
        self._server.resume()

    def reconfigure(self, settings: BrokerSettings) -> None:
        """Apply the network settings that can change while the broker is running."""
        self._server.reconfigure(network_limits(settings))

    def limit_connections(self, scope: Scope, settings: BrokerSettings) -> None:
        """Call `reconfigure`, and resolve the host names in the new limits in the background."""
        self.reconfigure(settings)
        if settings.max_connections_per_ip_overrides:
            scope.spawn(self.resolve_hosts(), "find hosts")

    def limit_addresses(self, quotas: Mapping[QuotaEntity, Mapping[str, float]]) -> None:
        """Apply the per-IP `connection_creation_rate` limits from the client quotas (KIP-612)."""
        rates = {
            name: int(keys["connection_creation_rate"])
            for ((kind, name), *_), keys in quotas.items()
            if kind == "ip" and "connection_creation_rate" in keys
        }
        connections = self.connection_quotas
        connections.default_ip_rate = rates.pop(None, None)
        connections.ip_rates = {name: rate for name, rate in rates.items() if name is not None}

    def connections_allowed_from(self, ip: str) -> int:
        """Return the maximum number of connections from one IP address."""
        return self._server.limits.connections_allowed_from(ip)

    async def resolve_hosts(self) -> None:
        """Resolve the host names in the per-IP connection limits to IP addresses."""
        limits, connections = self._server.limits, self.connection_quotas
        limits.max_connections_per_ip_overrides = await _by_address(
            limits.max_connections_per_ip_overrides
        )
        rates = connections.ip_rates
        found = await _by_address(rates)
        if connections.ip_rates is rates:  # The limits may have changed during the lookup.
            connections.ip_rates = found

    async def drain(self, timeout_s: float) -> None:
        """Stop accepting connections and requests, wait up to `timeout_s` for pending responses,
        and close all connections.
        """
        await self._server.drain(timeout_s)

    def close(self) -> None:
        """Close all ports and connections immediately."""
        self._server.close()

    def advertised(self) -> list[Endpoint]:
        """Return the endpoints that the broker advertises in its registration.

        `advertised.listeners` cannot change at runtime. A listener that was added at runtime is
        therefore advertised with its own address. If a listener has moved, its advertised host or
        port moves too, provided that it originally matched `listeners`.
        """
        settings = self._settings
        first = {listener.name: listener for listener in settings.listeners}
        endpoints = []
        for name, _, bound_port in self.addresses:
            advertised: Listener | None = self.configured[name]
            if settings.advertised_listeners and name in first:
                advertised = settings.advertised(name)
                if advertised is not None:
                    advertised = _follow_moved_listener(
                        advertised, first[name], self.configured[name]
                    )
            if advertised is not None:
                host, port = reachable_host(advertised.host), advertised.port or bound_port
                endpoints.append((name, host, port, self.configured[name].security_protocol))
        return endpoints

    def of_controller(self) -> list[Endpoint]:
        """Return the endpoints that the controller includes in its registration.

        If a listener has an advertised address, that address is used. A listener that is not bound
        has port 0.
        """
        settings = self._settings
        advertised = {found.name: found for found in settings.advertised_controller_listeners()}
        endpoints = []
        for name, _, _, protocol in settings.controller_listeners():
            host, port = advertised[name].host, advertised[name].port or self._ports.get(name, 0)
            endpoints.append((name, reachable_host(host), port, protocol))
        return endpoints


def reachable_host(host: str) -> str:
    """Return the host name that clients should connect to.

    That is this machine's full name if `host` is a wildcard address, and `host` itself otherwise.
    """
    return own_host_name().value if host in WILDCARD_HOSTS else host


def warn_of_unauthenticated(addresses: Sequence[str]) -> None:
    """Log a warning about listeners that accept unauthenticated remote clients, if any."""
    if addresses:
        logger.warning(
            "listening beyond loopback without authentication: anyone who can reach %s can "
            "connect as "
            "User:ANONYMOUS",
            ", ".join(addresses),
        )


def _sharing_port(listener: Listener, others: Iterable[Listener]) -> list[Listener]:
    """Return the listeners that have the same port in the other address family (KIP-797)."""
    return [
        other
        for other in others
        if other.name != listener.name
        and other.port == listener.port != 0
        and (":" in other.host) != (":" in listener.host)
    ]


async def _by_address(limits: Mapping[str, int]) -> dict[str, int]:
    found: dict[str, int] = {}
    for host, limit in limits.items():
        try:
            addresses = await look_up(host.strip("[]"))
        except (OSError, UnicodeError) as error:  # The host is unknown or its name is invalid.
            logger.warning(
                "ignoring the connection limit for host %s, which cannot be resolved: %s",
                host,
                error,
            )
            continue
        found |= dict.fromkeys((ip.partition("%")[0] for ip in addresses), limit)
    return found


def _follow_moved_listener(advertised: Listener, first: Listener, now: Listener) -> Listener:
    host = now.host if advertised.host == first.host else advertised.host
    port = now.port if advertised.port == first.port else advertised.port
    return advertised._replace(host=host, port=port)


def _reject_before_accept(exchange: Exchange, frame: memoryview) -> None:
    raise AssertionError("a request arrived before `accept` was called")


def network_limits(settings: BrokerSettings) -> NetworkLimits:
    """Build the `NetworkLimits` from the broker's settings."""
    send_path, logins = settings.minikafka_send_path, login_budgets(settings)
    return NetworkLimits(
        request_max_bytes=settings.socket_request_max_bytes,
        queued_max_bytes=memory_budgets(settings).request_bytes,
        sasl_share=logins.sasl_share,
        handshake_share=logins.handshake_share,
        idle_ms=settings.connections_max_idle_ms,
        send_path=cast("SendPath", "auto" if send_path == "pipe" else send_path),
        max_connections=settings.max_connections,
        max_connection_creation_rate=settings.max_connection_creation_rate,
        max_connections_per_ip=settings.max_connections_per_ip,
        max_connections_per_ip_overrides=settings.max_connections_per_ip_overrides,
        # With Kafka's default of 100 KiB, a large response would need more event loop iterations.
        send_buffer_bytes=_explicit_or(settings, "socket.send.buffer.bytes", OS_DEFAULT),
        receive_buffer_bytes=_explicit_or(settings, "socket.receive.buffer.bytes", OS_DEFAULT),
        listen_backlog=_explicit_or(settings, "socket.listen.backlog.size", LISTEN_BACKLOG),
        listeners={
            listener.name: ListenerLimits(
                settings.of_listener(listener.name, "max.connections"),
                settings.of_listener(listener.name, "max.connection.creation.rate"),
            )
            for listener in settings.listeners
        },
        inter_broker_listener=settings.inter_broker_listener_name,
        quota_sample_count=settings.quota_window_num,
        quota_sample_ms=settings.quota_window_size_seconds * 1000,
    )


def _explicit_or(settings: BrokerSettings, key: str, otherwise: int) -> int:
    """Return the value of a socket setting if the user set it explicitly, or else return
    `otherwise`.

    Kafka's defaults are deliberately not used. Its 100 KiB socket buffers disable the kernel's
    auto-tuning, so transferring a megabyte would take several event loop iterations. Its listen
    backlog of 50 is only sufficient with a dedicated acceptor thread.
    """
    return int(settings.value(key)) if key in settings.originals else otherwise

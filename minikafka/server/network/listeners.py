"""The listeners of one kind, for clients or for controllers, and what others are told of them."""

from __future__ import annotations

import asyncio
import logging
import socket
from typing import TYPE_CHECKING, cast

from minikafka.server.network.limits import (
    LISTEN_BACKLOG,
    OS_DEFAULT,
    ListenerLimits,
    NetworkLimits,
    SendPath,
)
from minikafka.server.network.server import Server

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Mapping, Sequence

    from minikafka.server.metadata.image import QuotaEntity
    from minikafka.server.network.connection import Connection
    from minikafka.server.network.exchange import Exchange, Serve
    from minikafka.server.security.listener import ListenerSecurity
    from minikafka.server.security.node import NodeSecurity
    from minikafka.server.settings.broker import BrokerSettings
    from minikafka.server.settings.keys.listeners import Listener

logger = logging.getLogger("minikafka.broker")

Address = tuple[str, str, int]
"""(listener name, host, port)"""

Endpoint = tuple[str, str, int, str]
"""(listener name, host, port, security protocol)"""

DEFAULT_QUEUED_MAX_BYTES = 256 << 20
"""Where `queued.max.request.bytes` is unset; Kafka has no bound then."""


class ListenError(Exception):
    """A port cannot be taken; the text names the listener."""


class Listeners:
    """A server and the ports it has taken. `configured` has its listeners as the settings do."""

    def __init__(self, settings: BrokerSettings, security: NodeSecurity) -> None:
        self._settings = settings
        self._security = security
        self._is_accepting = False
        self._ports: dict[str, int] = {}
        self._security_of: dict[str, ListenerSecurity] = {}
        self.configured: dict[str, Listener] = {}
        self._server = Server(network_limits(settings), _too_early)
        self.connection_quotas = self._server.quotas
        self.descriptor_quota = self._server.descriptors

    @property
    def addresses(self) -> list[Address]:
        """Where it listens; ports are those that the system has given."""
        return [(name, told.host, self._ports[name]) for name, told in self.configured.items()]

    @property
    def connections(self) -> Collection[Connection]:
        """Those that were let in."""
        return self._server.connections

    def unauthenticated(self) -> list[str]:
        """`NAME://host:port` of those where other machines get in without saying who they are."""
        return [
            listener._replace(port=self._ports[name]).address
            for name, listener in self.configured.items()
            if self._security_of[name].is_anonymous
            and not all(map(_is_loopback, self._server.bound_hosts(name)))
        ]

    def outdated(self) -> list[str]:
        """The names of those that were out of the settings, if only for a moment."""
        return [
            name for name, each in self._security_of.items() if not self._security.follows(each)
        ]

    async def take_ports(self, listeners: Iterable[Listener]) -> None:
        """Listen without letting anybody in. Raises ListenError."""
        for listener in listeners:
            try:
                await self.open(listener)
            except OSError as error:
                raise ListenError(f"cannot listen on {listener.address}: {error}") from error

    async def open(self, listener: Listener) -> None:
        """Listen there; one that has moved is reached by its former port, too.

        Raises OSError, SecurityConfigError.
        """
        name, security = listener.name, self._security.of_listener(listener)
        self._ports[name] = await self._server.listen(
            name, listener.host, listener.port, security=security, accept=self._is_accepting
        )
        self.configured[name], self._security_of[name] = listener, security
        if self._is_accepting:  # the process names those of its start together
            warn_of_unauthenticated([a for a in self.unauthenticated() if a.startswith(f"{name}:")])

    def close_port(self, name: str, port: int) -> None:
        """Give back a former port of a listener; connections that came by it stay."""
        self._server.close_port(name, port)

    def remove(self, name: str) -> None:
        """Give up a listener; its connections close when what they have asked is answered."""
        self._server.remove_listener(name)
        del self.configured[name], self._ports[name], self._security_of[name]

    async def accept(self, serve: Serve) -> None:
        """Let connections in, whose requests go to `serve`."""
        self._server.serve = serve
        self._is_accepting = True
        await self._server.accept()

    def reconfigure(self, settings: BrokerSettings) -> None:
        """Settings that may change while the broker runs."""
        self._server.reconfigure(network_limits(settings))

    def limit_addresses(self, quotas: Mapping[QuotaEntity, Mapping[str, float]]) -> None:
        """How many connections a second addresses may make, from all client quotas (KIP-612)."""
        rates = {
            name: int(keys["connection_creation_rate"])
            for ((kind, name), *_), keys in quotas.items()
            if kind == "ip" and "connection_creation_rate" in keys
        }
        connections = self.connection_quotas
        connections.default_ip_rate = rates.pop(None, None)
        connections.ip_rates = {name: rate for name, rate in rates.items() if name is not None}

    def connections_allowed_from(self, ip: str) -> int:
        """How many connections one address may hold."""
        return self._server.limits.connections_allowed_from(ip)

    async def resolve_hosts(self) -> None:
        """Find the addresses of hosts that limits on connections name; addresses need no search."""
        limits, connections = self._server.limits, self.connection_quotas
        limits.max_connections_per_ip_overrides = await _by_address(
            limits.max_connections_per_ip_overrides
        )
        rates = connections.ip_rates
        found = await _by_address(rates)
        if connections.ip_rates is rates:  # and not changed meanwhile
            connections.ip_rates = found

    async def drain(self, timeout_s: float) -> None:
        """No more connections and requests; those in progress are answered."""
        await self._server.drain(timeout_s)

    def close(self) -> None:
        """Let go of ports and connections now."""
        self._server.close()

    def advertised(self) -> list[Endpoint]:
        """What a broker's registration names.

        A running broker does not change `advertised.listeners`. So a listener that was added is
        told as it is, and one that has moved takes along what was advertised as it stood in
        `listeners`.
        """
        settings = self._settings
        first = {listener.name: listener for listener in settings.listeners}
        endpoints = []
        for name, _, bound_port in self.addresses:
            told: Listener | None = self.configured[name]
            if settings.advertised_listeners and name in first:
                told = settings.advertised(name)
                if told is not None:
                    told = _moved_along(told, first[name], self.configured[name])
            if told is not None:
                host, port = reachable_host(told.host), told.port or bound_port
                endpoints.append((name, host, port, told.security_protocol))
        return endpoints

    def of_controller(self) -> list[Endpoint]:
        """What a controller's registration names: as advertised, else as bound."""
        settings = self._settings
        protocols = {found.name: found.security_protocol for found in settings.listeners}
        told = {found.name: found for found in settings.advertised_listeners}
        endpoints = []
        for name, host, port in self.addresses:
            if name in told:
                host, port = told[name].host, told[name].port or port
            endpoints.append((name, reachable_host(host), port, protocols[name]))
        return endpoints


def reachable_host(host: str) -> str:
    """The host that others connect to: this machine's name for a listener on all addresses."""
    return socket.gethostname() if host in ("", "0.0.0.0", "::") else host


def warn_of_unauthenticated(addresses: Sequence[str]) -> None:
    """One line for what `Listeners.unauthenticated` has found; none if that is nothing."""
    if addresses:
        logger.warning(
            "listens beyond loopback without authentication: whoever reaches %s gets in, as "
            "User:ANONYMOUS",
            ", ".join(addresses),
        )


def _is_loopback(ip: str) -> bool:
    return ip == "::1" or ip.removeprefix("::ffff:").startswith("127.")


async def _by_address(limits: Mapping[str, int]) -> dict[str, int]:
    loop = asyncio.get_running_loop()
    found: dict[str, int] = {}
    for host, limit in limits.items():
        try:
            addresses = await loop.getaddrinfo(host, None, type=socket.SOCK_STREAM)
        except (OSError, UnicodeError) as error:  # unknown, or no name at all
            logger.warning("the limit on connections from %s does not act: %s", host, error)
            continue
        found |= dict.fromkeys((str(address[4][0]) for address in addresses), limit)
    return found


def _moved_along(told: Listener, first: Listener, now: Listener) -> Listener:
    host = now.host if told.host == first.host else told.host
    port = now.port if told.port == first.port else told.port
    return told._replace(host=host, port=port)


def _too_early(exchange: Exchange, frame: memoryview) -> None:
    raise AssertionError("nobody is let in before `accept`")


def network_limits(settings: BrokerSettings) -> NetworkLimits:
    """The settings of the network room."""
    queued, send_path = settings.queued_max_request_bytes, settings.minikafka_send_path
    return NetworkLimits(
        request_max_bytes=settings.socket_request_max_bytes,
        queued_max_bytes=queued if queued > 0 else DEFAULT_QUEUED_MAX_BYTES,
        idle_ms=settings.connections_max_idle_ms,
        send_path=cast("SendPath", "auto" if send_path == "pipe" else send_path),
        max_connections=settings.max_connections,
        max_connection_creation_rate=settings.max_connection_creation_rate,
        max_connections_per_ip=settings.max_connections_per_ip,
        max_connections_per_ip_overrides=settings.max_connections_per_ip_overrides,
        send_buffer_bytes=_chosen(settings, "socket.send.buffer.bytes", OS_DEFAULT),
        receive_buffer_bytes=_chosen(settings, "socket.receive.buffer.bytes", OS_DEFAULT),
        listen_backlog=_chosen(settings, "socket.listen.backlog.size", LISTEN_BACKLOG),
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


def _chosen(settings: BrokerSettings, key: str, otherwise: int) -> int:
    """What somebody has set for a socket, or else a better value than Kafka's default.

    With Kafka's buffers of 100 KiB, which switch the kernel's tuning off, a megabyte takes several
    turns of the loop. Its backlog of 50 needs a thread that does nothing but accept.
    """
    return int(settings.value(key)) if key in settings.originals else otherwise

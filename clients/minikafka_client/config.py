"""What every client can be told; durations in ms, as Kafka's settings of the same names."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, Final, NamedTuple, cast

from minikafka_client.errors import ConfigError
from minikafka_client.observability.tracing import Tracer
from minikafka_client.security.settings import Security, SecurityOptions

_MAX_IDLE: Final = "connections_max_idle_ms"


class ConnectionOptions(SecurityOptions, total=False):
    """Keyword arguments of every client; the defaults are those of `ClientConfig`."""

    client_id: str
    request_timeout_ms: float
    connect_timeout_ms: float
    close_timeout_ms: float
    retry_backoff_ms: float
    retry_backoff_max_ms: float
    reconnect_backoff_ms: float
    reconnect_backoff_max_ms: float
    metadata_max_age_ms: float
    connections_max_idle_ms: float | None
    socket_keepalive_enable: bool
    allow_auto_create_topics: bool
    tracer: Tracer | None


class CallOptions(ConnectionOptions, total=False):
    """Those of consumer and admin, whose calls have a timeout in common."""

    api_timeout_ms: float


class ClientConfig(NamedTuple):
    """The part of the options that producer, consumer and admin have in common."""

    bootstrap: tuple[tuple[str, int], ...]
    client_id: str = "minikafka-client"
    request_timeout_ms: float = 30_000
    """How long one request may go unanswered before its connection is given up."""
    api_timeout_ms: float = 60_000
    """How long a call that may try several times takes at most (default.api.timeout.ms)."""
    connect_timeout_ms: float = 10_000
    """How long a connection may take to come about, and so the client to start."""
    close_timeout_ms: float = 5_000
    """How long `close` takes at most to finish what is open."""
    retry_backoff_ms: float = 100
    retry_backoff_max_ms: float = 1_000
    reconnect_backoff_ms: float = 50
    reconnect_backoff_max_ms: float = 1_000
    metadata_max_age_ms: float = 300_000
    allow_auto_create_topics: bool = True
    tracer: Tracer | None = None
    security: Security = Security()
    connections_max_idle_ms: float | None = 540_000
    """An unused connection is closed after this long; never with None, 0 or -1."""
    socket_keepalive_enable: bool = True

    @classmethod
    def of(cls, bootstrap: str | Iterable[str], options: Mapping[str, Any]) -> ClientConfig:
        """The config for a constructor's arguments. Raises ConfigError."""
        for name, value in options.items():
            if name.endswith("_ms") and not (name == _MAX_IDLE and value in (None, -1)):
                at_least(name, value, 0)
        if not isinstance(options.get("client_id"), str | None):
            raise ConfigError(f"client_id is {options['client_id']!r}, a string is needed")
        tracer = options.get("tracer")
        if isinstance(tracer, type) or not isinstance(tracer, Tracer | None):
            raise ConfigError(f"tracer is {tracer!r}: pass an object such as W3CTracer()")
        security = Security.of(cast("SecurityOptions", options))
        others = {k: v for k, v in options.items() if k not in SecurityOptions.__annotations__}
        return cls(parse_bootstrap(bootstrap), security=security, **others)

    @property
    def request_timeout_s(self) -> float:
        """`request_timeout_ms` in seconds."""
        return self.request_timeout_ms / 1000

    @property
    def api_timeout_s(self) -> float:
        """`api_timeout_ms` in seconds."""
        return self.api_timeout_ms / 1000

    @property
    def connect_timeout_s(self) -> float:
        """`connect_timeout_ms` in seconds, never more than a whole call may take."""
        return min(self.connect_timeout_ms, self.api_timeout_ms) / 1000


def parse_bootstrap(servers: str | Iterable[str]) -> tuple[tuple[str, int], ...]:
    """`host:port` texts, comma-separated or several, as (host, port). Raises ConfigError."""
    if not isinstance(servers, Iterable):
        raise ConfigError(f"bootstrap is {servers!r}: 'host:port', or several")
    texts = servers.split(",") if isinstance(servers, str) else list(servers)
    found = []
    for text in texts:
        host, colon, port = str(text).strip().rpartition("://")[2].rpartition(":")
        if not colon or not port.isdecimal() or not 0 < int(port) < 65536:
            raise ConfigError(f"bootstrap server {text!r} is not host:port")
        if not all(0 < len(label) < 64 for label in host.removesuffix(".").split(".")) and host:
            raise ConfigError(f"bootstrap server {text!r} has no valid host name")
        found.append((host.strip("[]"), int(port)))
    if not found:
        raise ConfigError("no bootstrap server")
    return tuple(found)


def at_least(name: str, value: float, least: float) -> None:
    """Raises ConfigError when a number is too small."""
    if not isinstance(value, int | float):
        raise ConfigError(f"{name} is {value!r}, a number is needed")
    if value < least:
        raise ConfigError(f"{name} is {value:g}, at least {least:g} is needed")

"""The options that all clients share. Durations are in milliseconds, as in Kafka's settings."""

from collections.abc import Iterable, Mapping
from typing import Any, Final, NamedTuple, cast

from minikafka_client.errors import ConfigError
from minikafka_client.observability.tracing import Tracer
from minikafka_client.security.settings import Security, SecurityOptions

_MAX_IDLE: Final = "connections_max_idle_ms"


class ConnectionOptions(SecurityOptions, total=False):
    """The keyword arguments that every client accepts, in addition to `SecurityOptions`.

    The option names of other Kafka clients are accepted too; see docs/reference/client-names.md.

    Attributes:
        client_id: The name under which brokers log the client and apply quotas. Defaults to
            `minikafka-producer`, `minikafka-consumer` or `minikafka-admin`.
        request_timeout_ms: How long the client waits for a response while no data is transferred,
            before it closes the connection. Defaults to 30,000.
        connect_timeout_ms: The time limit for opening a connection, and for all steps of `start`
            together, which get up to four times as long for distant brokers. Defaults to 10,000.
        close_timeout_ms: The time limit for finishing pending work in `close`. Defaults to 5,000.
            A producer can extend the default (docs/reference/api/producer.md#closing).
        retry_backoff_ms: The delay before the first retry of a request. It doubles with each
            further retry. Defaults to 100.
        retry_backoff_max_ms: The upper limit of the retry delay. Defaults to 1,000.
        reconnect_backoff_ms: The delay after a failed connection attempt. It doubles with each
            further failure. Defaults to 50.
        reconnect_backoff_max_ms: The upper limit of the reconnect delay. Defaults to 1,000.
        metadata_max_age_ms: The longest time between metadata refreshes. Defaults to 300,000.
        connections_max_idle_ms: The time after which an unused connection is closed. None, 0 or -1
            keeps connections open. Defaults to 540,000.
        socket_keepalive_enable: Whether to send TCP keepalive probes. Defaults to True.
        allow_auto_create_topics: Whether a broker may create a missing topic that the client uses,
            if the broker's `auto.create.topics.enable` is on. Defaults to True.
        tracer: A `Tracer` that propagates trace context in record headers. Defaults to None.
    """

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
    """The keyword arguments of consumers and the admin client, in addition to `ConnectionOptions`.

    Attributes:
        api_timeout_ms: The default time limit of a method call, including its retries. This is
            Kafka's `default.api.timeout.ms`. Defaults to 60,000.
    """

    api_timeout_ms: float


class ClientConfig(NamedTuple):
    """The validated options that all clients share. `CallOptions` documents the fields."""

    bootstrap: tuple[tuple[str, int], ...]
    client_id: str = "minikafka-client"
    request_timeout_ms: float = 30_000
    api_timeout_ms: float = 60_000
    connect_timeout_ms: float = 10_000
    close_timeout_ms: float = 5_000
    retry_backoff_ms: float = 100
    retry_backoff_max_ms: float = 1_000
    reconnect_backoff_ms: float = 50
    reconnect_backoff_max_ms: float = 1_000
    metadata_max_age_ms: float = 300_000
    allow_auto_create_topics: bool = True
    tracer: Tracer | None = None
    security: Security = Security()
    connections_max_idle_ms: float | None = 540_000
    socket_keepalive_enable: bool = True
    to_controllers: bool = False
    transaction_wait_s: float = 75
    """For how long an open transaction may block a read to the end, unless `api_timeout_ms` is
    given. By default, a broker aborts a crashed producer's transaction after 60 to 70 seconds.
    """

    @classmethod
    def of(cls, bootstrap: str | Iterable[str], options: Mapping[str, Any]) -> ClientConfig:
        """Build the config from a constructor's arguments, or raise ConfigError."""
        for name, value in options.items():
            if name.endswith("_ms") and not (name == _MAX_IDLE and value in (None, -1)):
                at_least(name, value, 0)
        if not isinstance(options.get("client_id"), str | None):
            raise ConfigError(f"client_id is {options['client_id']!r}, but must be a string")
        tracer = options.get("tracer")
        if isinstance(tracer, type) or not isinstance(tracer, Tracer | None):
            raise ConfigError(
                f"tracer is {tracer!r}, but must be a tracer object such as W3CTracer()"
            )
        security = Security.of(cast("SecurityOptions", options))
        others = {k: v for k, v in options.items() if k not in SecurityOptions.__annotations__}
        if "api_timeout_ms" in options:
            others["transaction_wait_s"] = options["api_timeout_ms"] / 1000
        return cls(parse_bootstrap(bootstrap), security=security, **others)

    @property
    def request_timeout_s(self) -> float:
        return self.request_timeout_ms / 1000

    @property
    def api_timeout_s(self) -> float:
        return self.api_timeout_ms / 1000

    @property
    def connect_timeout_s(self) -> float:
        """The connect timeout in seconds, capped at `api_timeout_ms`."""
        return min(self.connect_timeout_ms, self.api_timeout_ms) / 1000


def parse_bootstrap(servers: str | Iterable[str]) -> tuple[tuple[str, int], ...]:
    """Parse a comma-separated string or a list of `host:port` addresses into (host, port) pairs.

    As in Java, `:9092` means this machine. Raise ConfigError if an address is malformed or if there
    is none.
    """
    if not isinstance(servers, Iterable):
        raise ConfigError(f"bootstrap is {servers!r}: pass 'host:port' or a list of such addresses")
    texts = servers.split(",") if isinstance(servers, str) else list(servers)
    found = []
    for text in texts:
        host, colon, port = str(text).strip().rpartition("://")[2].rpartition(":")
        if not colon or not port.isdecimal() or not 0 < int(port) < 65536:
            raise ConfigError(f"bootstrap server {text!r} is not host:port")
        if not all(0 < len(label) < 64 for label in host.removesuffix(".").split(".")) and host:
            raise ConfigError(f"bootstrap server {text!r} has no valid host name")
        found.append((host.strip("[]") or "localhost", int(port)))
    if not found:
        raise ConfigError("no bootstrap server was given: pass 'host:port'")
    return tuple(found)


def at_least(name: str, value: float, least: float) -> None:
    """Raise ConfigError unless the option `name` is a number that is at least `least`."""
    if not isinstance(value, int | float):
        raise ConfigError(f"{name} is {value!r}, but must be a number")
    if not value >= least:  # NaN fails every comparison.
        raise ConfigError(f"{name} is {value:g}, but must be at least {least:g}")

"""The settings of a node's listeners, advertised addresses and connection limits.

`listeners` defines the sockets, `listener.security.protocol.map` sets the security protocol of
each, and `advertised.listeners` sets the addresses that clients receive (KIP-103). Listener names
are always converted to uppercase.
"""

from collections.abc import Mapping
from types import MappingProxyType
from typing import Final, NamedTuple

from minikafka.server.settings.declare import Declared, SettingError, filled, optional, setting
from minikafka.server.settings.kinds import (
    BOOLEAN,
    INT,
    INT_MAX,
    LIST,
    LIST_TYPE,
    LONG,
    STRING,
    Kind,
    parse_list,
)

SECURITY_PROTOCOLS: Final = ("PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL")
DEFAULT_PROTOCOL_MAP: Final = (
    "SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT"
)
#: The default limit on the total size of requests in memory. Kafka has no limit by default.
QUEUED_REQUEST_BYTES: Final = 256 * 1024 * 1024

_HOST_LETTERS: Final = frozenset(
    "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-%._:"
)


class Listener(NamedTuple):
    """One listener endpoint. An empty `host` means all interfaces."""

    name: str
    host: str
    port: int
    security_protocol: str

    @property
    def address(self) -> str:
        """The listener in the form `NAME://host:port`, with an IPv6 address in brackets."""
        host = f"[{self.host}]" if ":" in self.host else self.host
        return f"{self.name}://{host}:{self.port}"


def parse_host_and_port(text: str) -> tuple[str, int] | None:
    """Parse `host:port`, `:port` or `[IPv6 address]:port`. Return None if the text is invalid."""
    host, colon, port = text.rpartition(":")
    digits = port.removeprefix("-")
    if not colon or not (digits.isascii() and digits.isdecimal()):
        return None
    bare = host.removeprefix("[").removesuffix("]")
    if not set(bare) <= _HOST_LETTERS:
        return None
    return bare, int(port)


def parse_listeners(text: str) -> tuple[Listener, ...]:
    """Parse a comma-separated list of `NAME://host:port`.

    The security protocol is left empty unless the listener is named after a protocol.
    """
    listeners = []
    for word in parse_list(text):
        name, slashes, rest = word.partition("://")
        endpoint = parse_host_and_port(rest) if slashes else None
        if endpoint is None or not 0 <= endpoint[1] <= 65535:
            raise ValueError(f"Unable to parse {word} to a broker endpoint")
        name = name.upper()
        protocol = name if name in SECURITY_PROTOCOLS else ""
        listeners.append(Listener(name, *endpoint, protocol))
    return tuple(listeners)


def listeners_text(listeners: tuple[Listener, ...]) -> str:
    """Format listeners as the comma-separated list that a properties file would contain."""
    return ",".join(listener.address for listener in listeners)


LISTENERS: Final = Kind[tuple[Listener, ...]]("list", LIST_TYPE, parse_listeners, listeners_text)


def parse_protocol_map(text: str) -> dict[str, str]:
    """Parse a comma-separated list of `NAME:PROTOCOL` into a dict from listener name
    to protocol.
    """
    protocols = {}
    for word in parse_list(text):
        name, colon, protocol = word.rpartition(":")
        if not colon or protocol.strip().upper() not in SECURITY_PROTOCOLS:
            raise SettingError(
                "listener.security.protocol.map",
                text,
                f"NAME:PROTOCOL pairs, PROTOCOL one of {', '.join(SECURITY_PROTOCOLS)}",
            )
        protocols[name.strip().upper()] = protocol.strip().upper()
    return protocols


def parse_overrides(text: str) -> Mapping[str, int]:
    """Parse a comma-separated list of `host:count` into a dict from host to connection limit."""
    overrides = {}
    for word in parse_list(text):
        host, _, count = word.rpartition(":")
        if not host or not count.isdecimal():
            raise ValueError(f"Each entry should be in the form `host:count`, not {word}")
        overrides[host] = int(count)
    return overrides


OVERRIDES: Final = Kind[Mapping[str, int]](
    "string",
    STRING.config_type,
    parse_overrides,
    lambda overrides: ",".join(f"{host}:{count}" for host, count in overrides.items()),
)


class ListenerSettings(Declared):
    """The settings of listeners, connection limits and request memory."""

    listeners = setting(
        "listeners",
        (Listener("PLAINTEXT", "", 9092, "PLAINTEXT"),),
        kind=LISTENERS,
        allow_empty=False,
        dynamic="per-broker",
        doc="The sockets to listen on, NAME://host:port each. No host or 0.0.0.0 means all "
        "interfaces, port 0 a free one. A name that is no security protocol needs an entry in "
        "listener.security.protocol.map. On a running broker clients' listeners open, move and "
        "close at once, and clients are told; the controllers' follow at the next start.",
    )
    advertised_listeners = filled(
        "advertised.listeners",
        kind=LISTENERS,
        allow_empty=False,
        doc="The addresses that clients and other nodes are told to connect to. When unset, a "
        "listener without a host is advertised to each client as the address by which that client "
        "came; one with a host as that host.",
    )
    listener_security_protocol_map = setting(
        "listener.security.protocol.map",
        DEFAULT_PROTOCOL_MAP,
        kind=STRING,
        dynamic="per-broker",
        doc="NAME:PROTOCOL pairs: which security protocol a listener speaks. Controller listeners "
        "that are not mapped are plaintext as long as no other protocol is in use.",
    )
    inter_broker_listener_name = filled(
        "inter.broker.listener.name",
        kind=STRING,
        doc="The listener over which brokers replicate from each other. Unset: the listener named "
        "like security.inter.broker.protocol. Only one of the two may be set.",
    )
    security_inter_broker_protocol = setting(
        "security.inter.broker.protocol",
        "PLAINTEXT",
        kind=STRING,
        one_of=SECURITY_PROTOCOLS,
        doc="The security protocol between brokers, where inter.broker.listener.name is unset.",
    )
    controller_listener_names = filled(
        "controller.listener.names",
        kind=LIST,
        required=True,
        allow_empty=False,
        doc="The listeners of the controllers. A broker connects to the first of them; a node with "
        "the controller role listens on all of them.",
    )
    socket_request_max_bytes = setting(
        "socket.request.max.bytes",
        104857600,
        kind=INT,
        at_least=1,
        hostile=(1024, 65536, 104857600),
        doc="The largest request; a connection that announces a larger one is closed.",
    )
    queued_max_request_bytes = setting(
        "queued.max.request.bytes",
        QUEUED_REQUEST_BYTES,
        kind=LONG,
        hostile=(104857600, QUEUED_REQUEST_BYTES),
        doc="Bytes of all received and not yet answered requests together; beyond it connections "
        "are not read any further. -1: no bound, which is Kafka's default where ours is 256 MiB.",
    )
    queued_max_requests = setting(
        "queued.max.requests",
        500,
        kind=INT,
        at_least=1,
        acted_upon=False,
        doc="Kafka's bound on requests waiting for a handler thread. There are no such threads.",
    )
    connections_max_idle_ms = setting(
        "connections.max.idle.ms",
        600000,
        kind=LONG,
        hostile=(1000, 10000, 600000),
        doc="A connection on which no whole request came for this long is closed. -1: never.",
    )
    max_connections = setting(
        "max.connections",
        INT_MAX,
        kind=INT,
        at_least=0,
        dynamic="cluster-wide",
        doc="Connections of this broker at a time; more wait until others have gone. With the "
        "prefix listener.name.NAME. those of one listener. The listener between brokers is "
        "not held up by the others.",
    )
    max_connections_per_ip = setting(
        "max.connections.per.ip",
        INT_MAX,
        kind=INT,
        at_least=0,
        dynamic="cluster-wide",
        doc="Connections that this broker accepts from one address at a time; more are closed.",
    )
    max_connections_per_ip_overrides = setting(
        "max.connections.per.ip.overrides",
        MappingProxyType({}),
        kind=OVERRIDES,
        dynamic="cluster-wide",
        doc="Exceptions to max.connections.per.ip: host:count,host:count.",
    )
    max_connection_creation_rate = setting(
        "max.connection.creation.rate",
        INT_MAX,
        kind=INT,
        at_least=0,
        dynamic="cluster-wide",
        doc="New connections per second that this broker accepts on average; more wait. With the "
        "prefix listener.name.NAME. those of one listener.",
    )
    quota_window_num = setting(
        "quota.window.num",
        11,
        kind=INT,
        at_least=1,
        doc="Samples from which the rates of clients and of new connections are computed.",
    )
    quota_window_size_seconds = setting(
        "quota.window.size.seconds",
        1,
        kind=INT,
        at_least=1,
        doc="The time that such a sample covers.",
    )
    controller_quota_window_num = setting(
        "controller.quota.window.num",
        11,
        kind=INT,
        at_least=1,
        doc="For how many samples a client may save up its controller_mutation_rate.",
    )
    controller_quota_window_size_seconds = setting(
        "controller.quota.window.size.seconds",
        1,
        kind=INT,
        at_least=1,
        doc="The time that such a sample covers.",
    )
    socket_listen_backlog_size = setting(
        "socket.listen.backlog.size",
        50,
        kind=INT,
        at_least=1,
        doc="Connections that the kernel queues until they are accepted; 4096 where it is not "
        "given, or as many as the system allows.",
    )
    socket_send_buffer_bytes = setting(
        "socket.send.buffer.bytes",
        102400,
        kind=INT,
        doc="SO_SNDBUF of accepted connections; the system's default where it is not given, or -1.",
    )
    socket_receive_buffer_bytes = setting(
        "socket.receive.buffer.bytes",
        102400,
        kind=INT,
        doc="SO_RCVBUF of accepted connections; the system's default where it is not given, or -1.",
    )
    connection_failed_authentication_delay_ms = setting(
        "connection.failed.authentication.delay.ms",
        100,
        kind=INT,
        at_least=0,
        doc="How long a failed authentication waits for its answer; at most the idle time.",
    )
    connections_max_reauth_ms = setting(
        "connections.max.reauth.ms",
        0,
        kind=LONG,
        doc="After this long a SASL client must authenticate again (KIP-368). 0: never.",
    )
    early_start_listeners = optional(
        "early.start.listeners",
        kind=LIST,
        acted_upon=False,
        doc="Listeners that open before the ACLs are loaded. Here the controllers' always do.",
    )
    minikafka_send_path = setting(
        "minikafka.send.path",
        "auto",
        kind=STRING,
        one_of=("auto", "write", "sendfile", "pipe"),
        internal=True,
        hostile=("auto", "write"),
        doc="How fetched data leaves: write reads the file and writes the socket, sendfile leaves "
        "the copying to the kernel, auto chooses by size; pipe is the same as auto.",
    )
    minikafka_uvloop_enable = setting(
        "minikafka.uvloop.enable",
        True,
        kind=BOOLEAN,
        internal=True,
        doc="Run on uvloop where it is installed; else, or when false, on asyncio's own loop.",
    )

"""The settings of a node's listeners, advertised addresses and connection limits.

`listeners` defines the sockets, `listener.security.protocol.map` sets the security protocol of
each, and `advertised.listeners` sets the addresses that clients receive (KIP-103). Listener names
are always converted to uppercase.
"""

from collections.abc import Mapping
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
    parse_map,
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
    for name, protocol in parse_map(text):
        if not name or protocol.upper() not in SECURITY_PROTOCOLS:
            raise SettingError(
                "listener.security.protocol.map",
                text,
                "must be NAME:PROTOCOL pairs, where PROTOCOL is one of "
                f"{', '.join(SECURITY_PROTOCOLS)}",
            )
        protocols[name.upper()] = protocol.upper()
    return protocols


def parse_overrides(text: str) -> Mapping[str, int]:
    """Parse a comma-separated list of `host:count` into a dict from host to connection limit."""
    overrides = {}
    for host, count in parse_map(text):
        if not host or not count.removeprefix("+").isdecimal():
            word = f"{host}:{count}" if host else count
            raise ValueError(f"Write every limit as `host:count`, not {word}")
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
        doc="The sockets to listen on, each as NAME://host:port. An empty host or 0.0.0.0 means "
        "all interfaces, and port 0 picks a free port. A listener whose name is not the "
        "name of a security protocol needs an entry in listener.security.protocol.map. On a "
        "running broker, changes to client listeners take effect and are advertised "
        "immediately. Controller listeners always use the addresses in the node's static "
        "settings. Outside the container image, the default host is 127.0.0.1 unless "
        "process.roles or advertised.listeners is set.",
    )
    advertised_listeners = filled(
        "advertised.listeners",
        kind=LISTENERS,
        allow_empty=False,
        doc="The addresses that clients and other nodes receive in metadata. If this setting is "
        "not configured, each listener is advertised with the host that it has in the "
        '"listeners" setting. If a listener has no host there, each client receives the '
        "address to which that client connected.",
    )
    listener_security_protocol_map = setting(
        "listener.security.protocol.map",
        DEFAULT_PROTOCOL_MAP,
        kind=STRING,
        dynamic="per-broker",
        doc="The security protocol of each listener, as NAME:PROTOCOL pairs. If this setting is "
        "not configured, controller listeners use PLAINTEXT as long as no listener uses "
        "another protocol.",
    )
    inter_broker_listener_name = filled(
        "inter.broker.listener.name",
        kind=STRING,
        doc="The listener that brokers use to replicate from each other. The default is the "
        "listener whose name is the value of security.inter.broker.protocol. Do not "
        "configure both settings.",
    )
    security_inter_broker_protocol = setting(
        "security.inter.broker.protocol",
        "PLAINTEXT",
        kind=STRING,
        one_of=SECURITY_PROTOCOLS,
        doc="The security protocol that brokers use to connect to each other. It applies only "
        "if inter.broker.listener.name is not set.",
    )
    controller_listener_names = filled(
        "controller.listener.names",
        kind=LIST,
        required=True,
        allow_empty=False,
        doc="The names of the controller listeners. A broker uses the first listener in the "
        "list to connect to the controllers. A controller listens on all of them.",
    )
    socket_request_max_bytes = setting(
        "socket.request.max.bytes",
        104857600,
        kind=INT,
        at_least=1,
        doc="The maximum size of a request in bytes. If a request's size prefix is larger, the "
        "node closes the connection.",
    )
    queued_max_request_bytes = setting(
        "queued.max.request.bytes",
        QUEUED_REQUEST_BYTES,
        kind=LONG,
        doc="The limit on the total size of requests that were received but not yet answered. "
        "At the limit, the node stops reading from connections. In Kafka, the default is "
        "-1, which means no limit. minikafka always has a limit, and uses its default if the "
        "value is 0 or negative. The default shrinks if minikafka.memory.limit.bytes is below "
        "1 GiB.",
    )
    queued_max_requests = setting(
        "queued.max.requests",
        500,
        kind=INT,
        at_least=1,
        acted_upon=False,
        doc="Kafka's limit on the number of requests that wait for a handler thread. minikafka has "
        "no handler threads.",
    )
    connections_max_idle_ms = setting(
        "connections.max.idle.ms",
        600000,
        kind=LONG,
        doc="The node closes a connection on which it has received no complete request for this "
        "long. -1 disables the timeout.",
    )
    max_connections = setting(
        "max.connections",
        INT_MAX,
        kind=INT,
        at_least=0,
        dynamic="cluster-wide",
        doc="The maximum number of open connections to this broker. Further connections wait "
        "until others close, except on the inter-broker listener. With the prefix "
        '"listener.name.NAME.", this setting limits a single listener.',
    )
    max_connections_per_ip = setting(
        "max.connections.per.ip",
        INT_MAX,
        kind=INT,
        at_least=0,
        dynamic="cluster-wide",
        doc="The maximum number of open connections from one IP address. The broker closes further "
        "connections.",
    )
    max_connections_per_ip_overrides = setting(
        "max.connections.per.ip.overrides",
        frozendict(),
        kind=OVERRIDES,
        dynamic="cluster-wide",
        doc="Connection limits for individual hosts, as comma-separated host:count pairs. For "
        "these hosts, they override max.connections.per.ip.",
    )
    max_connection_creation_rate = setting(
        "max.connection.creation.rate",
        INT_MAX,
        kind=INT,
        at_least=0,
        dynamic="cluster-wide",
        doc="The average number of new connections per second that this broker accepts. Further "
        'connections wait. With the prefix "listener.name.NAME.", this setting limits a '
        "single listener.",
    )
    quota_window_num = setting(
        "quota.window.num",
        11,
        kind=INT,
        at_least=1,
        doc="The number of time windows over which the broker measures rates for client quotas "
        "and connection limits.",
    )
    quota_window_size_seconds = setting(
        "quota.window.size.seconds",
        1,
        kind=INT,
        at_least=1,
        doc="The length of each time window in which the broker measures rates for client "
        "quotas and connection limits.",
    )
    controller_quota_window_num = setting(
        "controller.quota.window.num",
        11,
        kind=INT,
        at_least=1,
        doc="The number of time windows over which a client can save up unused "
        "controller_mutation_rate quota. That quota limits how fast the client can create "
        "and delete partitions.",
    )
    controller_quota_window_size_seconds = setting(
        "controller.quota.window.size.seconds",
        1,
        kind=INT,
        at_least=1,
        doc="The length of each time window in which usage of the controller_mutation_rate "
        "quota is measured.",
    )
    socket_listen_backlog_size = setting(
        "socket.listen.backlog.size",
        50,
        kind=INT,
        at_least=1,
        doc="The number of connections that the kernel queues until the node accepts them. If "
        "this setting is not configured, minikafka uses 4096, or the operating system's "
        "limit if that is lower.",
    )
    socket_send_buffer_bytes = setting(
        "socket.send.buffer.bytes",
        102400,
        kind=INT,
        doc="The size of the socket send buffer (SO_SNDBUF) for connections that the node "
        "accepts. If this setting is not configured or is -1, minikafka uses the system's "
        "default.",
    )
    socket_receive_buffer_bytes = setting(
        "socket.receive.buffer.bytes",
        102400,
        kind=INT,
        doc="The size of the socket receive buffer (SO_RCVBUF) for connections that the node "
        "accepts. If this setting is not configured or is -1, minikafka uses the system's "
        "default.",
    )
    connection_failed_authentication_delay_ms = setting(
        "connection.failed.authentication.delay.ms",
        100,
        kind=INT,
        at_least=0,
        doc="How long the node delays its response to a failed authentication. The delay must "
        "be less than connections.max.idle.ms.",
    )
    connections_max_reauth_ms = setting(
        "connections.max.reauth.ms",
        0,
        kind=LONG,
        doc="The time after which a SASL client must reauthenticate (KIP-368). 0 disables "
        "reauthentication.",
    )
    early_start_listeners = optional(
        "early.start.listeners",
        kind=LIST,
        acted_upon=False,
        doc="The listeners that Kafka opens before it has loaded the ACLs. minikafka always "
        "opens the controller listeners at that early stage.",
    )
    minikafka_ignore_dynamic_network_configs = setting(
        "minikafka.ignore.dynamic.network.configs",
        False,
        kind=BOOLEAN,
        internal=True,
        doc="Whether the node ignores its dynamic configs for TLS, SASL, listeners and connection "
        "limits, and uses its static settings instead. Set it only while you correct dynamic "
        "configs that lock you or the node out.",
    )
    minikafka_send_path = setting(
        "minikafka.send.path",
        "auto",
        kind=STRING,
        one_of=("auto", "write", "sendfile", "pipe"),
        internal=True,
        doc='How the broker sends fetched data. With "write", the broker reads the log file and '
        'writes the data to the socket. With "sendfile", the kernel copies the data. With '
        '"auto" or "pipe", the broker chooses one of these methods based on the size of the '
        "response.",
    )
    minikafka_uvloop_enable = setting(
        "minikafka.uvloop.enable",
        True,
        kind=BOOLEAN,
        internal=True,
        doc="Whether the node uses the uvloop event loop. If this setting is false or uvloop is "
        "not installed, the node uses asyncio's default event loop.",
    )

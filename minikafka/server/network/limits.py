"""The limits on request sizes, connection counts and idle times that a server enforces."""

from collections.abc import Mapping
from typing import Literal, NamedTuple

SendPath = Literal["auto", "write", "sendfile"]

UNLIMITED = 2**31 - 1
OS_DEFAULT = -1
LISTEN_BACKLOG = 4096
"""The default limit on Linux for the queue of connections that have not been accepted yet.

A client that does not fit into the queue retries after one second.
"""


class ListenerLimits(NamedTuple):
    """The connection limits of one listener, from the settings prefixed `listener.name.NAME.`."""

    max_connections: int
    max_connection_creation_rate: int


class NetworkLimits:
    """The limits of a `Server`. They are read on each use, so assignments take effect immediately.

    - `request_max_bytes` is `socket.request.max.bytes`. A larger frame closes the connection.
    - `queued_max_bytes` is `queued.max.request.bytes`, the total size of all request buffers. It is
      at least `request_max_bytes`. The default is 256 MiB, whereas Kafka has no limit.
    - `idle_ms` is `connections.max.idle.ms`.
    - `send_path` selects how file regions are sent. "auto" chooses by response size (see
      `region_sender`). "sendfile" falls back to "write" if the transport or the file does not
      support it.
    - `max_connections`, `max_connection_creation_rate`, `max_connections_per_ip` and
      `max_connections_per_ip_overrides` are the Kafka settings with these names (see
      `connection_quotas`). `listeners` overrides the first two per listener.
    - `inter_broker_listener` is the listener that is exempt from the broker-wide limits.
    - `quota_sample_count` and `quota_sample_ms` define the window for measuring rates
      (`quota.window.num` and `quota.window.size.seconds`).
    - `send_buffer_bytes` and `receive_buffer_bytes` are `socket.{send,receive}.buffer.bytes`. The
      values 0 and -1 keep the operating system's default.
    - `listen_backlog` is `socket.listen.backlog.size`.
    - `produces_in_flight_max` is the number of Produce requests per connection that may wait for
      a flush or for replication. A long queue also needs spare request memory (see `exchange`).
    - `sasl_share` and `handshake_share` scale the limits in `sasl_gate` and `handshakes` down, for
      a node with little memory. They are read only when the server is created.
    """

    def __init__(
        self,
        *,
        request_max_bytes: int = 100 << 20,
        queued_max_bytes: int = 256 << 20,
        idle_ms: int = 600_000,
        send_path: SendPath = "auto",
        max_connections: int = UNLIMITED,
        max_connection_creation_rate: int = UNLIMITED,
        max_connections_per_ip: int = UNLIMITED,
        max_connections_per_ip_overrides: Mapping[str, int] | None = None,
        send_buffer_bytes: int = OS_DEFAULT,
        receive_buffer_bytes: int = OS_DEFAULT,
        listen_backlog: int = LISTEN_BACKLOG,
        produces_in_flight_max: int = 4096,
        listeners: Mapping[str, ListenerLimits] | None = None,
        inter_broker_listener: str | None = None,
        quota_sample_count: int = 11,
        quota_sample_ms: int = 1000,
        sasl_share: float = 1.0,
        handshake_share: float = 1.0,
    ) -> None:
        self.request_max_bytes = request_max_bytes
        self.queued_max_bytes = queued_max_bytes
        self.idle_ms = idle_ms
        self.send_path: SendPath = send_path
        self.max_connections = max_connections
        self.max_connection_creation_rate = max_connection_creation_rate
        self.max_connections_per_ip = max_connections_per_ip
        self.max_connections_per_ip_overrides = max_connections_per_ip_overrides or {}
        self.send_buffer_bytes = send_buffer_bytes
        self.receive_buffer_bytes = receive_buffer_bytes
        self.listen_backlog = listen_backlog
        self.produces_in_flight_max = produces_in_flight_max
        self.listeners = listeners or {}
        self.inter_broker_listener = inter_broker_listener
        self.quota_sample_count = quota_sample_count
        self.quota_sample_ms = quota_sample_ms
        self.sasl_share = sasl_share
        self.handshake_share = handshake_share

    def connections_allowed_from(self, ip: str) -> int:
        """Return the maximum number of connections from one IP address."""
        return self.max_connections_per_ip_overrides.get(ip, self.max_connections_per_ip)

    def of_listener(self, name: str) -> ListenerLimits:
        """Return the listener's own limits, or the broker-wide limits if it has none."""
        found = self.listeners.get(name)
        return found or ListenerLimits(self.max_connections, self.max_connection_creation_rate)

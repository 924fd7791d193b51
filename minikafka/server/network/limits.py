"""What a server allows its peers: sizes, counts and times, one attribute per setting of Kafka."""

from collections.abc import Mapping
from typing import Literal, NamedTuple

SendPath = Literal["auto", "write", "sendfile"]

UNLIMITED = 2**31 - 1
OS_DEFAULT = -1
LISTEN_BACKLOG = 4096
"""As many as Linux allows by default. A client beyond it waits a second for its next SYN."""


class ListenerLimits(NamedTuple):
    """What one listener allows; the settings have the prefix `listener.name.NAME.`."""

    max_connections: int
    max_connection_creation_rate: int


class NetworkLimits:
    """The limits of one `Server`. Read when needed, so that assigning an attribute takes effect.

    - `request_max_bytes`: `socket.request.max.bytes`; a larger frame closes the connection.
    - `queued_max_bytes`: `queued.max.request.bytes`; bound of all request buffers together
      (at least `request_max_bytes`; 256 MiB here where Kafka has no bound).
    - `idle_ms`: `connections.max.idle.ms`.
    - `send_path`: how regions of files are sent; "auto" chooses by the size of the answer, see
      `region_sender`. "sendfile" is "write" where the transport or the file does not allow it.
    - `max_connections`, `max_connection_creation_rate`, `max_connections_per_ip`,
      `max_connections_per_ip_overrides`: the Kafka settings of these names, see
      `connection_quotas`. `listeners` has the first two for those that have their own.
    - `inter_broker_listener`: the one that the broker's limits spare.
    - `quota_sample_count`, `quota_sample_ms`: `quota.window.{num,size.seconds}`, by which rates
      are measured.
    - `send_buffer_bytes`, `receive_buffer_bytes`: `socket.{send,receive}.buffer.bytes`; 0 and -1
      leave the operating system's choice.
    - `listen_backlog`: `socket.listen.backlog.size`.
    - `produces_in_flight_max`: Produce requests of one connection that may wait for replication.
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
        produces_in_flight_max: int = 64,
        listeners: Mapping[str, ListenerLimits] | None = None,
        inter_broker_listener: str | None = None,
        quota_sample_count: int = 11,
        quota_sample_ms: int = 1000,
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

    def connections_allowed_from(self, ip: str) -> int:
        """How many connections one address may hold."""
        return self.max_connections_per_ip_overrides.get(ip, self.max_connections_per_ip)

    def of_listener(self, name: str) -> ListenerLimits:
        """The listener's own limits, which are the broker's where it has none."""
        found = self.listeners.get(name)
        return found or ListenerLimits(self.max_connections, self.max_connection_creation_rate)

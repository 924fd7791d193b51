"""Keeps a server's connections within their budget of file descriptors.

When the budget is used up, a new connection replaces one that has been idle for 10 s, or for 0.5 s
if it has never received a response. If there is none, the new connection waits in the kernel's
queue.

Closing new connections instead would let one client that leaks connections lock out all others for
`connections.max.idle.ms`. A default for `max.connections` would not help either: connections that
wait for that limit also hold descriptors, and leaked client connections would keep other brokers
out.

See docs/design/requests.md#file-descriptors.
"""

import asyncio
import logging
from collections.abc import Callable, Collection
from typing import Final

from minikafka.runtime.descriptors import descriptor_shares
from minikafka.runtime.system import DESCRIPTOR_LIMIT_ADVICE
from minikafka.runtime.tasks import Scope
from minikafka.server.network.connection import Connection
from minikafka.server.network.connection_quotas import ConnectionQuotas

logger = logging.getLogger("minikafka.network.descriptor_quota")

_SCAN_INTERVAL_S: Final = 0.5
_SILENT_S: Final = 0.5
"""The idle time after which a connection that never got a response may be closed to free its
descriptor.
"""
_IDLE_S: Final = 10.0
"""The idle time after which any connection may be closed to free its file descriptor.

It is longer than the interval at which clients send heartbeats.
"""
_WARN_EVERY_S: Final = 60.0


class DescriptorQuota:
    """Decides whether a descriptor is available for a new connection, and evicts idle connections.

    `count_sockets` must include the connections that wait for admission. `is_beside_broker` is true
    for the server of a controller that shares its process with a broker.
    """

    def __init__(
        self,
        connections: Collection[Connection],
        quotas: ConnectionQuotas,
        count_sockets: Callable[[], int],
    ) -> None:
        self.arriving = Scope("network", _arrival_failed)
        self.is_beside_broker = False
        self._connections = connections
        self._quotas = quotas
        self._count_sockets = count_sockets
        self._loop = asyncio.get_running_loop()
        self._idle: list[Connection] = []  # The last entry is evicted first.
        self._next_scan_s = self._next_warning_s = 0.0

    def has_capacity(self, listener: str) -> bool:
        """Return whether the server has a file descriptor left for another connection on this
        listener.

        If there are several listeners, the inter-broker listener may also use descriptors that are
        reserved for other brokers.
        """
        shares = descriptor_shares()
        allowed = shares.to_controller if self.is_beside_broker else shares.clients
        if self._quotas.is_protected(listener):
            allowed += shares.between_brokers
        return self._count_sockets() + len(self.arriving) < allowed

    def evict_idle_connection(self) -> bool:
        """Close one idle connection to free its file descriptor, and return False if no connection
        has been idle long enough.

        Connections that have never received a response are closed first, and then those that have
        been idle longest.
        """
        now = self._loop.time()
        if now >= self._next_scan_s:
            self._next_scan_s = now + _SCAN_INTERVAL_S
            self._find_idle(now)
        while self._idle:
            connection = self._idle.pop()
            if not connection.closed and _is_evictable(connection, now):
                connection.abort(
                    "the connection is idle and a new connection needs its file descriptor"
                )
                return True
        return False

    def _find_idle(self, now: float) -> None:
        open_ones = [each for each in self._connections if not each.closed]
        self._idle = [each for each in open_ones if _is_evictable(each, now)]
        self._idle.sort(key=lambda each: (each.was_answered, each.quiet_since), reverse=True)
        if now >= self._next_warning_s and open_ones:
            self._next_warning_s = now + _WARN_EVERY_S
            logger.warning(
                "this node has %d connections, the most that the limit of %d open files allows. "
                "Idle connections are being closed, and new connections must wait. "
                "%s Most connections are from %s",
                self._count_sockets() + len(self.arriving),
                descriptor_shares().limit,
                DESCRIPTOR_LIMIT_ADVICE,
                max(self._quotas.by_ip, key=self._quotas.by_ip.__getitem__),
            )


def _is_evictable(connection: Connection, now: float) -> bool:
    if connection.was_active() or connection.busy:
        connection.quiet_since = now
    return now - connection.quiet_since >= (_IDLE_S if connection.was_answered else _SILENT_S)


def _arrival_failed(name: str, error: BaseException) -> None:
    logger.warning("a connection was lost while it was being accepted: %r", error)

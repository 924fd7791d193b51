"""Queues the new connections of a listener until the connection limits admit them."""

import asyncio
from collections.abc import Callable
from typing import Final

from minikafka.server.network.connection import Connection
from minikafka.server.network.connection_quotas import ConnectionQuotas
from minikafka.server.network.mute_state import NOT_ADMITTED
from minikafka.server.network.port import Port

WAITING_MAX: Final = 500
"""The maximum number of connections that may wait on one listener. Additional connections are
closed.

Kafka leaves such connections in the kernel's queue, which `socket.listen.backlog.size` limits.
"""


class Acceptor:
    """Admits the connections of one listener in arrival order, like Kafka's Acceptor.

    A waiting connection is established, but its requests are not processed. `enter` is called when
    a waiting connection is admitted. `ports` has two entries while the listener is moving to a new
    port.
    """

    def __init__(
        self,
        name: str,
        quotas: ConnectionQuotas,
        enter: Callable[[Connection], None],
    ) -> None:
        self.name = name
        self.ports: dict[int, Port] = {}
        self.waiting: dict[Connection, None] = {}
        self._quotas = quotas
        self._enter = enter
        self._loop = asyncio.get_running_loop()
        self._first_is_recorded = False
        self._rate_timer: asyncio.TimerHandle | None = None

    def admit_or_queue(self, connection: Connection, now_ms: int) -> bool:
        """Return True if no other connection is waiting and the connection limits allow a new
        connection now.

        Otherwise, add the connection to the listener's wait queue, pause its requests, and return
        False.
        """
        if not self.waiting and self._is_next_allowed(now_ms):
            return True
        connection.mute(NOT_ADMITTED)
        self.waiting[connection] = None
        return False

    def admit_waiting(self) -> None:
        """Admit as many waiting connections as the limits allow.

        Call this when a connection has closed, a rate delay has ended, or a limit has changed.
        """
        while self.waiting and self._is_next_allowed(int(self._loop.time() * 1000)):
            connection = next(iter(self.waiting))
            del self.waiting[connection]
            self._enter(connection)

    def limits_changed(self) -> None:
        """Cancel the current connection rate delay, if any, because the rate limit may have been
        reconfigured.
        """
        if self._rate_timer is not None:
            self._rate_timer.cancel()
            self._rate_is_met()

    def close(self) -> None:
        """Close the listener's ports. The caller must close the connections that are still waiting
        for admission.
        """
        for port in self.ports.values():
            port.close()
        if self._rate_timer is not None:
            self._rate_timer.cancel()
            self._rate_timer = None

    def _is_next_allowed(self, now_ms: int) -> bool:
        """Return whether the connection count and rate limits allow the listener to admit its next
        connection now.

        If the rate limit requires a delay, start a timer that tries again after that delay.
        """
        if not self._first_is_recorded:
            wait_ms = self._quotas.record(self.name, now_ms)
            self._first_is_recorded = True
            if wait_ms:
                self._rate_timer = self._loop.call_later(wait_ms / 1000, self._rate_is_met)
        if self._rate_timer is not None or not self._quotas.has_slot(self.name):
            return False
        self._first_is_recorded = False
        return True

    def _rate_is_met(self) -> None:
        self._rate_timer = None
        self.admit_waiting()

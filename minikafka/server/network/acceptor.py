"""One listener: its ports, and the connections that wait there until the limits allow them."""

import asyncio
from collections.abc import Callable
from typing import Final

from minikafka.server.network.connection import Connection
from minikafka.server.network.connection_quotas import ConnectionQuotas
from minikafka.server.network.mute_state import NOT_ADMITTED
from minikafka.server.network.port import Port

WAITING_MAX: Final = 500
"""Connections that one listener keeps waiting; more are closed, and their clients try again.

Kafka leaves them to the kernel, whose queue is no longer than `socket.listen.backlog.size`.
"""


class Acceptor:
    """Lets connections in one by one, in the order in which they came (Kafka: Acceptor).

    Those that wait are connected, and nothing is served. `enter` is called with each whose turn has
    come later. `ports` has two while the listener moves.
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

    def may_enter_now(self, connection: Connection, now_ms: int) -> bool:
        """Whether a new connection may enter at once; else it waits."""
        if not self.waiting and self._is_next_allowed(now_ms):
            return True
        connection.mute(NOT_ADMITTED)
        self.waiting[connection] = None
        return False

    def look_again(self) -> None:
        """Let those in that may: a connection has gone, time has passed or a limit has changed."""
        while self.waiting and self._is_next_allowed(int(self._loop.time() * 1000)):
            connection = next(iter(self.waiting))
            del self.waiting[connection]
            self._enter(connection)

    def limits_changed(self) -> None:
        """The rate for which the first one waits may be another now."""
        if self._rate_timer is not None:
            self._rate_timer.cancel()
            self._rate_is_met()

    def close(self) -> None:
        """Give the ports back. Who waits is the caller's."""
        for port in self.ports.values():
            port.close()
        if self._rate_timer is not None:
            self._rate_timer.cancel()
            self._rate_timer = None

    def _is_next_allowed(self, now_ms: int) -> bool:
        """Whether the next one may enter. Where only time is missing, a timer looks again."""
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
        self.look_again()

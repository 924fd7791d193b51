"""Decides which connection an HTTP server closes when it has too many.

A connection is idle while the server waits for the client, for example for the rest of a request.
Anyone can open idle connections without authenticating, so they must never lock out other clients.
"""

from typing import Final

from minikafka.runtime.descriptors import descriptor_shares

IDLE_TIMEOUT_S: Final = 30.0
"""The time within which a client of the console or the test kit must send a complete request."""
_CONNECTIONS_MAX: Final = 1024


def default_connections_max() -> int:
    """Return a connection limit that leaves half of the file descriptors for other purposes."""
    return min(_CONNECTIONS_MAX, descriptor_shares().limit // 2)


class ConnectionTable[C]:
    """The open connections of one server, with the idle ones in the order in which they became
    idle. The table is not thread-safe.
    """

    def __init__(self, connections_max: int) -> None:
        self._connections_max = connections_max
        self._idle: dict[C, None] = {}
        self._busy: set[C] = set()

    def admit(self, connection: C) -> C | None:
        """Add a new connection as idle, and return the connection that the server must close.

        Below the limit, the result is None. At the limit, it is the connection that has been idle
        for the longest time, which is the new connection if all others are busy.
        """
        self._idle[connection] = None
        if len(self._idle) + len(self._busy) <= self._connections_max:
            return None
        oldest = next(iter(self._idle))
        del self._idle[oldest]
        return oldest

    def mark_busy(self, connection: C) -> None:
        """Mark a connection as busy because its request has fully arrived. A busy connection is
        never closed to make room for a new one.
        """
        if connection in self._idle:
            del self._idle[connection]
            self._busy.add(connection)

    def mark_idle(self, connection: C) -> None:
        """Record that the server has handled a connection's request and waits for the next one."""
        if connection in self._busy:
            self._busy.remove(connection)
            self._idle[connection] = None

    def remove(self, connection: C) -> None:
        """Forget a closed connection. Do nothing if it is not in the table."""
        self._idle.pop(connection, None)
        self._busy.discard(connection)

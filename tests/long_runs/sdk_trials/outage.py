"""Makes a broker fail in one of three ways, and restores it."""

import asyncio
import os
import signal
import socket
from contextlib import ExitStack
from enum import Enum

from harness.brokers.broker import RunningBroker


class Failure(Enum):
    KILLED = "killed"
    """Open connections are closed, and new ones are refused."""
    STOPPED = "stopped"
    """Connections stay open and new ones are accepted, but no request gets a response."""
    UNREACHABLE = "unreachable"
    """Open connections are closed, and connection attempts get no reply at all."""


class Outage:
    """One failure of the broker. `begin` may be called from any thread, and stores the time in
    `at`.
    """

    def __init__(self, broker: RunningBroker, failure: Failure) -> None:
        self.at: float | None = None
        self.failure = failure
        self._broker = broker
        self._sockets = ExitStack()
        self._loop = asyncio.get_running_loop()

    def begin(self) -> None:
        self.at = self._loop.time()
        if self.failure is Failure.STOPPED:
            os.kill(self._broker.pid, signal.SIGSTOP)
            return
        self._broker.kill()
        if self.failure is Failure.UNREACHABLE:
            # The kernel drops SYN packets for a socket whose accept queue is full.
            address = (self._broker.host, self._broker.port)
            self._sockets.enter_context(socket.create_server(address, backlog=0))
            filler = self._sockets.enter_context(socket.socket())
            filler.setblocking(False)
            filler.connect_ex(address)

    def end(self) -> None:
        self._sockets.close()
        if self.failure is Failure.STOPPED:
            os.kill(self._broker.pid, signal.SIGCONT)
        else:
            self._broker.start()

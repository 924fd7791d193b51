"""An in-memory transport that lets a test control exactly how the incoming bytes are split."""

import asyncio
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from minikafka.runtime.clock import WALL_TIME_NS
from minikafka.server.network.connection import Connection
from minikafka.server.network.server import Server


@contextmanager
def _stopped_real_clock() -> Iterator[None]:
    """Keep a stall of the machine from postponing the remaining requests of one read."""
    clock, now_ns = WALL_TIME_NS.get(), time.time_ns()
    before = WALL_TIME_NS.set((lambda: now_ns) if clock is time.time_ns else clock)
    try:
        yield
    finally:
        WALL_TIME_NS.reset(before)


class Wire(asyncio.Transport):
    """A manually driven connection to `server`. Like an event loop, it reads only if not paused."""

    def __init__(self, server: Server) -> None:
        super().__init__()
        self.connection = Connection(server, "WIRE")
        self.inbox = bytearray()
        self.outbox = bytearray()
        self.paused = False
        self.closing = False
        self.connection.connection_made(self)

    def feed(self, data: bytes) -> None:
        """Deliver `data` to the connection, in one read if its buffer is large enough."""
        self.inbox += data
        self.read()

    def read(self) -> None:
        """Pass the pending bytes to the connection until it pauses reading."""
        while self.inbox and not self.paused and not self.closing:
            buffer = self.connection.get_buffer(-1)
            assert len(buffer) > 0, "nowhere to read to, and reading is not paused"
            size = min(len(buffer), len(self.inbox))
            buffer[:size] = self.inbox[:size]
            del self.inbox[:size]
            del buffer
            with _stopped_real_clock():
                self.connection.buffer_updated(size)

    def cut(self) -> None:
        """Simulate an immediate loss of the connection."""
        if not self.closing:
            self.closing = True
            self.connection.connection_lost(None)

    def pause_reading(self) -> None:
        assert not self.paused, "paused twice"
        self.paused = True

    def resume_reading(self) -> None:
        assert self.paused, "resumed twice"
        self.paused = False

    def write(self, data: Any) -> None:
        self.outbox += data

    def close(self) -> None:
        if not self.closing:
            self.closing = True
            asyncio.get_running_loop().call_soon(self.connection.connection_lost, None)

    abort = close

    def is_closing(self) -> bool:
        return self.closing

    def get_write_buffer_size(self) -> int:
        return 0

    def set_write_buffer_limits(self, high: int | None = None, low: int | None = None) -> None:
        """Do nothing, because this transport never buffers."""

    def get_extra_info(self, name: str, default: Any = None) -> Any:
        return {"peername": ("10.0.0.1", 1), "sockname": ("10.0.0.2", 9092)}.get(name, default)

"""The writing half of a simulated connection.

Written data waits in the process until the current callback has finished. Then as much data as the
send window allows goes to the simulated kernel and crosses the link as one packet. At that point,
the sender checks that no mutable buffer was modified after `write()`, because real event loops may
also read a buffer after `write()` has returned.
"""

import asyncio
import errno
import os
import zlib
from collections import deque
from collections.abc import Callable
from typing import Any, Final

from minikafka.sim.errors import SimulationError
from minikafka.sim.process import Process
from minikafka.sim.retransmission import Flow, TcpLink

WINDOW_BYTES: Final = 256 << 10
"""The maximum number of bytes on a simulated connection that are in transit or that the peer has
not read. Further bytes stay in the writer's buffer.
"""
_HEADER_BYTES: Final = 40
HIGH_WATER: Final = 64 << 10
_RETRANSMISSION_S: Final = 0.01
_MAX_BACKOFF: Final = 90

Item = memoryview | ConnectionResetError | None
"""An item in transit on a connection: data, a reset, or None for the end of the stream."""


def reset_error() -> ConnectionResetError:
    """Return the exception that a peer receives when its connection is reset."""
    return ConnectionResetError(errno.ECONNRESET, os.strerror(errno.ECONNRESET))


class Sender:
    """Tracks the data that one end of a connection has written until the other end has read it.

    `number` identifies the connection in the trace. `deliver` passes an item to the peer's kernel.
    `on_flushed` is called whenever the process's write buffer is empty after a flush. `is_silent`
    is true once the sender's kernel has dropped the data in transit, as it does at a power loss.
    """

    deliver: Callable[[Item], None]

    def __init__(
        self, process: Process, number: int, link: TcpLink, on_flushed: Callable[[], None]
    ) -> None:
        self.protocol: asyncio.BaseProtocol | None = None
        self.buffered_bytes = 0
        self.high_water, self.low_water = HIGH_WATER, HIGH_WATER // 4
        self.is_silent = self.discards_on_close = False
        self._process = process
        self._loop = process.loop
        self._number = number
        self._flow = Flow(process.loop, link)
        self._random = link.random
        self._on_flushed = on_flushed
        # `_out` is the process's write buffer. `_flight_bytes` counts the bytes that are in transit
        # or unread, and `_wire` has the items that are in transit.
        self._out: deque[tuple[memoryview, int | None]] = deque()
        self._flight_bytes = 0
        self._wire: deque[Item] = deque()
        self._stalled_until = 0.0
        self._paused = self._flush_posted = self._stopped = False

    def write(self, data: Any) -> None:
        """Add `data` to the connection's write buffer, to be sent after the current event loop
        callback.

        If the buffer grows beyond its high-water mark, ask the protocol to pause writing.
        """
        view = memoryview(data).cast("B")
        if not view:
            return
        self._out.append((view, None if isinstance(data, bytes) else zlib.crc32(view)))
        self.buffered_bytes += len(view)
        self.flush_soon()
        if self.buffered_bytes > self.high_water and not self._paused and self.protocol is not None:
            self._paused = True
            self.protocol.pause_writing()

    def send_end(self, *, reset: bool) -> None:
        """Send a FIN, or an RST if `reset` is true, after the data that the kernel has accepted."""
        self._send(_HEADER_BYTES, reset_error() if reset else None)

    def discard_on_close(self) -> None:
        """Drop the data in transit at an abort or a crash, as a `SO_LINGER` time of 0 does."""
        self.discards_on_close = True

    def abort(self) -> None:
        """End the connection with a FIN or an RST, either of which a real kernel may send."""
        self.is_silent = self.discards_on_close
        self.send_end(reset=self._random() < 0.5 or self.discards_on_close)

    def stop(self) -> None:
        """Stop sending, and drop the data that the kernel has not accepted."""
        self._stopped = True
        self._out.clear()
        self.buffered_bytes = 0

    def acknowledged(self, size: int) -> None:
        """Record that the peer has read `size` bytes, which allows that many more bytes to be
        sent.
        """
        self._flight_bytes -= size
        if self._out:
            self.flush_soon()

    def flush_soon(self) -> None:
        """Schedule a callback that sends as much of the write buffer as the connection's send
        window allows, unless one is already scheduled.
        """
        if not self._flush_posted:
            self._flush_posted = True
            self._loop.post(self._process, self._flush)

    def _flush(self) -> None:
        self._flush_posted = False
        if self._stopped:
            return
        packet = self._take_out(WINDOW_BYTES - self._flight_bytes)
        if packet:
            self.buffered_bytes -= len(packet)
            self._flight_bytes += len(packet)
            self._send(len(packet) + _HEADER_BYTES, memoryview(packet))
        if self._paused and self.buffered_bytes <= self.low_water:
            self._paused = False
            if self.protocol is not None:
                self.protocol.resume_writing()
        if not self._out:
            self._on_flushed()

    def _take_out(self, window_bytes: int) -> bytes:
        parts: list[memoryview] = []
        while self._out and window_bytes > 0:
            data, checksum = self._out.popleft()
            if checksum is not None and zlib.crc32(data) != checksum:
                raise SimulationError("a buffer was modified after write() and before it was sent")
            parts.append(data[:window_bytes])
            if len(data) > window_bytes:
                rest = data[window_bytes:]
                if checksum is not None:
                    # The buffer has been checked, so the rest is sent from a copy.
                    rest = memoryview(bytes(rest))
                self._out.appendleft((rest, None))
            window_bytes -= len(parts[-1])
        return b"".join(parts)

    def _send(self, size: int, item: Item) -> None:
        self._wire.append(item)
        now = self._loop.now
        if self._process.machine.packet_loss and self._random() < self._process.machine.packet_loss:
            # TCP retransmits the packet, which delays only the later data on this connection.
            delay_s = _RETRANSMISSION_S * _MAX_BACKOFF ** self._random()
            self._stalled_until = max(self._stalled_until, now + delay_s)
        # Each packet has a random latency. The connection stays in order because each arrival
        # delivers the oldest item in transit.
        if now < self._stalled_until:
            self._loop.at(self._stalled_until, self._flow.send, size, self._arrived)
        else:
            self._flow.send(size, self._arrived)

    def _arrived(self) -> None:
        """Deliver the oldest packet in transit on a connection to the peer's simulated kernel.

        Data is dropped instead if the sender `is_silent`.
        """
        item = self._wire.popleft()
        if self.is_silent and isinstance(item, memoryview):
            return
        size = len(item) if isinstance(item, memoryview) else "end" if item is None else "reset"
        self._loop.note("net", self._number, size)
        self.deliver(item)

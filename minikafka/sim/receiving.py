"""The reading half of a simulated connection.

Incoming data waits in the simulated kernel, and the process reads it in chunks of arbitrary size.
"""

import asyncio
from collections import deque
from collections.abc import Callable
from typing import Final, Protocol

from minikafka.runtime.link import Link
from minikafka.sim.process import Process
from minikafka.sim.sending import Item

_READ_BYTES: Final = 256 << 10
_SHORT_READ_SHARE: Final = 0.1
_SIZE_HINTS: Final = (-1, 65_536)
"""The size hints that asyncio and uvloop pass to `get_buffer`."""


class ConnectionEnd(Protocol):
    """The transport methods that a `Receiver` calls."""

    def close(self) -> None: ...
    def lose(self, error: Exception | None) -> None: ...
    def fail(self, error: Exception) -> None: ...


class Receiver:
    """The kernel's receive buffer at one end of a connection.

    The callback `acknowledge` reports to the sending end how many bytes the receiving process has
    read.
    """

    acknowledge: Callable[[int], None]

    def __init__(self, process: Process, link: Link, transport: ConnectionEnd) -> None:
        self.protocol: asyncio.BaseProtocol | None = None
        self.is_paused = self.is_closed = False
        self._process = process
        self._loop = process.loop
        self._link = link
        self._random = link.random
        self._transport = transport
        self._hint = _SIZE_HINTS[int(self._random() * len(_SIZE_HINTS))]
        self._inbox: deque[Item] = deque()
        self._read_posted = False

    def receive(self, item: Item) -> None:
        """Add incoming data, a reset or the end of the stream to the kernel's buffer, and schedule
        a read by the process.
        """
        self._inbox.append(item)
        self.read_soon()

    def read_soon(self) -> None:
        """Schedule a read from the simulated socket if input is waiting, unless reading is paused
        or the connection is not open.
        """
        if self._inbox and self._may_read() and not self._read_posted:
            self._read_posted = True
            self._loop.post(self._process, self._read)

    def _may_read(self) -> bool:
        return not (self.is_paused or self.is_closed) and self.protocol is not None

    def _read(self) -> None:
        self._read_posted = False
        if not self._inbox or not self._may_read():
            return
        try:
            self._deliver(self._inbox.popleft())
        except Exception as error:  # noqa: BLE001  # closes the connection, as in asyncio
            self._transport.fail(error)
        self.read_soon()

    def _deliver(self, item: Item) -> None:
        protocol = self.protocol
        if isinstance(item, memoryview):
            size = min(len(item), _READ_BYTES)
            if self._random() < _SHORT_READ_SHARE:
                size = 1 + int(self._random() * size)
            if isinstance(protocol, asyncio.BufferedProtocol):
                self._deliver_into_buffer(protocol, item, size)
            else:
                assert isinstance(protocol, asyncio.Protocol), (
                    "expected a Protocol or a BufferedProtocol"
                )
                self._taken(item, size)
                protocol.data_received(bytes(item[:size]))
        elif item is None:
            assert isinstance(protocol, asyncio.Protocol | asyncio.BufferedProtocol), (
                "expected a stream protocol"
            )
            if not protocol.eof_received():
                self._transport.close()
        else:
            self._transport.lose(item)

    def _deliver_into_buffer(
        self, protocol: asyncio.BufferedProtocol, item: memoryview, size: int
    ) -> None:
        target = protocol.get_buffer(self._hint)
        size = min(size, len(target))  # type: ignore[arg-type]  # a buffer is sized
        if not size:
            raise RuntimeError("get_buffer() returned an empty buffer")
        target[:size] = item[:size]  # type: ignore[index]  # the buffer is writable
        self._taken(item, size)
        protocol.buffer_updated(size)

    def _taken(self, item: memoryview, size: int) -> None:
        if size < len(item):
            self._inbox.appendleft(item[size:])
        self._link.tell(lambda: self.acknowledge(size))

    def has_unread(self) -> bool:
        """Return whether bytes have arrived that the process has not read."""
        return any(isinstance(item, memoryview) for item in self._inbox)

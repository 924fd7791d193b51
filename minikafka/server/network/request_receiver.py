"""The receiving half of a connection: bytes to frames, frames to `serve` (Kafka: NetworkReceive).

The loop reads into the server's scratch, or into a frame's own buffer when the frame did not arrive
in whole (see `memory_pool`). Frames are served as they are cut. The next one is served when
nothing is pending; or when it is a Produce and everything pending is a Produce that
`let_produce_pass`. Otherwise it waits as bytes: what has been read is kept, reading pauses. So it
is, too, while the connection's `MuteState` has a reason.
"""

import asyncio
from typing import Final, Protocol

from minikafka.protocol.errors import ProtocolError
from minikafka.server.network.exchange import WAITING, Exchange, ResponseQueue, Serve, is_produce
from minikafka.server.network.limits import NetworkLimits
from minikafka.server.network.memory_pool import (
    PREFIX_BYTES,
    MemoryPool,
    RequestBuffer,
    unpack_size,
)
from minikafka.server.network.mute_state import CLOSED, OUT_OF_MEMORY

_TLS_HANDSHAKE: Final = 0x1603
"""How a ClientHello begins: the type of its record, and the major version."""


class RequestServer(Protocol):
    """What all connections of a server share, as far as receiving goes; read when needed."""

    loop: asyncio.AbstractEventLoop
    limits: NetworkLimits
    memory: MemoryPool
    serve: Serve

    def memory_is_short(self) -> None:
        """Somebody has begun to wait for request memory."""
        ...


class Gate(Protocol):
    """Stands between one connection and `RequestServer.serve`: see `sasl_gate`."""

    frame_max_bytes: int

    def serve(self, exchange: Exchange, frame: memoryview) -> None:
        """Takes each frame in the place of the server."""
        ...

    def holds(self, size: int) -> None:
        """The connection has come to hold so many bytes of the server's memory."""
        ...


class RequestReceiver:
    """Cuts what is read into frames and hands each to `server.serve`, when its turn has come.

    Bytes that are not served yet are in at most one of: `_prefix`, 1-3 bytes of a size prefix;
    `_buffer`, a frame in its own buffer; `_waiting`, whole frames that must wait. `active` is set
    whenever bytes have come in.
    """

    __slots__ = (
        "_buffer",
        "_memory",
        "_prefix",
        "_queue",
        "_resuming",
        "_server",
        "_waiting",
        "active",
        "gate",
    )

    def __init__(self, server: RequestServer, queue: ResponseQueue) -> None:
        self._server = server
        self._memory = server.memory
        self._queue = queue
        self._prefix = b""
        self._buffer: RequestBuffer | None = None
        self._waiting: memoryview | None = None
        self._resuming = False
        self.active = True
        self.gate: Gate | None = None

    @property
    def buffer_bytes(self) -> int:
        """Size of the request that is half there, in memory that others may wait for; or 0."""
        return self._buffer.size if self._buffer is not None else 0

    def get_buffer(self, sizehint: int) -> memoryview:
        """Called by the loop: where to read to. `buffer_updated` follows at once."""
        buffer = self._buffer
        if buffer is not None:
            return buffer.window()
        prefix = self._prefix
        if prefix:
            size = len(prefix)
            self._memory.whole[:size] = prefix
            return self._memory.scratch[size:]
        return self._memory.scratch

    def buffer_updated(self, nbytes: int) -> None:
        """Called by the loop: `nbytes` are where `get_buffer` said."""
        self.active = True
        buffer = self._buffer
        if buffer is not None:
            buffer.filled += nbytes
            if buffer.filled == buffer.size:
                self._serve_buffer(buffer)
            elif buffer.filled == buffer.granted:
                self._grow(buffer)
            return
        if self._prefix:
            nbytes += len(self._prefix)
            self._prefix = b""
        if rest := self._serve_frames(self._memory.whole, nbytes):
            self._keep(rest)

    def _serve_frames(self, data: memoryview, end: int) -> memoryview:
        """Serve the whole frames in `data[:end]` as far as the order allows; returns the rest."""
        server, queue = self._server, self._queue
        position = 0
        queue.sender.collected = []
        while end - position >= PREFIX_BYTES:
            (size,) = unpack_size(data, position)
            gate = self.gate
            limit = server.limits.request_max_bytes if gate is None else gate.frame_max_bytes
            if size > limit or size <= 0:
                queue.fail(_size_refused(size, limit))
                break
            stop = position + PREFIX_BYTES + size
            if stop > end:
                break
            frame = data[position + PREFIX_BYTES : stop]
            if (queue or queue.mute_state.reasons) and not self._may_serve(frame):
                break
            position = stop
            queue.serve((gate or server).serve, frame)
        queue.sender.uncork()
        return data[position:end]

    def _serve_buffer(self, buffer: RequestBuffer) -> None:
        """Serve the frame that is whole in its own buffer, or keep it if it is not its turn."""
        queue = self._queue
        if (queue or queue.mute_state.reasons) and not self._may_serve(buffer.view):
            self._let_frame_wait()
            return
        self._buffer = None
        self._queue.mute_state.frame_waits = False
        queue.serve((self.gate or self._server).serve, buffer.view)
        self._memory.free(self, buffer)

    def _may_serve(self, frame: memoryview) -> bool:
        if self._queue.mute_state.reasons:
            return False
        queue = self._queue
        if not queue:
            return True
        return (
            queue[-1].state != WAITING
            and len(queue) < self._server.limits.produces_in_flight_max
            and is_produce(frame)
        )

    def _keep(self, rest: memoryview) -> None:
        """What could not be served of a read: whole frames that wait, or the start of one."""
        if self._queue.mute_state.reasons & CLOSED:
            return
        arrived = len(rest) - PREFIX_BYTES
        if arrived < 0:
            self._prefix = bytes(rest)
            return
        if _starts_with_whole_frame(rest):
            self._waiting = memoryview(bytearray(rest))
            self._memory.charge(len(rest))
            self._let_frame_wait()
            held_bytes = len(rest)
        else:
            (size,) = unpack_size(rest)
            buffer = self._buffer = self._memory.allocate(size, rest[PREFIX_BYTES:])
            if buffer.filled == buffer.granted:
                self._grow(buffer)
            held_bytes = max(size, buffer.charged)
        if self.gate is not None:
            self.gate.holds(held_bytes)

    def _grow(self, buffer: RequestBuffer) -> None:
        if not self._memory.grow(self, buffer):
            self._queue.connection.mute(OUT_OF_MEMORY)
            self._server.memory_is_short()

    def memory_granted(self, size: int) -> None:
        """Called by the memory when the turn is ours; see `MemoryPool.grow`."""
        assert self._buffer is not None, "only a frame on its way in waits for memory"
        self._buffer.grant(size)
        self.active = True
        self._queue.connection.unmute(OUT_OF_MEMORY)

    def abort_slow_request(self) -> None:
        """Called by the server: others have waited too long for the memory of our request."""
        self._queue.connection.abort("too slow a request, and others wait for its memory")

    def drop(self) -> None:
        """Forget what was received and not served."""
        buffer, self._buffer = self._buffer, None
        waiting, self._waiting = self._waiting, None
        self._prefix = b""
        if buffer is not None:
            self._memory.free(self, buffer)
        if waiting is not None:
            self._memory.release(_size_of_read(waiting))

    # --- frames that waited for their turn

    def serve_waiting_soon(self) -> None:
        """Look at the frames that wait. Not at once: who calls is in the middle of something."""
        if not self._resuming:
            self._resuming = True
            self._server.loop.call_soon(self._serve_waiting)

    def _let_frame_wait(self) -> None:
        self._queue.mute_state.frame_waits = True
        self._queue.mute_state.update_reading()

    def _serve_waiting(self) -> None:
        """Serve what has waited, as far as possible, and read on when nothing waits any more."""
        self._resuming = False
        if self._queue.mute_state.reasons & CLOSED:
            return
        if self._buffer is not None:
            self._serve_buffer(self._buffer)
        elif self._waiting is not None:
            self._serve_waiting_frames(self._waiting)
        self._queue.mute_state.update_reading()

    def _serve_waiting_frames(self, waiting: memoryview) -> None:
        self._waiting = None
        self._queue.mute_state.frame_waits = False
        rest = self._serve_frames(waiting, len(waiting))
        if not self._queue.mute_state.reasons & CLOSED and _starts_with_whole_frame(rest):
            self._waiting = rest
            self._queue.mute_state.frame_waits = True
            return
        if rest:
            self._keep(rest)
        self._memory.release(_size_of_read(waiting))


def _size_refused(size: int, limit: int) -> ProtocolError:
    if size >> 16 == _TLS_HANDSHAKE:
        return ProtocolError("the client speaks TLS, and this listener plaintext")
    return ProtocolError(f"a request of {size} bytes: 1 to {limit} are allowed")


def _starts_with_whole_frame(data: memoryview) -> bool:
    return len(data) >= PREFIX_BYTES and unpack_size(data)[0] <= len(data) - PREFIX_BYTES


def _size_of_read(waiting: memoryview) -> int:
    """What was charged for the frames that wait; the view shrinks as they are served."""
    return memoryview(waiting.obj).nbytes

"""Splits the bytes of a connection into frames, without copying large frames.

The event loop reads into a scratch buffer. A frame that has arrived only in part gets a separate
buffer, and the rest is received directly into it. The recipient of a frame may keep it.

The size that a frame announces is not trusted. Its buffer grows as the bytes arrive, unless the
connection has already delivered a frame of that size.
"""

import asyncio
from struct import Struct
from typing import Final

from minikafka.protocol.errors import MalformedMessage
from minikafka.protocol.types import Buffer

_unpack_size = Struct(">i").unpack_from
_PREFIX_BYTES: Final = 4
_SCRATCH_BYTES: Final = 64 * 1024
_GROWTH_FACTOR: Final = 4
_TLS_ALERT: Final = 0x1503  # The record type and the major version of a TLS alert.
FRAME_MAX_BYTES: Final = 1 << 30
"""The maximum size of a response. If a frame announces a larger size, the peer is assumed not to
speak the Kafka protocol.
"""


class UnexpectedTls(MalformedMessage):
    """The peer has responded to a plaintext request with a TLS alert."""


def _has_views(buffer: bytearray) -> bool:
    try:
        buffer.append(buffer.pop())  # A bytearray cannot be resized while a view of it exists.
    except BufferError:
        return True
    return False


class FrameReceiver(asyncio.BufferedProtocol):
    """An asyncio protocol that splits the bytes from a broker into size-prefixed frames. A subclass
    implements `frame_received`.

    If `reuses_buffer` is true, the memory of a large frame is reused for the next one, until a
    small frame arrives.
    """

    def __init__(self) -> None:
        self.frame_max_bytes = FRAME_MAX_BYTES
        self.reuses_buffer = False
        self._spare: bytearray | None = None
        self._scratch = memoryview(bytearray(_SCRATCH_BYTES))
        # The number of bytes of an incomplete size prefix at the start of the scratch buffer.
        self._part = 0
        self._own: memoryview | None = None
        self._filled = 0
        self._frame_bytes = 0
        self._trusted_bytes = _SCRATCH_BYTES

    def get_buffer(self, sizehint: int) -> memoryview:
        if self._own is not None:
            return self._own[self._filled :]
        return self._scratch[self._part :]

    def buffer_updated(self, nbytes: int) -> None:
        """Process `nbytes` bytes that have arrived from the socket, and pass each complete response
        to `frame_received`.
        """
        own = self._own
        if own is not None:
            self._filled += nbytes
            if self._filled == self._frame_bytes:
                self._own = None
                self._trusted_bytes = max(self._trusted_bytes, self._filled)
                self.frame_received(own)
            elif self._filled == len(own):
                self._make_room(own)
            return
        scratch = self._scratch
        end = self._part + nbytes
        position = 0
        while end - position >= _PREFIX_BYTES:
            (size,) = _unpack_size(scratch, position)
            if not 0 < size <= self.frame_max_bytes:
                kind = UnexpectedTls if size >> 16 == _TLS_ALERT else MalformedMessage
                self.receiving_failed(
                    kind(
                        f"the server announced a response of {size} bytes, so it does not seem to "
                        "speak Kafka's protocol"
                    )
                )
                return
            start = position + _PREFIX_BYTES
            position = start + size
            if position > end:
                self._part, self._frame_bytes = 0, size
                self._make_room(scratch[start:end])
                return
            self._spare = None
            self.frame_received(bytes(scratch[start:position]))
        self._part = end - position
        if self._part:
            scratch[: self._part] = bytes(scratch[position:end])

    def connection_lost(self, exc: Exception | None) -> None:
        """Free the buffers, because an owner or a traceback may keep this object for long."""
        self._own = self._spare = None
        self._scratch = memoryview(bytearray())

    def _make_room(self, arrived: memoryview) -> None:
        """Move the part of a frame that has arrived into a buffer with room for more."""
        self._filled = len(arrived)
        size, allowed = self._frame_bytes, max(self._trusted_bytes, _GROWTH_FACTOR * len(arrived))
        # Dividing the frame's size keeps the last and largest copy to a fraction of the frame.
        while size > allowed:
            size = -(-size // _GROWTH_FACTOR)
        self._own = self._allocate(size)
        self._own[: len(arrived)] = arrived

    def _allocate(self, size: int) -> memoryview:
        buffer = self._spare
        if buffer is None or len(buffer) < size or _has_views(buffer):
            buffer = bytearray(size)
        if self.reuses_buffer:
            self._spare = buffer
        return memoryview(buffer)[:size]

    def frame_received(self, frame: Buffer) -> None:
        """Handle one complete response from the broker, without its size prefix. The implementation
        may keep a reference to the data.
        """
        raise NotImplementedError

    def receiving_failed(self, reason: MalformedMessage) -> None:
        """Handle data from the broker that is not a valid size-prefixed Kafka response."""
        raise NotImplementedError

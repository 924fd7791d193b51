"""Sends responses that contain file regions, using either read and write or sendfile.

`WriteSender` reads a chunk of the file and writes it to the transport. That is the only option with
TLS, and for simulated files, which have no descriptor. `SendfileSender` lets the kernel send
directly from the page cache.

The table shows the server's CPU seconds per GB as the median and quartiles of 12 alternating runs
of tests/unit/network/measure_network.py. The setup was one fetch in flight, a cached 320 MB file,
uvloop, loopback and Linux 6.18.

| bytes per response | 64 KiB | 256 KiB | 1 MiB |
|---|---|---|---|
| write | 0.86 (0.82-1.06) | 0.41 (0.40-0.43) | 0.34 (0.30-0.36) |
| sendfile | 1.04 (0.98-1.10) | 0.31 (0.30-0.32) | 0.20 (0.14-0.42) |

The "auto" mode therefore uses sendfile for responses of 256 KiB or more.

A sender holds the unsent buffers and regions in order, and keeps each region pinned until its last
byte is sent. `pump` sends until it is finished or the socket is full, and the connection calls it
again later. If a region is no longer `intact` or is too short, the sender raises `RegionLostError`.
The connection must then be closed, because the response size has already been sent.
"""

import asyncio
import errno
import socket
from collections import deque
from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import Final, Protocol

from minikafka.protocol.types import Buffer
from minikafka.runtime.disk import FileRegion
from minikafka.runtime.system import HAS_SENDFILE, MSG_MORE
from minikafka.server.network.limits import SendPath

READ_BYTES: Final = 512 << 10
"""The number of bytes to read from a file at a time when sending it to a client.

The next chunk is read only after the transport has sent almost all of the previous chunk. A
consumer that stops reading therefore occupies the memory of one chunk, plus asyncio's copy of that
chunk.
"""

_SENDFILE_FROM_BYTES: Final = 256 << 10

_TURN_BYTES: Final = 2 << 20
"""The number of bytes to send on one connection before yielding to the other connections."""

_JOIN_BELOW_BYTES: Final = 32 << 10
"""Chunks below this size are joined, because copying them is cheaper than an extra write."""

_SOCKET_ERRORS: Final = (BlockingIOError, ConnectionError, TimeoutError)
_DISCONNECTED: Final = (errno.ENOTCONN, errno.EHOSTUNREACH, errno.ENETUNREACH)


Part = Buffer | FileRegion
"""One part of a response: either a buffer in memory or a byte range of a log file."""


class RegionLostError(Exception):
    """A byte range of a log file can no longer be sent to a client, because the file was truncated
    or is too short.
    """


class SendfileRefusedError(Exception):
    """sendfile has failed, but not because of the connection. Read and write may still work."""


class RegionSender(Protocol):
    """Sends responses that consist of buffers and byte ranges of log files. `parts` holds the
    unsent buffers and ranges, and `position` is the number of bytes already sent of the first.
    """

    parts: deque[Part]
    position: int

    def pump(self) -> bool:
        """Send as much of the queued response data as possible now, and return True if all of it
        has been sent.

        Raises `RegionLostError` if a log file was truncated in the meantime, and `OSError` if
        reading or sending fails.
        """
        ...

    def close(self) -> None:
        """Discard any unsent response data and release its files. This is called once, whether or
        not everything was sent.
        """
        ...


class WriteSender:
    """Sends responses that contain log file data by reading the files and writing the bytes to the
    transport.

    Writing pauses while the transport's buffer is above its high-water mark. `position` is the
    number of bytes of the first file range that were already sent.
    """

    __slots__ = ("_again", "_is_paused", "_transport", "parts", "position")

    def __init__(
        self,
        transport: asyncio.WriteTransport,
        parts: Iterable[Part],
        is_paused: Callable[[], bool],
        again: Callable[[], None],
        position: int = 0,
    ) -> None:
        self.parts: deque[Part] = deque(parts)
        self._transport = transport
        self.position = position
        self._is_paused = is_paused
        self._again = again

    def pump(self) -> bool:
        """Write response data to the transport until its buffer is full or about 2 MiB have been
        written.

        Return True if no data remains.
        """
        parts = self.parts
        write = self._transport.write
        small: list[Buffer] = []
        small_bytes = 0
        turn_bytes = 0
        while parts and not self._is_paused():
            if turn_bytes >= _TURN_BYTES:
                self._again()
                break
            data = self._next_piece()
            size = len(data)
            turn_bytes += size
            if size < _JOIN_BELOW_BYTES:
                small.append(data)
                small_bytes += size
                if small_bytes < _JOIN_BELOW_BYTES:
                    continue
                size = 0
            if small:
                write(b"".join(small))
                small.clear()
                small_bytes = 0
            if size:
                write(data)
            # Free this chunk before reading the next, so that a stalled client costs only one
            # chunk.
            del data
        if small:
            write(b"".join(small))
        return not parts

    def _next_piece(self) -> Buffer:
        part = self.parts[0]
        if not isinstance(part, FileRegion):
            return self.parts.popleft()  # type: ignore[return-value]  # Checked above.
        data = read_region(part, self.position, min(READ_BYTES, part.size - self.position))
        self.position += len(data)
        if self.position == part.size:
            self.parts.popleft()
            self.position = 0
            part.release()
        return data

    def close(self) -> None:
        release_regions(self.parts)
        self.parts.clear()


class SendfileSender:
    """Sends responses that contain log file data with sendfile(2), on a non-blocking duplicate of
    the transport's socket.

    The duplicate is needed because neither uvloop nor asyncio allows a writer callback on a
    transport's own descriptor. The sender first waits for the transport's buffer to drain, by
    setting the high-water mark to 0 and waiting for `resume_writing`. It is then the only writer
    until it finishes. Data before a file range is sent with MSG_MORE, so that it shares packets
    with the file data.
    """

    __slots__ = ("_again", "_socket", "_transport", "_watching", "parts", "position")

    def __init__(
        self,
        transport: asyncio.WriteTransport,
        duplicate: socket.socket,
        parts: Iterable[Part],
        again: Callable[[], None],
    ) -> None:
        self.parts: deque[Part] = deque(parts)
        self._transport = transport
        self._again = again
        self.position = 0
        self._watching = False
        self._socket = duplicate

    def pump(self) -> bool:
        """Send response data until the socket is full or about 2 MiB have been sent. Return True if
        no data remains.

        Nothing is sent while the transport still has buffered data.
        """
        if self._transport.get_write_buffer_size():
            self._transport.set_write_buffer_limits(high=0)
            return False
        turn_bytes = 0
        with suppress(BlockingIOError):
            while self.parts and turn_bytes < _TURN_BYTES:
                offered, sent = self._send_some()
                if sent < offered:
                    # The socket is full. Do not retry right away, because each small write wakes
                    # the client. Waiting until a third of the buffer is free costs 0.29 instead of
                    # 0.47 CPU-seconds per GB.
                    break
                turn_bytes += sent
        if self.parts and not self._watching:
            self._watching = True
            asyncio.get_running_loop().add_writer(self._socket.fileno(), self._again)
        return not self.parts

    def _send_some(self) -> tuple[int, int]:
        """Write to the socket once, from the first unsent buffer or file range. Return (bytes
        attempted, bytes sent).
        """
        part = self.parts[0]
        if isinstance(part, FileRegion):
            size = part.size
            offered = min(size - self.position, _TURN_BYTES)
            sent = self._send_region(part, offered)
        else:
            size = len(part)
            offered = size - self.position
            more = MSG_MORE if len(self.parts) > 1 else 0
            sent = self._socket.send(memoryview(part)[self.position :], more)
        self.position += sent
        if self.position == size:
            self.parts.popleft()
            self.position = 0
            if isinstance(part, FileRegion):
                part.release()
        return offered, sent

    def _send_region(self, region: FileRegion, size: int) -> int:
        if size == 0:
            return 0
        if not region.intact:
            raise RegionLostError("a log file was truncated while its data was being sent")
        start = region.position + self.position
        try:
            sent = region.file.send(self._socket.fileno(), start, size)
        except OSError as error:
            if isinstance(error, _SOCKET_ERRORS) or error.errno in _DISCONNECTED:
                raise
            raise SendfileRefusedError(str(error)) from error
        if sent == 0:
            raise RegionLostError("a log file is shorter than the range that is being sent")
        return sent

    def stop_watching(self) -> None:
        """Stop waiting for the socket to become writable, until `pump` is called again."""
        if self._watching:
            self._watching = False
            asyncio.get_running_loop().remove_writer(self._socket.fileno())

    def take_rest(self) -> tuple[deque[Part], int]:
        """Remove the unsent parts of the responses from this sender.

        Return those parts, and the number of bytes of the first part that have already been sent.
        """
        rest, self.parts = self.parts, deque()
        return rest, self.position

    def close(self) -> None:
        """Stop using sendfile: let the transport write to the socket again, and release the file
        ranges that were not sent.
        """
        self.stop_watching()
        if not self._transport.is_closing():
            self._transport.set_write_buffer_limits()
        release_regions(self.parts)
        self.parts.clear()


def prefetch_next_turn(sender: RegionSender) -> list[asyncio.Future[None]]:
    """Start loading the file data that the next `pump` may send and that is no longer cached."""
    loads, sent = [], sender.position
    remaining = 2 * _TURN_BYTES  # The last write of a turn can be as large as the turn's limit.
    for part in sender.parts:
        if isinstance(part, FileRegion):
            position, size = part.position + sent, min(part.size - sent, remaining)
            if not part.file.is_cached(position, size):
                loads.append(part.file.prefetch(position, size))
            remaining -= size
            if not remaining:
                break
        sent = 0
    return loads


def should_sendfile(
    path: SendPath, size: int, transport: asyncio.WriteTransport, parts: Iterable[Part]
) -> bool:
    """Return whether to use sendfile for a response of `size` bytes.

    `path` must be "sendfile", or "auto" with a response of at least 256 KiB. The platform must
    support sendfile, the transport must be a real socket without TLS, and every file in the
    response must have a descriptor.
    """
    return (
        (path == "sendfile" or (path == "auto" and size >= _SENDFILE_FROM_BYTES))
        and HAS_SENDFILE
        # The simulation and the test kit have no socket.
        and transport.get_extra_info("socket") is not None
        and transport.get_extra_info("sslcontext") is None
        and all(p.file.fileno() is not None for p in parts if isinstance(p, FileRegion))
    )


def release_regions(parts: Iterable[Part]) -> None:
    """Release the log file ranges in a response that will not be sent, so that their files can be
    closed.
    """
    for part in parts:
        if isinstance(part, FileRegion):
            part.release()


def read_region(region: FileRegion, position: int, size: int) -> bytes:
    """Read exactly `size` bytes at `position` in a byte range of a log file.

    Raises `RegionLostError` if the file was truncated or is too short, and `OSError` if the read
    fails.
    """
    if not region.intact:
        raise RegionLostError("a log file was truncated while its data was being sent")
    data = region.read(position, size)
    if len(data) != size:
        raise RegionLostError("a log file is shorter than the range that is being sent")
    return data

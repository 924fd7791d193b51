"""Ends connections, and notices their end, in ways that asyncio does not offer.

Another thread can turn clients away while the event loop that owns the sockets is blocked. The
sockets are then shut down but never closed, so the event loop's descriptors stay valid.
"""

import asyncio
import errno
import socket
import struct
import sys
from contextlib import suppress
from typing import Final

DISCONNECT: Final = "disconnect"
"""The key of `get_extra_info` for a function that replaces `disconnect`, which a transport must
provide if it exposes no socket.
"""
DISCARD_ON_CLOSE: Final = "discard on close"
"""The corresponding key for `discard_on_close`."""
_REJECTIONS_MAX: Final = 1024
_ENDED_TCP_STATES: Final = (b"\x07", b"\x08")  # These are Linux's TCP_CLOSE and TCP_CLOSE_WAIT.
_NO_LINGER: Final = struct.pack("HH" if sys.platform == "win32" else "ii", 1, 0)


def discard_on_close(transport: asyncio.BaseTransport) -> None:
    """Make the kernel drop a connection's undelivered data when the connection is closed.

    By default, the kernel keeps retransmitting that data, and may deliver it minutes later.
    """
    if (replacement := transport.get_extra_info(DISCARD_ON_CLOSE)) is not None:
        replacement()
    elif (exposed := transport.get_extra_info("socket")) is not None:
        with suppress(OSError, ValueError):  # The connection has ended already.
            exposed.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _NO_LINGER)


def disconnect(transport: asyncio.BaseTransport) -> None:
    """End a connection. The peer and the event loop both see the end of the stream."""
    if (replacement := transport.get_extra_info(DISCONNECT)) is not None:
        replacement()
        return
    with suppress(OSError, ValueError):  # The connection has ended already.
        if (exposed := transport.get_extra_info("socket")) is None:
            return
        borrowed = socket.socket(fileno=exposed.fileno())  # uvloop's socket has no `shutdown`.
        try:
            # If the loop is running, it may have reused the descriptor for another connection.
            if borrowed.getpeername() == transport.get_extra_info("peername"):
                borrowed.shutdown(socket.SHUT_RDWR)
        finally:
            borrowed.detach()


def has_peer_left(transport: asyncio.BaseTransport) -> bool:
    """Return whether a connection is known to have ended, although the event loop may not know yet.

    Only Linux can see the end behind unread bytes, such as the alert with which TLS closes.
    """
    if transport.is_closing():
        return True
    if (exposed := transport.get_extra_info("socket")) is None:
        return False
    if sys.platform == "linux":
        with suppress(OSError):
            if exposed.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 1) in _ENDED_TCP_STATES:
                return True
    try:
        borrowed = socket.socket(fileno=exposed.fileno())  # The exposed socket has no `recv`.
        try:
            borrowed.setblocking(False)
            return not borrowed.recv(1, socket.MSG_PEEK)
        finally:
            borrowed.detach()
    except OSError as error:
        return isinstance(error, ConnectionError)


def stop_listening(listening: socket.socket) -> None:
    """Make a non-blocking socket refuse connections until `listen_again` is called.

    Only Linux can do that. Elsewhere, each call accepts and closes the waiting connections.
    """
    with suppress(OSError):  # The socket has been closed, or no connection is waiting.
        if sys.platform != "linux":
            for _ in range(_REJECTIONS_MAX):
                listening.accept()[0].close()
        elif listening.getsockopt(socket.SOL_SOCKET, socket.SO_ACCEPTCONN):
            # A second shutdown would set a flag that all later connections inherit.
            listening.shutdown(socket.SHUT_RD)


def listen_again(listening: socket.socket, backlog: int) -> None:
    """Undo `stop_listening`. Raises `OSError` if another process has taken the port."""
    if sys.platform == "linux":
        try:
            # Linux has released the port if it was chosen by binding port 0.
            listening.bind(listening.getsockname())
        except OSError as error:
            if error.errno != errno.EINVAL:  # EINVAL means that the socket is still bound.
                raise
        listening.listen(backlog)

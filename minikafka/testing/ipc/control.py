"""The control channel between a test and its processes: msgpack over a Unix socket pair.

A call is `(number, command, arguments)` and its reply `(number, error kind or None, value)`.
Sequences arrive as tuples, which may be keys of maps.
"""

from __future__ import annotations

import select
import socket
from collections.abc import Sequence
from typing import Any, Final

import msgpack

from minikafka.testing.errors import ClusterError, NotReadyError
from minikafka.testing.other_tools import without_gevent

READ_BYTES: Final = 1 << 16
REPLY_TIMEOUT_S: Final = 60.0
_ERRORS: Final = {kind.__name__: kind for kind in (ClusterError, NotReadyError, ValueError)}


def pack(value: object) -> bytes:
    """Encode one message."""
    packed: bytes = msgpack.packb(value)
    return packed


def new_unpacker() -> Any:
    """A decoder that is fed bytes and iterates over the complete messages."""
    return msgpack.Unpacker(
        use_list=False, strict_map_key=False, read_size=READ_BYTES, max_buffer_size=0
    )


class ControlChannel:
    """The calling end. It blocks, and has one call in flight at a time.

    It waits in `poll`, not in the socket's calls. blockbuster forbids those in an event loop, and
    under gevent they would let another greenlet in, which a lock made before the patch admits.
    """

    def __init__(self, sock: socket.socket) -> None:
        sock.setblocking(False)
        self._socket = sock
        self._unpacker = new_unpacker()
        self._number = 0

    def send(self, command: str, *arguments: object, descriptors: Sequence[int] = ()) -> None:
        """Begin a call, and pass file descriptors with it. Raises OSError."""
        self._number += 1
        data = pack((self._number, command, arguments))
        while data:
            self._wait_for(select.POLLOUT)
            if descriptors:
                sent, descriptors = socket.send_fds(self._socket, [data[:1]], descriptors), ()
            else:
                sent = self._socket.send(data)
            data = data[sent:]

    def receive(self) -> Any:
        """The result of the last call. Raises its error, or OSError if the process is gone."""
        while True:
            for number, kind, value in self._unpacker:
                if number != self._number:
                    continue  # of a call that was interrupted, by Ctrl-C or a test's timeout
                if kind is not None:
                    raise _ERRORS[kind](value)
                return value
            self._wait_for(select.POLLIN)
            data = self._socket.recv(READ_BYTES)
            if not data:
                raise ConnectionResetError("the process has ended")
            self._unpacker.feed(data)

    def close(self) -> None:
        """Close this end; the process at the other one exits."""
        self._socket.close()

    def _wait_for(self, event: int) -> None:
        if self._socket.fileno() < 0:
            raise ConnectionResetError("the channel is closed")
        poll = without_gevent("select", "poll")()
        poll.register(self._socket.fileno(), event)
        if not poll.poll(REPLY_TIMEOUT_S * 1000):
            raise TimeoutError(f"no answer in {REPLY_TIMEOUT_S:g} s")

"""The control channel between a test and its child processes: msgpack over a socket pair.

A call is `(number, command, arguments)`, and its reply is `(number, error kind or None, value)`.
Sequences are decoded as tuples, so they can be used as dict keys.
"""

import socket
from collections.abc import Sequence
from typing import Any, Final

import msgpack

from minikafka.runtime.children import send_descriptors
from minikafka.runtime.unpatched import wait_for_socket
from minikafka.testing.errors import ClusterError, NotReadyError

READ_BYTES: Final = 1 << 16
REPLY_TIMEOUT_S: Final = 60.0
_ERRORS: Final = {kind.__name__: kind for kind in (ClusterError, NotReadyError, ValueError)}


def pack(value: object) -> bytes:
    packed: bytes = msgpack.packb(value)
    return packed


def new_unpacker() -> Any:
    """Create a streaming msgpack decoder.

    Feed bytes to the decoder, and iterate over it to get the complete messages.
    """
    return msgpack.Unpacker(
        use_list=False, strict_map_key=False, read_size=READ_BYTES, max_buffer_size=0
    )


class ControlChannel:
    """The test process's end of the socket over which it sends commands to a child process. Calls
    block, and only one is in flight at a time.

    This class polls instead of making blocking socket calls, for two reasons. The blockbuster
    library forbids those calls inside an event loop. Under gevent, they would switch to another
    greenlet, which could then enter code that is guarded by a lock created before monkey-patching.
    """

    def __init__(self, sock: socket.socket) -> None:
        sock.setblocking(False)
        self._socket = sock
        self._unpacker = new_unpacker()
        self._number = 0

    def send(self, command: str, *arguments: object, descriptors: Sequence[int] = ()) -> None:
        """Send a command to the child process, optionally with file descriptors, without waiting
        for the reply. Raises OSError if sending fails.
        """
        self._number += 1
        data = pack((self._number, command, arguments))
        while data:
            self._wait_for(REPLY_TIMEOUT_S, is_writing=True)
            if descriptors:
                sent, descriptors = send_descriptors(self._socket, data, descriptors), ()
            else:
                sent = self._socket.send(data)
            data = data[sent:]

    def receive(self, timeout_s: float = REPLY_TIMEOUT_S) -> Any:
        """Wait for the child process to reply to the last command. Return the command's result, or
        raise the error that the reply contains.

        Raises OSError if the child process has exited or does not reply in time.
        """
        while True:
            for number, kind, value in self._unpacker:
                if number != self._number:
                    continue  # This replies to a call that Ctrl-C or a timeout interrupted.
                if kind is not None:
                    raise _ERRORS[kind](value)
                return value
            self._wait_for(timeout_s, is_writing=False)
            data = self._socket.recv(READ_BYTES)
            if not data:
                raise ConnectionResetError(
                    "the process at the other end of the control channel has exited"
                )
            self._unpacker.feed(data)

    def close(self) -> None:
        """Close the control socket, which makes the child process at the other end exit."""
        self._socket.close()

    def _wait_for(self, timeout_s: float, *, is_writing: bool) -> None:
        if self._socket.fileno() < 0:
            raise ConnectionResetError("the control channel is closed")
        if not wait_for_socket(self._socket.fileno(), timeout_s, is_writing=is_writing):
            raise TimeoutError(f"no reply on the control channel within {timeout_s:g} s")

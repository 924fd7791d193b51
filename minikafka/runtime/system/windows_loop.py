"""An event loop for Windows that behaves like asyncio's loop on Linux.

asyncio's selector loop on Windows takes at most 512 sockets, and has no signal handlers. This
module removes both limits.

The loop calls Winsock's `select` through `ctypes`, because `WSAPoll` does not report failed
connection attempts before Windows 10 version 2004. The loop overrides the private method `_select`
of the standard library.

The proactor loop is no alternative. Its transports hold 64 KiB per connection, and keep filling a
`BufferedProtocol` that has paused reading, which would violate the memory limits. It also lacks
`add_reader`, with which the broker limits the connections that it accepts.

See docs/design/platforms.md#event-loop.
"""

import asyncio
import ctypes
import math
import selectors
import signal
import socket
import sys
from array import array
from collections.abc import Callable
from contextlib import suppress
from typing import Any, Final

assert sys.platform == "win32", "this module is only for Windows"


_WINSOCK: Final = ctypes.WinDLL("ws2_32", use_last_error=True)
_WORD: Final = "Q" if ctypes.sizeof(ctypes.c_void_p) == 8 else "I"


class _LargeSelector(selectors.SelectSelector):
    """A selector that calls Winsock's `select` directly, to avoid the limit of 512 sockets in
    Python's `select` module.

    Winsock itself has no such limit, because its `fd_set` is a count followed by that many sockets.
    """

    def _select(
        self, readers: set[int], writers: set[int], _: object, timeout_s: float | None = None
    ) -> tuple[list[int], list[int], list[int]]:
        # A failed connection attempt is reported in the third set.
        sets = [array(_WORD, (len(each), *each)) for each in (readers, writers, writers)]
        timeout = None
        if timeout_s is not None:
            timeout = (ctypes.c_long * 2)(*divmod(math.ceil(timeout_s * 1e6), 1_000_000))
        addresses = [ctypes.c_void_p(each.buffer_info()[0]) for each in sets]
        if _WINSOCK.select(0, *addresses, timeout) < 0:
            raise ctypes.WinError(ctypes.get_last_error())
        readable, writable, failed = (each[1 : 1 + each[0]].tolist() for each in sets)
        return readable, writable + failed, []


class WindowsLoop(asyncio.SelectorEventLoop):
    """A selector loop with signal handlers and no limit on its sockets."""

    def __init__(self) -> None:
        super().__init__(_LargeSelector())
        self._previous_handlers: dict[int, Any] = {}
        self._wakeup: tuple[socket.socket, ...] = ()

    def add_signal_handler[*Ts](
        self, sig: int, callback: Callable[[*Ts], object], *args: *Ts
    ) -> None:
        """Run `callback` on the event loop whenever the signal `sig` arrives. This method must be
        called in the main thread.
        """
        if not self._wakeup:
            # Python runs signal handlers only after `select` has returned.
            self._wakeup = reader, writer = socket.socketpair()
            writer.setblocking(False)
            signal.set_wakeup_fd(writer.fileno())
            self.add_reader(reader, reader.recv, 4096)
        previous = signal.signal(sig, lambda *_: self.call_soon_threadsafe(callback, *args))
        self._previous_handlers.setdefault(sig, previous)

    def remove_signal_handler(self, sig: int) -> bool:
        if sig not in self._previous_handlers:
            return False
        previous = self._previous_handlers.pop(sig)
        with suppress(TypeError):  # The previous handler was not installed from Python.
            signal.signal(sig, previous)
        return True

    def close(self) -> None:
        for sig in list(self._previous_handlers):
            self.remove_signal_handler(sig)
        if self._wakeup:
            signal.set_wakeup_fd(-1)
        super().close()
        for each in self._wakeup:
            each.close()
        self._wakeup = ()

"""TCP keepalive and the idle timeout, which guard against gateways that drop idle connections."""

import asyncio
import contextlib
import socket
from collections.abc import Callable
from typing import Final

_KEEPALIVE: Final = {"TCP_KEEPIDLE": 60, "TCP_KEEPALIVE": 60, "TCP_KEEPINTVL": 10, "TCP_KEEPCNT": 6}
"""The seconds before the first probe (`TCP_KEEPALIVE` on macOS), the seconds between probes, and
the number of probes. Operating systems wait two hours by default, but load balancers drop an idle
connection after about four minutes.
"""
_TIMER_SLACK_S: Final = 0.002


def keep_alive(transport: asyncio.BaseTransport) -> None:
    """Enable TCP keepalive probes on the transport's socket."""
    # A connection that was just reset may have no socket, or a socket that rejects options.
    if transport.is_closing() or not (sock := transport.get_extra_info("socket")):
        return
    with contextlib.suppress(OSError):
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        for name, value in _KEEPALIVE.items():
            if hasattr(socket, name):
                sock.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), value)


class IdleTimer:
    """Detects that a connection is idle.

    The owner sets `used_at` to the loop time on every use, which is cheaper than resetting a timer.
    """

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self.used_at = self._loop.time()
        self._timer: asyncio.TimerHandle | None = None

    def watch(self, max_idle_s: float, on_idle: Callable[[], object]) -> None:
        """Call `on_idle` each time `max_idle_s` passes without any use, until `stop` is called."""
        now = self._loop.time()
        is_idle = now + _TIMER_SLACK_S >= self.used_at + max_idle_s and self._timer is not None
        due = (now if is_idle else self.used_at) + max(max_idle_s, _TIMER_SLACK_S)
        self._timer = self._loop.call_at(due, self.watch, max_idle_s, on_idle)
        if is_idle:
            on_idle()

    def stop(self) -> None:
        if self._timer is not None:
            self._timer.cancel()

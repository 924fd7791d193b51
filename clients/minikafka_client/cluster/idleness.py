"""Gateways forget a silent connection and tell neither end: it is kept alive, or closed first."""

import asyncio
import contextlib
import socket
from collections.abc import Callable
from typing import Final

_KEEPALIVE: Final = {"TCP_KEEPIDLE": 60, "TCP_KEEPALIVE": 60, "TCP_KEEPINTVL": 10, "TCP_KEEPCNT": 6}
"""Seconds until the first probe (macOS has the second name) and between probes, and their count.
Systems wait two hours by default; load balancers forget a connection after four minutes or so."""
_TIMER_SLACK_S: Final = 0.002


def keep_alive(transport: asyncio.BaseTransport) -> None:
    """Have the system send TCP keepalive probes."""
    # A connection that has just been reset has no socket, or one that takes no options.
    if transport.is_closing() or not (sock := transport.get_extra_info("socket")):
        return
    with contextlib.suppress(OSError):
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        for name, value in _KEEPALIVE.items():
            if hasattr(socket, name):
                sock.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), value)


class IdleTimer:
    """Its owner sets `used_at`, in loop time; one timer follows that at its own pace."""

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self.used_at = self._loop.time()
        self._timer: asyncio.TimerHandle | None = None

    def watch(self, max_idle_s: float, on_idle: Callable[[], object]) -> None:
        """Call `on_idle` whenever there was no use for so long, until `stop`."""
        now = self._loop.time()
        is_idle = now + _TIMER_SLACK_S >= self.used_at + max_idle_s and self._timer is not None
        due = (now if is_idle else self.used_at) + max(max_idle_s, _TIMER_SLACK_S)
        self._timer = self._loop.call_at(due, self.watch, max_idle_s, on_idle)
        if is_idle:
            on_idle()

    def stop(self) -> None:
        """Call nothing more."""
        if self._timer is not None:
            self._timer.cancel()

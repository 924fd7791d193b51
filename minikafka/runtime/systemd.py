"""Tells systemd how a service of `Type=notify` is doing, by the protocol of sd_notify(3).

A message is one datagram of `NAME=value` lines, to the socket that `NOTIFY_SOCKET` names.
"""

from __future__ import annotations

import asyncio
import logging
import os
import socket
import threading
from collections.abc import Mapping
from typing import Final

_LOG = logging.getLogger("minikafka.systemd")

_EXTEND_EVERY_S: Final = 1.0
_EXTENSION: Final = "EXTEND_TIMEOUT_USEC=30000000"


class SystemdNotifier:
    """Owns the socket, the watchdog's timer, and the thread that asks for more time."""

    def __init__(self, environment: Mapping[str, str]) -> None:
        """`environment` has `NOTIFY_SOCKET`: a path, or after `@` an abstract name."""
        name = environment["NOTIFY_SOCKET"]
        self._address = "\0" + name[1:] if name.startswith("@") else name
        self._watchdog_s = _watchdog_s(environment)
        # Made now: it must not depend on a free descriptor later.
        self._socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self._socket.setblocking(False)
        self._has_failed = False
        self._watchdog: asyncio.TimerHandle | None = None
        self._extender: tuple[threading.Thread, threading.Event] | None = None

    def status(self, text: str, *, needs_time: bool = False) -> None:
        """What `systemctl status` shows. With `needs_time` the timeout of the start is put off
        until the next message, by a thread: such work may hold the event loop.
        """
        self._stop_extending()
        self._send(f"STATUS={text}", *([_EXTENSION] if needs_time else []))
        if needs_time:
            done = threading.Event()
            thread = threading.Thread(target=self._extend, args=(done,), daemon=True)
            self._extender = thread, done
            thread.start()

    def ready(self, text: str) -> None:
        """The start is over. The watchdog hears from the event loop, and so notices if it hangs."""
        self._stop_extending()
        self._send("READY=1", f"STATUS={text}")
        if self._watchdog_s:
            self._feed_watchdog()

    def stopping(self, text: str) -> None:
        """The stop has begun."""
        self._stop_extending()
        self._send("STOPPING=1", f"STATUS={text}")

    def close(self) -> None:
        """Say no more."""
        self._stop_extending()
        if self._watchdog is not None:
            self._watchdog.cancel()
        self._socket.close()

    def _feed_watchdog(self) -> None:
        self._send("WATCHDOG=1")
        loop = asyncio.get_running_loop()
        self._watchdog = loop.call_later(self._watchdog_s / 2, self._feed_watchdog)

    def _extend(self, done: threading.Event) -> None:
        while not done.wait(_EXTEND_EVERY_S):
            self._send(_EXTENSION)

    def _stop_extending(self) -> None:
        if self._extender is not None:
            (thread, done), self._extender = self._extender, None
            done.set()
            thread.join()

    def _send(self, *lines: str) -> None:
        try:
            self._socket.sendto("\n".join(lines).encode(), self._address)
        except OSError as error:
            if not self._has_failed:
                _LOG.warning("systemd cannot be notified at NOTIFY_SOCKET: %s", error)
            self._has_failed = True


def _watchdog_s(environment: Mapping[str, str]) -> float:
    """`WatchdogSec` if it is meant for this process (sd_watchdog_enabled(3)), else 0."""
    microseconds, own = environment.get("WATCHDOG_USEC", ""), str(os.getpid())
    if not microseconds.isdecimal() or environment.get("WATCHDOG_PID", own) != own:
        return 0.0
    return int(microseconds) / 1e6

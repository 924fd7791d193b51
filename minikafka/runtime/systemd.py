"""Reports the state of a `Type=notify` service to systemd, using the sd_notify(3) protocol.

Each message is a datagram of `NAME=value` lines, sent to the socket named by `NOTIFY_SOCKET`.
"""

import asyncio
import logging
import os
import socket
import threading
from collections.abc import Mapping
from typing import Final

from minikafka.text.variables import NOTIFY_VARIABLE

_LOG = logging.getLogger("minikafka.systemd")

_UNIX_FAMILY: Final[int] = getattr(socket, "AF_UNIX", socket.AF_INET)
"""Windows has neither this address family nor systemd, so sending fails there with a warning."""
_EXTEND_EVERY_S: Final = 1.0
_EXTENSION: Final = "EXTEND_TIMEOUT_USEC=30000000"


class SystemdNotifier:
    """Sends status, readiness and watchdog notifications to systemd."""

    def __init__(self, environment: Mapping[str, str]) -> None:
        """Read the address of systemd's socket from the variable `NOTIFY_SOCKET` in `environment`.

        The address is either a path, or `@` followed by the name of an abstract socket.
        """
        name = environment[NOTIFY_VARIABLE]
        self._address = "\0" + name[1:] if name.startswith("@") else name
        self._watchdog_s = _watchdog_s(environment)
        # Create the socket now, because no descriptor may be available later.
        self._socket = socket.socket(_UNIX_FAMILY, socket.SOCK_DGRAM)
        self._socket.setblocking(False)
        self._has_failed = False
        self._watchdog: asyncio.TimerHandle | None = None
        self._extender: tuple[threading.Thread, threading.Event] | None = None

    def status(self, text: str, *, needs_time: bool = False) -> None:
        """Set the text that `systemctl status` shows.

        If `needs_time` is true, keep extending the startup timeout until the next message. A thread
        sends the extensions, because the startup work may block the event loop.
        """
        self._stop_extending()
        self._send(f"STATUS={text}", *([_EXTENSION] if needs_time else []))
        if needs_time:
            done = threading.Event()
            thread = threading.Thread(target=self._extend, args=(done,), daemon=True)
            self._extender = thread, done
            thread.start()

    def ready(self, text: str) -> None:
        """Notify systemd that startup is complete, and start sending watchdog notifications if the
        watchdog is enabled.

        The event loop sends these notifications, so systemd notices if the loop hangs.
        """
        self._stop_extending()
        self._send("READY=1", f"STATUS={text}")
        if self._watchdog_s:
            self._feed_watchdog()

    def keep_alive(self) -> None:
        """Send a watchdog notification in place of the event loop. Any thread may call this.

        Nothing is sent during the startup, where a notification would start systemd's timer.
        """
        if self._watchdog is not None:
            self._send("WATCHDOG=1")

    def stopping(self, text: str) -> None:
        """Notify systemd that the service is shutting down."""
        self._stop_extending()
        self._send("STOPPING=1", f"STATUS={text}")

    def close(self) -> None:
        """Stop sending notifications to systemd and close the socket."""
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
        except (OSError, TypeError) as error:
            if not self._has_failed:
                _LOG.warning("systemd cannot be notified at NOTIFY_SOCKET: %s", error)
            self._has_failed = True


def _watchdog_s(environment: Mapping[str, str]) -> float:
    """Return `WatchdogSec` in seconds, or 0 if the watchdog is not enabled for this process.

    See sd_watchdog_enabled(3).
    """
    microseconds, own = environment.get("WATCHDOG_USEC", ""), str(os.getpid())
    if not microseconds.isdecimal() or environment.get("WATCHDOG_PID", own) != own:
        return 0.0
    return int(microseconds) / 1e6

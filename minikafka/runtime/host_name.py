"""Finds this machine's full host name, without letting a slow name server delay the caller."""

import asyncio
import socket
import threading
from contextlib import suppress
from functools import cache
from typing import Final

_WAIT_S: Final = 0.25
_CHECK_S: Final = 0.1


class HostName:
    """The canonical form of a host name, as `hostname --fqdn` prints it.

    The constructor waits up to 250 ms for the lookup, which then continues in the background.
    `value` is the given name until the lookup has succeeded.
    """

    def __init__(self, name: str) -> None:
        self.value = name
        self._thread = threading.Thread(target=self._look_up, name="host name", daemon=True)
        self._thread.start()
        self._thread.join(_WAIT_S)

    @property
    def is_final(self) -> bool:
        return not self._thread.is_alive()

    def wait(self) -> None:
        """Block until the lookup has ended."""
        self._thread.join()

    async def settled(self) -> None:
        """Wait until the lookup has ended, without blocking the event loop."""
        while not self.is_final:  # noqa: ASYNC110  # The lookup's thread has no event loop.
            await asyncio.sleep(_CHECK_S)

    def _look_up(self) -> None:
        with suppress(OSError, UnicodeError):  # A name that cannot be resolved stays as it is.
            full = socket.getaddrinfo(self.value, None, flags=socket.AI_CANONNAME)[0][3]
            # Many hosts files list the machine's name as an alias of localhost.
            if "." in full and not full.startswith("localhost"):
                self.value = full


@cache
def own_host_name() -> HostName:
    """Return this machine's name. Only the first call in a process looks it up."""
    return HostName(socket.gethostname())

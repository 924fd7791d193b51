"""An auto-resetting event that wakes an idle background task."""

import asyncio
import contextlib


class Wakeup:
    """An event for one waiter that is cleared after each wait.

    A `set` that happens while the waiter is working is not lost.
    """

    __slots__ = ("_event",)

    def __init__(self) -> None:
        self._event = asyncio.Event()

    def set(self) -> None:
        """Wake the waiter now, or at its next `wait` if it is not waiting."""
        self._event.set()

    async def wait(self, timeout_s: float | None = None) -> None:
        """Wait until `set` is called or the timeout expires."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(timeout_s):
                await self._event.wait()
        self._event.clear()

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
        """Wake the task that is waiting for this event. If no task is waiting, the next `wait`
        returns immediately.
        """
        self._event.set()

    async def wait(self, timeout_s: float | None = None) -> None:
        """Wait until this event is set or the timeout expires, and then clear the event. A timeout
        does not raise an exception.
        """
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(timeout_s):
                await self._event.wait()
        self._event.clear()

"""Tracks how long a broker stops reading from a connection to enforce a quota (KIP-219)."""

import asyncio


class Throttle:
    """The throttling of one connection. `until` is the loop time at which it ends, or 0 if
    inactive.
    """

    def __init__(self) -> None:
        self.until = 0.0
        self._loop = asyncio.get_running_loop()
        self._timer: asyncio.TimerHandle | None = None
        self._ended = asyncio.Event()

    def extend(self, throttle_time_ms: int) -> float:
        """Throttle for at least `throttle_time_ms` from now, and return the added seconds."""
        now = self._loop.time()
        added_s = now + throttle_time_ms / 1000 - max(now, self.until)
        if added_s <= 0:
            return 0
        if self._timer is not None:
            self._timer.cancel()
        self.until = now + throttle_time_ms / 1000
        self._ended.clear()
        self._timer = self._loop.call_at(self.until, self.end)
        return added_s

    def end(self) -> None:
        """Stop throttling and wake the waiting callers."""
        if self._timer is not None:
            self._timer.cancel()
        self.until = 0.0
        self._ended.set()

    async def wait(self) -> None:
        """Wait until the connection is no longer throttled."""
        while self.until:
            await self._ended.wait()

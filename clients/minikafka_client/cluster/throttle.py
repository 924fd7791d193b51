"""The time for which a broker reads nothing from a connection, to enforce a quota (KIP-219)."""

import asyncio


class Throttle:
    """Of one connection. `until` is its end in loop time, 0 when there is none."""

    def __init__(self) -> None:
        self.until = 0.0
        self._loop = asyncio.get_running_loop()
        self._timer: asyncio.TimerHandle | None = None
        self._ended = asyncio.Event()

    def extend(self, throttle_time_ms: int) -> float:
        """A response has named this time; returns the seconds that it adds."""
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
        """The time is over, or the connection."""
        if self._timer is not None:
            self._timer.cancel()
        self.until = 0.0
        self._ended.set()

    async def wait(self) -> None:
        """Return when requests may be sent."""
        while self.until:
            await self._ended.wait()

"""Two clocks that complement the event loop's clock.

`loop.time()` measures liveness, such as sessions, heartbeats and request timeouts. `AgeClock`
measures the age of data, for retention, segment rolling, expiry and transaction timeouts. A test
can advance the `AgeClock` by days without expiring any client session. `WallClock` provides
timestamps and advances together with the `AgeClock`.
"""

import asyncio
from collections.abc import Callable
from contextvars import ContextVar
from heapq import heappop, heappush
from itertools import count
from time import monotonic, time_ns

WALL_TIME_NS: ContextVar[Callable[[], int]] = ContextVar("wall_time_ns", default=time_ns)
"""The time source for `WallClock`. The simulation overrides it for each simulated process."""
_EARLY_MS = 1
"""How early an event loop may fire a timer."""


def real_time_s() -> float:
    """Return monotonic time in seconds. Unlike uvloop's clock, it advances during a callback."""
    return monotonic()


class WallClock:
    """A clock that returns Unix time plus `offset_ms`. Tests increase the offset to simulate the
    passage of time.
    """

    __slots__ = ("_time_ns", "offset_ms")

    def __init__(self) -> None:
        self._time_ns = WALL_TIME_NS.get()
        self.offset_ms = 0

    def now_ms(self) -> int:
        """Return the current Unix time in milliseconds, plus any time that a test has skipped."""
        return self._time_ns() // 1_000_000 + self.offset_ms

    def now_ns(self) -> int:
        """Return the Unix time in nanoseconds, ignoring any time that a test has skipped.

        Use this to time short operations, during which the event loop's clock may not advance.
        """
        return self._time_ns()


class AgeTimer:
    """A timer on the clock that measures the age of data (`AgeClock`). It is always safe to call
    `cancel()`.
    """

    __slots__ = ("_callback", "due_ms", "interval_ms")

    def __init__(self, due_ms: int, callback: Callable[[], None]) -> None:
        self.due_ms = due_ms
        self.interval_ms = 0
        """The time between two runs, or 0 if the timer runs only once."""
        self._callback: Callable[[], None] | None = callback

    @property
    def cancelled(self) -> bool:
        """Whether the timer has been cancelled or has run for the last time."""
        return self._callback is None

    def cancel(self) -> None:
        """Cancel the timer so that its callback does not run. Its entry stays in the timer queue
        until it is due.
        """
        self._callback = None

    def run(self) -> None:
        """Run the timer's callback, unless `cancelled` is true."""
        callback = self._callback
        if not self.interval_ms:
            self._callback = None
        if callback is not None:
            callback()


class AgeClock:
    """A monotonic millisecond clock with timers, which tests can advance.

    The timers are kept in a heap, and only the earliest is scheduled on the event loop. `advance`
    moves the clock to each due timer in order, so events that would be days apart still happen in
    the right sequence. If a wall clock is given, it advances by the same amount.
    """

    __slots__ = ("_armed", "_heap", "_loop", "_numbers", "_offset_ms", "_wall")

    def __init__(self, loop: asyncio.AbstractEventLoop, wall: WallClock | None = None) -> None:
        self._loop = loop
        self._wall = wall
        self._offset_ms = 0
        self._heap: list[tuple[int, int, AgeTimer]] = []
        self._numbers = count()
        self._armed: asyncio.TimerHandle | None = None

    def now_ms(self) -> int:
        """Return the event loop's time in milliseconds, plus any time that a test has skipped."""
        return int(self._loop.time() * 1000) + self._offset_ms

    def call_later(self, delay_ms: int, callback: Callable[[], None]) -> AgeTimer:
        """Schedule `callback` to run after this clock has advanced by `delay_ms`."""
        timer = AgeTimer(self.now_ms() + max(0, delay_ms), callback)
        heappush(self._heap, (timer.due_ms, next(self._numbers), timer))
        if self._heap[0][2] is timer:
            self._arm()
        return timer

    def call_every(
        self, interval_ms: int, callback: Callable[[], None], *, first_ms: int | None = None
    ) -> AgeTimer:
        """Run `callback` every `interval_ms` until its timer is cancelled, even after it has raised
        an exception. `first_ms` overrides the first delay. Missed runs are not made up for.
        """
        timer = self.call_later(interval_ms if first_ms is None else first_ms, callback)
        timer.interval_ms = max(interval_ms, _EARLY_MS + 1)  # It must not be due again at once.
        return timer

    async def advance(self, by_ms: int, settle_rounds: int = 4) -> int:
        """Advance the clock by `by_ms` and fire the due timers in order. Return the number fired.

        After each timer, the event loop runs `settle_rounds` iterations so that woken tasks can
        make progress.
        """
        target = self.now_ms() + by_ms
        fired = 0
        while self._heap and self._heap[0][0] <= target:
            self._shift(self._heap[0][0] - self.now_ms())
            fired += self._fire()
            for _ in range(settle_rounds):
                await asyncio.sleep(0)
        self._shift(target - self.now_ms())
        self._arm()
        return fired

    def jump(self, by_ms: int) -> None:
        """Advance the clock by `by_ms`, and fire every pending timer once, even if it is not yet
        due.

        The timers fire in order of their due time. Most timers run periodic checks. To cover one
        week, `advance` would repeat those checks 700,000 times, whereas this method runs each check
        once.
        """
        self._shift(by_ms)
        now_ms = self.now_ms()
        self._heap = [(now_ms, next(self._numbers), timer) for _, _, timer in sorted(self._heap)]
        self._fire()

    def close(self) -> None:
        """Discard all pending timers."""
        self._heap.clear()
        self._arm()

    def _shift(self, by_ms: int) -> None:
        if by_ms > 0:
            self._offset_ms += by_ms
            if self._wall is not None:
                self._wall.offset_ms += by_ms

    def _arm(self) -> None:
        if self._armed is not None:
            self._armed.cancel()
            self._armed = None
        if self._heap:
            # Event loop timers have millisecond resolution, so wait at least one millisecond.
            delay_ms = max(1, self._heap[0][0] - self.now_ms())
            self._armed = self._loop.call_later(delay_ms / 1000, self._fire)

    def _fire(self) -> int:
        fired = 0
        try:
            now_ms = self.now_ms()
            while self._heap and self._heap[0][0] <= now_ms + _EARLY_MS:
                timer = heappop(self._heap)[2]
                if timer.interval_ms and not timer.cancelled:
                    timer.due_ms = now_ms + timer.interval_ms
                    heappush(self._heap, (timer.due_ms, next(self._numbers), timer))
                fired += not timer.cancelled
                timer.run()
        finally:
            self._arm()
        return fired

"""Keeps the application's record processing from starving heartbeats, commits and signals.

The iterators read the clock for each record, since earlier records do not predict how long the next
one takes.
"""

import asyncio
from typing import Final

from minikafka.runtime.clock import WALL_TIME_NS
from minikafka.runtime.tasks import yield_to_loop

_SLICE_NS: Final = 20_000_000
_STEPS_AT_MOST: Final = 4096
_STEPS_WITHOUT_CLOCK: Final = 512
_GATE_TIMER_S: Final = 0.01
_CATCH_UP_S: Final = 0.002
"""The pause after the event loop was blocked. A heartbeat needs several loop iterations."""


class TimeSlice:
    """Limits how long a task may read from a consumer before it must yield to the event loop.

    It reads the wall clock, because the clock of uvloop does not advance within an iteration.
    Tests and the simulation stop that clock too, so it also counts records and batches as steps.
    """

    def __init__(self) -> None:
        self.now_ns = WALL_TIME_NS.get()
        is_real = WALL_TIME_NS.get(None) is None
        self._steps = _STEPS_AT_MOST if is_real else _STEPS_WITHOUT_CLOCK
        self.restart()

    @property
    def is_over(self) -> bool:
        return self.steps_left <= 0 or self.now_ns() > self.ends_ns

    def restart(self) -> None:
        self.steps_left, self.ends_ns = self._steps, self.now_ns() + _SLICE_NS

    async def renew(self) -> None:
        """Yield to the event loop, and begin a new slice."""
        is_overdrawn = self.now_ns() > self.ends_ns + _SLICE_NS
        await yield_to_loop()
        # Restarting before the pause lets reads with a very short timeout make progress.
        self.restart()
        if is_overdrawn:
            await asyncio.sleep(_CATCH_UP_S)


class HandlerGate:
    """Briefly delays a service's next handler calls when earlier ones have blocked the event loop.

    An async handler can block in any of its steps, so the gate does not time the calls. It sets a
    timer instead, and closes if that timer is late.
    """

    def __init__(self) -> None:
        self._open = asyncio.Event()
        self._open.set()
        self._timer_set_ns: int | None = None

    async def enter(self) -> None:
        """Wait until the next handler may be called."""
        self._close_after(_SLICE_NS)
        while not self._open.is_set():
            await self._open.wait()
            self._close_after(_SLICE_NS)
        if self._timer_set_ns is None:
            self._timer_set_ns = WALL_TIME_NS.get()()
            asyncio.get_running_loop().call_later(_GATE_TIMER_S, self._timer_fired)

    def _timer_fired(self) -> None:
        self._close_after(2 * _SLICE_NS)  # Coarse timers are a little late even on an idle loop.
        self._timer_set_ns = None

    def _close_after(self, limit_ns: int) -> None:
        set_ns = self._timer_set_ns
        if set_ns is not None and self._open.is_set() and WALL_TIME_NS.get()() > set_ns + limit_ns:
            self._open.clear()
            # The pause begins in the next iteration, because other handlers may block in this one.
            loop = asyncio.get_running_loop()
            loop.call_soon(loop.call_later, 2 * _CATCH_UP_S, self._open.set)

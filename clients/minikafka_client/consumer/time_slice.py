"""Makes a reader yield to the event loop regularly, even when records are always available."""

import asyncio
from typing import Final

from minikafka.runtime.tasks import yield_to_loop

_TIME_SLICE_S: Final = 0.02
_STEPS_AT_MOST: Final = 512
_CATCH_UP_S: Final = 0.002


class TimeSlice:
    """Keeps an application that never awaits from starving heartbeats, commits and signals.

    The clock of uvloop does not advance within an event loop iteration. A slice is therefore
    measured in steps, and the number of steps adapts to the duration of the previous slice.
    """

    def __init__(self) -> None:
        self.steps_left = self._steps = 1
        self._began = 0.0

    def restart(self, now: float) -> None:
        """Start a new slice after the event loop has had a chance to run."""
        self.steps_left, self._began = self._steps, now

    async def renew(self) -> None:
        """Yield to the event loop, adjust the number of steps, and start a new slice."""
        now = asyncio.get_running_loop().time
        await yield_to_loop()
        used_s = now() - self._began
        if used_s <= _TIME_SLICE_S:
            self._steps = min(2 * self._steps, _STEPS_AT_MOST)
        else:
            self._steps = max(1, int(self._steps * _TIME_SLICE_S / used_s))
            if used_s > 2 * _TIME_SLICE_S:
                await asyncio.sleep(_CATCH_UP_S)  # A heartbeat needs several event loop iterations.
        self.restart(now())

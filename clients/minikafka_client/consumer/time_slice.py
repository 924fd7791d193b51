"""Makes a reader yield to the event loop regularly, even when records are always available."""

import asyncio
from typing import Final

from minikafka.runtime.tasks import yield_to_loop

_TIME_SLICE_S: Final = 0.02
_STEPS_AT_MOST: Final = 512
_CATCH_UP_S: Final = 0.002


class TimeSlice:
    """Limits how long a reader may run before it must yield to the event loop.

    An application that never awaits anything else would otherwise delay heartbeats, commits and
    signal handlers. The clock of uvloop does not advance within an event loop iteration. A time
    slice is therefore measured in steps of the reader, and the number of steps adapts to the
    duration of the previous slice.
    """

    def __init__(self) -> None:
        self.steps_left = self._steps = 1
        self._began = 0.0

    def restart(self, now: float) -> None:
        """Start a new time slice after the event loop has had a chance to run."""
        self.steps_left, self._began = self._steps, now

    async def renew(self) -> None:
        """Yield to the event loop and start a new time slice.

        The number of steps in the new slice depends on how long the previous slice took.
        """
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

"""Makes a task that reads from a consumer yield to the event loop, even if records never run
out.
"""

import asyncio
from typing import Final

from minikafka.runtime.tasks import yield_to_loop

_TIME_SLICE_S: Final = 0.02
_STEPS_AT_MOST: Final = 512
_CATCH_UP_S: Final = 0.002


class TimeSlice:
    """Limits how long a task may read from a consumer before it must yield to the event loop.

    An application that never awaits anything else would otherwise delay heartbeats, commits and
    signal handlers. The clock of uvloop does not advance within an event loop iteration. The limit
    is therefore a number of steps, where returning one record is one step, and that number adapts
    to how long the previous steps took.
    """

    def __init__(self) -> None:
        self.steps_left = self._steps = 1
        self._began = 0.0

    def restart(self, now: float) -> None:
        """Reset the number of records that may be read before the next yield to the event loop."""
        self.steps_left, self._began = self._steps, now

    async def renew(self) -> None:
        """Yield to the event loop, and decide how many records may be read before the next yield.

        The number grows if the previous records were processed quickly, and shrinks otherwise.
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

"""Gives the event loop its turns while a reader has records in its buffer."""

import asyncio
from typing import Final

from minikafka.runtime.tasks import yield_to_loop

_TIME_SLICE_S: Final = 0.02
_STEPS_AT_MOST: Final = 512
_CATCH_UP_S: Final = 0.002


class TimeSlice:
    """Keeps a handler that never awaits from starving heartbeats, commits and signals.

    The loop's clock may stand still within a turn (uvloop), so the slice is counted in steps, and
    their number follows the time that the previous slice took.
    """

    def __init__(self) -> None:
        self.steps_left = self._steps = 1
        self._began = 0.0

    def restart(self, now: float) -> None:
        """The reader has waited, so the loop has had its turn."""
        self.steps_left, self._began = self._steps, now

    async def renew(self) -> None:
        """Let the loop run."""
        now = asyncio.get_running_loop().time
        await yield_to_loop()
        used_s = now() - self._began
        if used_s <= _TIME_SLICE_S:
            self._steps = min(2 * self._steps, _STEPS_AT_MOST)
        else:
            self._steps = max(1, int(self._steps * _TIME_SLICE_S / used_s))
            if used_s > 2 * _TIME_SLICE_S:
                await asyncio.sleep(_CATCH_UP_S)  # a heartbeat takes several turns
        self.restart(now())

"""How the log cleaner shares the event loop, and the disk, with requests (ADR 22)."""

from __future__ import annotations

import asyncio
import math

from minikafka.runtime.clock import WALL_TIME_NS
from minikafka.runtime.tasks import let_loop_poll, yield_to_loop

MIN_SLICE_NS = 40_000
MAX_SLICE_NS = 2_000_000
IDLE_TURN_NS = 60_000
"""A turn of the loop that takes longer has served somebody."""
OTHERS_PER_SLICE = 4
"""A slice lasts a quarter of the time that others have just had: the cleaner adds little to a short
wait, and still gets a fifth of a saturated loop."""
QUIET_AFTER_NS = 5_000_000
QUIET_SLICE_NS = 500_000
"""While nobody has been served for that long, slices are longer: idle turns cost a tenth."""
STEPS_PER_SLICE = 500
"""A bound besides time, for the simulation, where time stands still during a turn of the loop."""


class CleanerPace:
    """Short slices of work, a turn of the loop after each, and at most `bytes_per_s`."""

    def __init__(self, bytes_per_s: float = math.inf) -> None:
        self._bytes_per_s = bytes_per_s
        self._time_ns = WALL_TIME_NS.get()
        self._started = self._last_served = self._time_ns()
        self._slice_end = self._started + MIN_SLICE_NS
        self._moved_bytes = 0
        self._steps = 0

    def is_over(self, moved_bytes: int) -> bool:
        """Whether the slice is used up; asked after each step, which read or wrote so much."""
        self._moved_bytes += moved_bytes
        self._steps += 1
        return self._steps >= STEPS_PER_SLICE or self._time_ns() >= self._slice_end

    async def rest(self) -> None:
        """Let the loop turn, and wait longer if the bytes came too fast."""
        began = self._time_ns()
        await let_loop_poll()
        if (now := self._time_ns()) - began > IDLE_TURN_NS:
            await yield_to_loop()  # for what their requests have set off
            now = self._last_served = self._time_ns()
        ahead_s = self._moved_bytes / self._bytes_per_s - (now - self._started) / 1e9
        if ahead_s > 0:
            await asyncio.sleep(ahead_s)
        least_ns = QUIET_SLICE_NS if now - self._last_served > QUIET_AFTER_NS else MIN_SLICE_NS
        slice_ns = min(max((now - began) // OTHERS_PER_SLICE, least_ns), MAX_SLICE_NS)
        self._slice_end = self._time_ns() + slice_ns
        self._steps = 0

"""Warns if a node's clock is far behind the newest time in its metadata log.

A machine without a battery can boot in the past. The records that are written then seem old once
its clock has been corrected, so retention deletes them at once. The node only warns, because the
clock that wrote the metadata may have been the wrong one.
"""

import logging
from typing import Final

from minikafka.runtime.clock import WallClock

_LOG = logging.getLogger("minikafka.quorum.clock")

MAX_LAG_MS: Final = 10 * 60_000


class ClockCheck:
    """Compares the clock with the newest time that it has seen, and warns once for each lag."""

    __slots__ = ("_clock", "_has_warned", "_newest_ms")

    def __init__(self, clock: WallClock) -> None:
        self._clock = clock
        self._newest_ms = 0
        self._has_warned = False

    def check(self, logged_ms: int) -> None:
        """Take note of a timestamp in the metadata log, and check the clock."""
        self._newest_ms = max(self._newest_ms, logged_ms)
        lag_ms = self._newest_ms - self._clock.now_ms()
        if lag_ms > MAX_LAG_MS and not self._has_warned:
            self._has_warned = True
            _LOG.warning(
                "this machine's clock is %s behind the newest time in the metadata log. If the "
                "clock is wrong, set it now: when it jumps ahead, retention can delete the records "
                "and offsets that were written in the meantime. If it is right, a controller's "
                "clock is or was ahead",
                _duration(lag_ms),
            )
        elif lag_ms <= MAX_LAG_MS // 2 and self._has_warned:
            self._has_warned = False
            _LOG.info("this machine's clock is no longer far behind the metadata log")


def _duration(time_ms: int) -> str:
    minutes = time_ms // 60_000
    return f"{minutes} minutes" if minutes < 48 * 60 else f"{minutes // (24 * 60)} days"

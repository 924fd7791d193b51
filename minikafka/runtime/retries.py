"""The backoff for work that is repeated after an unexpected exception."""

import asyncio
from math import inf

_FIRST_DELAY_S = 0.1


class RetryDelay:
    """A delay that doubles up to `longest_s`, and starts over after a quiet period.

    It needs no report of a success, because such work often fails only some time after its start.
    """

    __slots__ = ("_delay_s", "_longest_s", "_retried_s")

    def __init__(self, longest_s: float) -> None:
        self._longest_s = longest_s
        self._delay_s = _FIRST_DELAY_S
        self._retried_s = -inf

    def next_s(self) -> float:
        """Count a failure, and return the seconds to wait before the next attempt."""
        now_s = asyncio.get_running_loop().time()
        is_repeated = now_s - self._retried_s < 2 * self._longest_s
        self._delay_s = min(2 * self._delay_s, self._longest_s) if is_repeated else _FIRST_DELAY_S
        self._retried_s = now_s + self._delay_s
        return self._delay_s

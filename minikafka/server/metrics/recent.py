"""Computes rates over roughly the last minute from counters that are read only during scrapes."""

from collections import deque
from typing import Final

_WINDOW_S: Final = 60.0
_MARK_EVERY_S: Final = 5.0


class RecentIncrease:
    """Computes how much a counter has increased in about the last minute, from its values at
    earlier metrics scrapes. Times must come from a monotonic clock.
    """

    def __init__(self, value: float, now_s: float) -> None:
        self._marks = deque([(now_s, value)])

    def observe(self, value: float, now_s: float) -> tuple[float, float]:
        """Record the counter's current value. Return how much the counter has increased recently,
        and over how many seconds.

        Both numbers are measured from the latest scrape that is at least a minute old. If there is
        no such scrape, they are measured from the counter's initial value.
        """
        marks = self._marks
        while len(marks) > 1 and now_s - marks[1][0] >= _WINDOW_S:
            marks.popleft()
        if now_s - marks[-1][0] >= _MARK_EVERY_S:
            marks.append((now_s, value))
        then_s, before = marks[0]
        return value - before, now_s - then_s

    def rate(self, value: float, now_s: float) -> float:
        """Record the counter's value, and return its recent increase per second."""
        growth, seconds = self.observe(value, now_s)
        return max(0.0, growth / seconds) if seconds > 0 else 0.0

"""Remembers which parts of a segment have passed the checks in `reading.batch_verifier`."""

from bisect import bisect_left, bisect_right

_RANGES_MAX = 64


class VerifiedRanges:
    """The verified byte ranges of one segment, whose starts and ends alternate in `bounds`.

    Only the first `preexisting_bytes` need verification, because this process has written the rest
    since the last retention check. `last_read` is where the latest read started, and
    `last_rechecked` is the position of the batch that was last verified because it was read twice.
    """

    __slots__ = ("bounds", "last_read", "last_rechecked", "preexisting_bytes")

    def __init__(self, preexisting_bytes: int) -> None:
        self.preexisting_bytes = preexisting_bytes
        self.bounds: tuple[int, ...] = ()
        self.last_read = self.last_rechecked = -1

    def first_unverified(self, position: int) -> int:
        at = bisect_right(self.bounds, position)
        return self.bounds[at] if at % 2 else position

    def add(self, start: int, end: int) -> None:
        """Add a range, and merge it with the ranges that it touches."""
        bounds = self.bounds
        if len(bounds) >= 2 * _RANGES_MAX:
            shortest = min(range(0, len(bounds), 2), key=lambda at: bounds[at + 1] - bounds[at])
            bounds = bounds[:shortest] + bounds[shortest + 2 :]
        low, high = bisect_left(bounds, start), bisect_right(bounds, end)
        # An odd index lies inside a known range, whose bound then takes the place of the new one.
        added = (() if low % 2 else (start,)) + (() if high % 2 else (end,))
        self.bounds = bounds[:low] + added + bounds[high:]

"""Reduces the faults of a failing seed to those that are needed for the failure."""

from collections.abc import Callable, Sequence


def shrink(numbers: Sequence[int], fails: Callable[[list[int]], bool]) -> list[int]:
    """Return a subset of the fault `numbers` for which `fails` is still true.

    The search tries to remove large groups of faults first, and then smaller groups.
    """
    kept = list(numbers)
    size = len(kept)
    while size >= 1:
        start = 0
        while start < len(kept):
            rest = kept[:start] + kept[start + size :]
            if fails(rest):
                kept = rest
            else:
                start += size
        size //= 2
    return kept

"""Finds the least loaded member, for assignors that assign one item at a time."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from heapq import heapify, heappop, heappush


class LeastLoaded:
    """A heap of members ordered by load. Ties go to the member that was listed first."""

    def __init__(self, loads: Iterable[tuple[str, int]]) -> None:
        """Build the heap from `loads`, which contains (member id, initial load) pairs."""
        self._heap = [(load, rank, member_id) for rank, (member_id, load) in enumerate(loads)]
        heapify(self._heap)

    def take(self, fits: Callable[[str], bool] = lambda _: True) -> str:
        """Return the least loaded member for which `fits` is true, and add one to that member's
        load.

        `fits` must be true for at least one member.
        """
        passed = []
        while not fits(self._heap[0][2]):
            passed.append(heappop(self._heap))
        load, rank, member_id = heappop(self._heap)
        for entry in (*passed, (load + 1, rank, member_id)):
            heappush(self._heap, entry)
        return member_id

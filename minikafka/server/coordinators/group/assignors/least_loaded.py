"""Finds the member that has least so far, for assignors that hand out one thing after another."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from heapq import heapify, heappop, heappush


class LeastLoaded:
    """Owns the members' loads. Among equals, the one that was named first is taken."""

    def __init__(self, loads: Iterable[tuple[str, int]]) -> None:
        """`loads` are (member id, how much it has)."""
        self._heap = [(load, rank, member_id) for rank, (member_id, load) in enumerate(loads)]
        heapify(self._heap)

    def take(self, fits: Callable[[str], bool] = lambda _: True) -> str:
        """The least loaded member that `fits`, which has one more from now on. One must fit."""
        passed = []
        while not fits(self._heap[0][2]):
            passed.append(heappop(self._heap))
        load, rank, member_id = heappop(self._heap)
        for entry in (*passed, (load + 1, rank, member_id)):
            heappush(self._heap, entry)
        return member_id

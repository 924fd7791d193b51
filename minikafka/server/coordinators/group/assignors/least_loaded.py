"""Finds the group member with the fewest partitions or tasks, for assignors that assign them one at
a time.
"""

from collections.abc import Callable, Iterable
from heapq import heapify, heappop, heappush

from minikafka.server.coordinators.group.assignors.model import Computation

_HEAP_EFFORT = 3


class LeastLoaded:
    """A heap of group members, ordered by how many partitions or tasks they have. Ties go to the
    member that was listed first.
    """

    def __init__(self, loads: Iterable[tuple[str, int]]) -> None:
        self._heap = [(load, rank, member_id) for rank, (member_id, load) in enumerate(loads)]
        heapify(self._heap)

    def take(self, fits: Callable[[str], bool] = lambda _: True) -> Computation[str]:
        """Return the id of the group member that should receive the next partition or task, and add
        one to that member's load.

        The result is the least loaded member that the predicate `fits` accepts. `fits` must accept
        at least one member.
        """
        passed = []
        while not fits(self._heap[0][2]):
            passed.append(heappop(self._heap))
        load, rank, member_id = heappop(self._heap)
        for entry in (*passed, (load + 1, rank, member_id)):
            heappush(self._heap, entry)
        yield _HEAP_EFFORT * (1 + len(passed))
        return member_id

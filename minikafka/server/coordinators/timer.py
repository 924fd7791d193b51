"""Stores a coordinator's deadlines, such as session timeouts, in a heap that the coordinator
runtime polls.

A heartbeat postpones its member's deadline without touching the heap. If a heap entry comes due too
early, it is pushed again with the current deadline. A thousand members therefore need only one
event loop timer.
"""

from heapq import heappop, heappush
from itertools import count

Key = tuple[str, ...]
"""Identifies a timer by its kind, a group id and, for some kinds, a member id."""


class CoordinatorTimer:
    """A coordinator's timers. Each timer has a key and a deadline in milliseconds of event loop
    time.
    """

    __slots__ = ("_due", "_heap", "_numbers", "_queued")

    def __init__(self) -> None:
        self._due: dict[Key, int] = {}
        # The time of each key's earliest heap entry.
        self._queued: dict[Key, int] = {}
        self._heap: list[tuple[int, int, Key]] = []
        self._numbers = count()

    def schedule(self, key: Key, due_ms: int) -> None:
        """Set the deadline of the timer `key`, replacing any previous deadline."""
        self._due[key] = due_ms
        queued_ms = self._queued.get(key)
        if queued_ms is None or due_ms < queued_ms:
            self._push(key, due_ms)

    def cancel(self, key: Key) -> None:
        self._due.pop(key, None)

    def due(self, key: Key) -> int | None:
        """Return the deadline of the timer `key`, or None if that timer is not set."""
        return self._due.get(key)

    def take(self, key: Key, now_ms: int) -> bool:
        """Remove the timer `key` if its deadline has passed, and return whether it was removed."""
        due_ms = self._due.get(key)
        if due_ms is None or due_ms > now_ms:
            return False
        del self._due[key]
        return True

    def next_deadline_ms(self) -> int | None:
        """Return the earliest time at which a timer may expire, or None if no timer is queued. The
        result may be too early if a timer was postponed or cancelled.
        """
        return self._heap[0][0] if self._heap else None

    def pop_expired(self, now_ms: int) -> Key | None:
        """Remove the next timer whose deadline has passed and return its key, or return None if no
        timer has expired.
        """
        while self._heap and self._heap[0][0] <= now_ms:
            queued_ms, _, key = heappop(self._heap)
            if self._queued.get(key) != queued_ms:
                continue
            del self._queued[key]
            due_ms = self._due.get(key)
            if due_ms is None:
                continue
            if due_ms <= now_ms:
                del self._due[key]
                return key
            self._push(key, due_ms)
        return None

    def _push(self, key: Key, due_ms: int) -> None:
        self._queued[key] = due_ms
        heappush(self._heap, (due_ms, next(self._numbers), key))

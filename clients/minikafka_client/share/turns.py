"""Decides which share session may fetch, so that a consumer asks one leader at a time.

`max_records` limits one request. If every leader were asked at once, a consumer could acquire that
many records from each of them (KIP-1206). This module does no I/O, and times are in seconds.
"""

from __future__ import annotations

from collections.abc import Callable
from math import inf
from typing import Final

_ROUND_S: Final = 0.1
"""How long an idle consumer takes to ask all other leaders. A new record may wait that long."""
_SHORTEST_WAIT_S: Final = 0.025
_GRACE_S: Final = 2.0
"""How late a leader's response may be before the next leader is asked anyway."""


class FetchTurns:
    """A first-come, first-served queue of the brokers whose sessions want to fetch.

    `leader_count` is the number of brokers that lead assigned partitions. `wake` is called when
    another session may be able to fetch. Unless `is_exclusive`, all sessions may fetch at once.
    """

    def __init__(self, wake: Callable[[], None], *, is_exclusive: bool) -> None:
        self.leader_count = 0
        self._wake = wake
        self._is_exclusive = is_exclusive
        self._queue: dict[int, None] = {}
        self._holder: int | None = None
        self._ends = -inf
        self._empty_count = inf

    @property
    def is_idle(self) -> bool:
        """Whether no leader had any records when it was last asked."""
        return self._empty_count >= self.leader_count

    def longest_wait_s(self) -> float:
        """Return how long a fetch may wait for records without delaying those of other leaders."""
        if not self._is_exclusive or self.leader_count <= 1:
            return inf
        return max(_SHORTEST_WAIT_S, _ROUND_S / (self.leader_count - 1)) if self.is_idle else 0.0

    def claim(self, node_id: int, now: float, wait_s: float) -> bool:
        """Give the turn to a session for a fetch that waits `wait_s`, or else queue the session."""
        if not self._is_exclusive:
            return True
        self._queue.setdefault(node_id)
        if now < self._ends or next(iter(self._queue)) != node_id:
            return False
        del self._queue[node_id]
        self._holder, self._ends = node_id, now + wait_s + _GRACE_S
        return True

    def recheck_at(self, now: float) -> float:
        """Return when a queued session should claim the turn again if nothing wakes it earlier."""
        return self._ends if self._ends > now else now + _GRACE_S

    def finish(self, node_id: int, *, has_records: bool) -> None:
        """End the turn of a session whose fetch has been answered or has failed."""
        self._empty_count = 0 if has_records else self._empty_count + 1
        if self._holder == node_id:
            self._holder, self._ends = None, -inf
            if self._queue:
                self._wake()

    def withdraw(self, node_id: int) -> None:
        """Remove a session from the queue, because it has no partitions or is busy otherwise."""
        if node_id in self._queue:
            del self._queue[node_id]
            self._wake()

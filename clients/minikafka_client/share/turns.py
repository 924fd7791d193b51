"""Makes a share consumer fetch from one partition leader at a time.

`max_records` applies to a single request (KIP-1206). If the consumer fetched from all leaders
concurrently, it could acquire that many records from each of them. This module does no I/O, and
times are in seconds.
"""

from collections.abc import Callable
from math import inf
from typing import Final

_ROUND_S: Final = 0.1
"""How long an idle consumer takes to ask all other leaders. A new record may wait that long."""
_SHORTEST_WAIT_S: Final = 0.025
_GRACE_S: Final = 2.0
"""How late a leader's response may be before the next leader is asked anyway."""


class FetchTurns:
    """Lets a consumer's share sessions take turns to fetch, in first-come, first-served order.

    `leader_count` is the number of brokers that lead assigned partitions. `wake` is called when
    another session may be able to fetch. If `is_exclusive` is false, all sessions may fetch
    concurrently.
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
        """Whether the latest fetch from each partition leader returned no records."""
        return self._empty_count >= self.leader_count

    def longest_wait_s(self) -> float:
        """Return how long a fetch may wait for records. The wait is limited because the consumer
        cannot fetch from other leaders in the meantime.
        """
        if not self._is_exclusive or self.leader_count <= 1:
            return inf
        return max(_SHORTEST_WAIT_S, _ROUND_S / (self.leader_count - 1)) if self.is_idle else 0.0

    def claim(self, node_id: int, now: float, wait_s: float) -> bool:
        """Return whether the share session with the broker `node_id` may fetch now. If not, the
        session is queued until it is its turn.

        `wait_s` is how long the fetch may wait for records. If the response is much later than
        that, the next session may fetch.
        """
        if not self._is_exclusive:
            return True
        self._queue.setdefault(node_id)
        if now < self._ends or next(iter(self._queue)) != node_id:
            return False
        del self._queue[node_id]
        self._holder, self._ends = node_id, now + wait_s + _GRACE_S
        return True

    def recheck_at(self, now: float) -> float:
        """Return the time at which a share session that is waiting to fetch should call `claim`
        again, unless it is woken earlier.
        """
        return self._ends if self._ends > now else now + _GRACE_S

    def finish(self, node_id: int, *, has_records: bool) -> None:
        """Note that a share session's fetch has completed or failed, and let the next session
        fetch.
        """
        self._empty_count = 0 if has_records else self._empty_count + 1
        if self._holder == node_id:
            self._holder, self._ends = None, -inf
            if self._queue:
                self._wake()

    def withdraw(self, node_id: int) -> None:
        """Remove a share session from the queue of sessions that are waiting to fetch, because it
        has no partitions or must send another request first.
        """
        if node_id in self._queue:
            del self._queue[node_id]
            self._wake()

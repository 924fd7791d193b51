"""Replication throttles, which limit the bandwidth used to copy reassigned replicas (KIP-73).

A reassignment copies whole logs and could starve clients of network and disk bandwidth.
Administrators list the moving replicas in the topic settings
`{leader,follower}.replication.throttled.replicas`. They limit the rates with the broker settings
`{leader,follower}.replication.throttled.rate`.

A quota counts the bytes copied for the listed replicas. While the rate is exceeded, listed replicas
that are not in sync are left out of fetches. Throttling never removes a replica from the ISR. The
limit applies on average, and a single fetch may exceed it.
"""

from collections import deque

UNLIMITED = 2**63 - 1


def lists_replica(listed: tuple[str, ...], partition: int, broker_id: int) -> bool:
    """Return whether a `*.replication.throttled.replicas` setting includes the given replica."""
    return bool(listed) and ("*" in listed or f"{partition}:{broker_id}" in listed)


class ReplicationQuota:
    """Limits a broker's throttled replication traffic in one direction to `limit` bytes per second.

    The rate is measured over the last `sample_count` samples of `sample_ms` each, including the
    current sample. The measured period is always at least one sample long.
    """

    __slots__ = ("_sample_ms", "_samples", "_total", "_window_ms", "limit")

    def __init__(self, sample_count: int, sample_ms: int) -> None:
        self.limit = UNLIMITED
        self._sample_ms = sample_ms
        self._window_ms = sample_count * sample_ms
        # Each sample is (start time, bytes), and the oldest comes first.
        self._samples: deque[tuple[int, int]] = deque()
        self._total = 0

    def record(self, size: int, now_ms: int) -> None:
        """Count `size` bytes of replication traffic against the quota."""
        self._forget(now_ms)
        samples = self._samples
        begin_ms, held = samples.pop() if samples else (now_ms, 0)
        if now_ms - begin_ms >= self._sample_ms:
            samples.append((begin_ms, held))
            begin_ms, held = now_ms, 0
        samples.append((begin_ms, held + size))
        self._total += size

    def is_exceeded(self, now_ms: int) -> bool:
        """Return whether the measured rate of throttled replication traffic is above the quota."""
        if not self._samples:
            return False
        self._forget(now_ms)
        return self._total * 1000 > self.limit * self._elapsed_ms(now_ms)

    def throttle_time_ms(self, now_ms: int) -> int:
        """Return how many milliseconds throttled replication must pause to bring its rate down to
        the limit.

        Return 0 if the rate does not exceed the limit.
        """
        if not self.is_exceeded(now_ms):
            return 0
        begin_ms = self._samples[0][0]
        forgotten_ms = begin_ms + self._window_ms - now_ms
        if not self.limit:
            return forgotten_ms
        # Round up, so that the rate is within the limit after the wait.
        allowed_ms = begin_ms - now_ms - self._total * -1000 // self.limit
        return min(allowed_ms, forgotten_ms)

    def _forget(self, now_ms: int) -> None:
        samples = self._samples
        while samples and now_ms - samples[0][0] >= self._window_ms:
            self._total -= samples.popleft()[1]

    def _elapsed_ms(self, now_ms: int) -> int:
        return max(now_ms - self._samples[0][0], self._sample_ms) if self._samples else 1

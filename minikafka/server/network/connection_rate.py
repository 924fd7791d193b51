"""Measures the rate of new connections in the same way as Kafka."""

from collections import deque


class ConnectionRate:
    """The connection rate over a window of samples, like Kafka's `Rate` with a `SampledStat`.

    A new sample starts with the first connection after the previous sample has ended. The elapsed
    time always counts as at least `sample_count` - 1 full samples. After a quiet period, this
    allows a burst of that many samples' worth of connections. The burst is ten seconds' worth with
    the defaults of `quota.window.num` and `quota.window.size.seconds`.
    """

    __slots__ = ("_sample_count", "_sample_ms", "_samples")

    def __init__(self, sample_count: int, sample_ms: int) -> None:
        self._sample_count = sample_count
        self._sample_ms = sample_ms
        # Each sample is [start time, connection count], and the oldest comes first.
        self._samples: deque[list[int]] = deque(maxlen=sample_count)

    def record(self, now_ms: int) -> None:
        samples = self._samples
        if samples and now_ms - samples[-1][0] < self._sample_ms:
            samples[-1][1] += 1
        else:
            samples.append([now_ms, 1])

    def undo_record(self) -> None:
        """Remove the most recent connection from the measured connection rate, because it was
        rejected.
        """
        self._samples[-1][1] -= 1

    def throttle_time_ms(self, limit: int, now_ms: int) -> int:
        """Return how many milliseconds to wait until the connection rate is within `limit`
        connections per second.

        The result is at most `quota.window.size.seconds`, the length of one rate sample.
        """
        samples = self._samples
        while samples and now_ms - samples[0][0] >= self._sample_count * self._sample_ms:
            samples.popleft()
        if not samples:
            return 0
        elapsed_ms = now_ms - samples[0][0]
        missing = self._sample_count - 1 - elapsed_ms // self._sample_ms
        elapsed_ms += max(missing, 0) * self._sample_ms
        if not limit:
            return self._sample_ms
        needed_ms = -(-1000 * sum(count for _, count in samples) // limit)
        return min(max(needed_ms - elapsed_ms, 0), self._sample_ms)

    @property
    def is_empty(self) -> bool:
        return not self._samples

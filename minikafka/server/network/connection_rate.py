"""How fast connections come, measured as Kafka measures rates."""

from collections import deque


class ConnectionRate:
    """Connections per second over the last samples, Kafka's `Rate` over `SampledStat`.

    A sample begins with the first connection that the one before is too old for. Time counts as at
    least `sample_count` - 1 whole samples: after a quiet time that many seconds' worth of
    connections may come at once (ten, by `quota.window.num` and `quota.window.size.seconds`).
    """

    __slots__ = ("_sample_count", "_sample_ms", "_samples")

    def __init__(self, sample_count: int, sample_ms: int) -> None:
        self._sample_count = sample_count
        self._sample_ms = sample_ms
        # [begin, connections], the oldest first
        self._samples: deque[list[int]] = deque(maxlen=sample_count)

    def record(self, now_ms: int) -> None:
        """One more connection."""
        samples = self._samples
        if samples and now_ms - samples[-1][0] < self._sample_ms:
            samples[-1][1] += 1
        else:
            samples.append([now_ms, 1])

    def take_back(self) -> None:
        """The connection recorded last is not accepted after all."""
        self._samples[-1][1] -= 1

    def throttle_time_ms(self, limit: int, now_ms: int) -> int:
        """How long to wait until the rate is back at `limit`; at most one sample, 0 if it is."""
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
    def is_forgotten(self) -> bool:
        """Whether no sample is left."""
        return not self._samples

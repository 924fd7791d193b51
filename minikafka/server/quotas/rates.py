"""Measures a client's recent usage in the same way as Kafka's `Rate` and `TokenBucket`."""

from collections import deque
from dataclasses import dataclass
from typing import Final, NamedTuple

_THROTTLE_MAX_MS: Final = 2**31 - 1


class Window(NamedTuple):
    """The time window over which a rate is measured, as a number of samples of equal length."""

    sample_count: int
    sample_ms: int

    @property
    def whole_ms(self) -> int:
        return self.sample_count * self.sample_ms

    @property
    def least_ms(self) -> int:
        """The duration of the quota window minus one sample. This duration limits how large a
        client's burst can be.
        """
        return self.whole_ms - self.sample_ms


@dataclass(slots=True)
class _Sample:
    began_ms: int
    last_ms: int
    amount: float


class Rate:
    """Measures a client's usage per second over a sliding window of samples. A sample expires one
    full window after its last recorded usage.
    """

    __slots__ = ("_samples", "_window")

    def __init__(self, window: Window) -> None:
        self._window = window
        self._samples: deque[_Sample] = deque(maxlen=window.sample_count + 1)

    def record(self, amount: float, now_ms: int) -> None:
        samples = self._samples
        if not samples or now_ms - samples[-1].began_ms >= self._window.sample_ms:
            samples.append(_Sample(now_ms, now_ms, 0))
        samples[-1].amount += amount
        samples[-1].last_ms = now_ms

    def is_idle(self, now_ms: int) -> bool:
        """Discard expired samples, and return whether no recorded usage remains."""
        samples = self._samples
        while samples and now_ms - samples[0].last_ms >= self._window.whole_ms:
            samples.popleft()
        return not samples

    def throttle_time_ms(self, limit: float, now_ms: int, more: float = 0) -> int:
        """Return how many milliseconds a client must wait for its measured rate to fall to `limit`.

        `more` is additional usage to include without recording it.
        """
        count, sample_ms = self._window
        elapsed_ms = 0 if self.is_idle(now_ms) else now_ms - self._samples[0].began_ms
        elapsed_ms += max(count - 1 - elapsed_ms // sample_ms, 0) * sample_ms
        used = more + sum(sample.amount for sample in self._samples)
        return _bounded(1000 * used / limit - elapsed_ms)


class TokenBucket:
    """A token bucket that holds a client's quota for one time window. A client can overdraw the
    bucket and must then wait for it to refill.
    """

    __slots__ = ("_limit", "_spent", "_spent_at_ms", "_window")

    def __init__(self, window: Window) -> None:
        self._window = window
        self._limit = 0.0
        self._spent = 0.0
        self._spent_at_ms = 0

    def record(self, amount: float, limit: float, now_ms: int) -> None:
        self._spent = self._missing(limit, now_ms) + amount
        self._limit, self._spent_at_ms = limit, now_ms

    def is_idle(self, now_ms: int) -> bool:
        """Return whether the token bucket has refilled completely."""
        return not self._missing(self._limit, now_ms)

    def throttle_time_ms(self, limit: float, now_ms: int) -> int:
        """Return the number of milliseconds until the token bucket's balance is no longer
        negative.
        """
        return _bounded(1000 * self._missing(limit, now_ms) / limit - self._window.whole_ms)

    def _missing(self, limit: float, now_ms: int) -> float:
        return max(0.0, self._spent - limit * (now_ms - self._spent_at_ms) / 1000)


def _bounded(time_ms: float) -> int:
    return round(min(max(0.0, time_ms), _THROTTLE_MAX_MS))

"""The counters, gauges and latencies of one client, named as in Kafka's Java clients.

The client updates plain numbers on its event loop, once per batch or request. Statistics are
computed only when `snapshot` is called.
"""

from collections import deque
from collections.abc import Callable
from math import ceil
from typing import Final

LATENCY_WINDOW: Final = 1024
"""The number of recent samples that latency statistics are computed from."""


class Counter:
    """A running total since the client was created. Callers add to `value` directly."""

    __slots__ = ("value",)

    def __init__(self) -> None:
        self.value = 0


class Latency:
    """The most recent durations of one operation. `record(seconds)` adds a sample."""

    __slots__ = ("_samples_s", "record")

    def __init__(self) -> None:
        self._samples_s: deque[float] = deque(maxlen=LATENCY_WINDOW)
        self.record: Callable[[float], None] = self._samples_s.append

    def statistics_ms(self) -> dict[str, float]:
        """Return the average, median, 99th percentile and maximum of the recent durations.

        The keys are `avg`, `p50`, `p99` and `max`, and the percentiles use the nearest rank. The
        values are in milliseconds, and are 0 if there are no samples.
        """
        # Without the GIL, only `copy` is safe while another thread records a sample.
        samples = sorted(self._samples_s.copy()) or [0.0]
        return {
            "avg": 1000 * sum(samples) / len(samples),
            "p50": 1000 * samples[ceil(0.5 * len(samples)) - 1],
            "p99": 1000 * samples[ceil(0.99 * len(samples)) - 1],
            "max": 1000 * samples[-1],
        }


class Metrics:
    """The metrics of one client, by name."""

    def __init__(self) -> None:
        self._counters: dict[str, Counter] = {}
        self._latencies: dict[str, Latency] = {}
        self._gauges: dict[str, Callable[[], float]] = {}

    def counter(self, name: str) -> Counter:
        """Return the counter with this name, creating it on first use."""
        return self._counters.setdefault(name, Counter())

    def latency(self, name: str) -> Latency:
        """Return the latency metric with this name.

        It is reported as four values: `NAME-avg`, `NAME-p50`, `NAME-p99` and `NAME-max`.
        """
        return self._latencies.setdefault(name, Latency())

    def gauge(self, name: str, read: Callable[[], float]) -> None:
        """Register a gauge metric. Its value is obtained by calling `read` whenever metrics are
        read.
        """
        self._gauges[name] = read

    def snapshot(self) -> dict[str, float]:
        """Return the current values of all metrics, sorted by name, with latencies in milliseconds.

        This method is thread-safe.
        """
        values = {name: read() for name, read in self._gauges.copy().items()}
        values.update((name, counter.value) for name, counter in self._counters.copy().items())
        for name, latency in self._latencies.copy().items():
            for statistic, value in latency.statistics_ms().items():
                values[f"{name}-{statistic}"] = value
        return dict(sorted(values.items()))

"""Computes and formats the figures that the two `perf-test` scripts print."""

from bisect import bisect_right
from collections import Counter
from collections.abc import Mapping
from itertools import accumulate
from typing import Final

MEGABYTE: Final = 1 << 20
_PERCENTILES: Final = (50, 95, 99, 99.9)


def per_second(amount: float, elapsed_s: float) -> float:
    return amount / elapsed_s if elapsed_s > 0 else 0.0


class SentRecords:
    """The size and the latencies of the records that were acknowledged since `began_s`."""

    def __init__(self, began_s: float) -> None:
        self.began_s = began_s
        self._size_bytes = 0
        self._latencies_ms: Counter[int] = Counter()

    def add(self, size_bytes: int, latency_ms: int) -> None:
        self._size_bytes += size_bytes
        self._latencies_ms[latency_ms] += 1

    def progress(self, now_s: float) -> str:
        return f"{self._figures(now_s, 'records', rate_digits=1, latency_digits=1)}."

    def summary(self, now_s: float, noun: str = "records") -> str:
        latencies = sorted(self._latencies_ms)
        ranks = list(accumulate(self._latencies_ms[each] for each in latencies))
        parts = [self._figures(now_s, noun, rate_digits=6, latency_digits=2)]
        for percent in _PERCENTILES:
            latency = latencies[bisect_right(ranks, ranks[-1] * percent / 100)] if ranks else 0
            parts.append(f"{latency} ms {percent}th")
        return f"{', '.join(parts)}."

    def _figures(self, now_s: float, noun: str, rate_digits: int, latency_digits: int) -> str:
        count, elapsed_s = self._latencies_ms.total(), now_s - self.began_s
        mean_ms = sum(ms * times for ms, times in self._latencies_ms.items()) / max(count, 1)
        return (
            f"{count} {noun} sent, {per_second(count, elapsed_s):.{rate_digits}f} records/sec "
            f"({per_second(self._size_bytes / MEGABYTE, elapsed_s):.2f} MB/sec), "
            f"{mean_ms:.{latency_digits}f} ms avg latency, "
            f"{max(self._latencies_ms, default=0):.{latency_digits}f} ms max latency"
        )


def metrics_table(group: str, client_id: str, metrics: Mapping[str, float]) -> str:
    """Format the SDK's metrics in the layout of `--print-metrics`."""
    named = {f"{group}:{name}:{{client-id={client_id}}}": value for name, value in metrics.items()}
    width = max(map(len, named), default=0)
    rows = [f"{name:<{width}} : {value:.3f}" for name, value in sorted(named.items())]
    return "\n".join(["", f"{'Metric Name':<{width}}   Value", *rows])

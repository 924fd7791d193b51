"""The short benchmark of plain `minikafka bench`: throughput, end-to-end latency and CPU usage."""

import math
import shutil
import tempfile
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass, field
from typing import Any, Final

from minikafka.experiments.lab.loads import (
    consume_bulk,
    end_to_end_at_rate,
    produce_bulk,
    verify_records,
)
from minikafka.experiments.lab.meters import now_s
from minikafka.experiments.lab.payloads import random_values
from minikafka.experiments.lab.target import Target
from minikafka.text.wording import counted

PARTITIONS: Final = 6

_FIRST_ROUND_MB: Final = 1
_MAX_ROUND_MB: Final = 120
_MAX_GROWTH: Final = 12
_MAX_ROUNDS: Final = 5
_REPORTED_ROUNDS: Final = 3
_DISTINCT_VALUES: Final = 50_000
_SATURATED_CORES: Final = 0.8
_MIN_RELIABLE_MB: Final = 10
_MIN_SHARE_OF_RATE: Final = 0.9


@dataclass(frozen=True)
class Plan:
    """The size of the values, the rate of the paced load, the approximate time for a load, and the
    arguments of the producers.
    """

    record_bytes: int
    records_per_s: int
    load_s: float
    producer_options: Mapping[str, Any] = field(default_factory=dict)


@dataclass(frozen=True)
class LoadResult:
    """The figures of one load on one cluster. A figure that was not measured is NaN."""

    brokers: int
    replicas: int
    load: str
    records_per_s: float
    mb_per_s: float
    p50_ms: float
    p99_ms: float
    broker_cores: float
    client_cores: float
    size_mb: float

    @property
    def is_limited_by_client(self) -> bool:
        """Whether the load generator, which has one thread, was the bottleneck.

        On a busy machine no process gets a whole core. A load at full speed is then limited by
        the generator if that needs more CPU time than all brokers together.
        """
        is_busiest = self.load != "paced" and self.client_cores > self.broker_cores
        return is_busiest or self.client_cores >= _SATURATED_CORES


class Benchmark:
    """Runs the loads on one cluster after another, and collects their results."""

    def __init__(self, plan: Plan, show_progress: Callable[[str], None]) -> None:
        self.results: list[LoadResult] = []
        self.verified_count = 0
        self._plan = plan
        self._show_progress = show_progress

    async def measure(self, target: Target, *, is_local: bool) -> None:
        """Run all loads. Raises `ExperimentError` if a record is lost, changed or duplicated."""
        max_mb: float = _MAX_ROUND_MB
        if is_local:
            # The files of one round may still exist during the next round.
            free_mb = shutil.disk_usage(tempfile.gettempdir()).free / 1e6
            max_mb = min(max_mb, free_mb / (4 * _replicas(target)))
        await self._at_full_speed(target, max_mb)
        plan = self._plan
        self._show_progress(f"  latency at {plan.records_per_s:,} records/s for {plan.load_s:g} s")
        async with _topic(target) as topic:
            figures = await end_to_end_at_rate(
                target,
                topic,
                plan.record_bytes,
                plan.records_per_s,
                plan.load_s,
                **plan.producer_options,
            )
        self.verified_count += int(figures["record_count"])
        self._add(target, "paced", figures)

    async def _at_full_speed(self, target: Target, max_mb: float) -> None:
        """Produce and consume in rounds, and keep the median of the last rounds.

        The first round is a small warm-up. Each later round is sized by the duration of the one
        before, so that a slow or throttled cluster does not make the benchmark take much longer.
        """
        rounds: list[dict[str, dict[str, float]]] = []
        size_mb: float = _FIRST_ROUND_MB
        deadline_s = now_s() + 2 * self._plan.load_s
        while len(rounds) < 2 or (len(rounds) < _MAX_ROUNDS and now_s() < deadline_s):
            self._show_progress(f"  throughput, round {len(rounds) + 1}: {size_mb:.3g} MB")
            rounds.append(await self._round(target, size_mb))
            s_per_mb = sum(1 / figures["mb_s"] for figures in rounds[-1].values())
            # On a distant cluster, a smaller round would measure only the round trips.
            affordable_mb = max(_FIRST_ROUND_MB, self._plan.load_s / _REPORTED_ROUNDS / s_per_mb)
            size_mb = min(max_mb, size_mb * _MAX_GROWTH, affordable_mb)
        for load in rounds[0]:
            reported = [each[load] for each in rounds[1:][-_REPORTED_ROUNDS:]]
            reported.sort(key=lambda figures: figures["mb_s"])
            self._add(target, load, reported[len(reported) // 2])

    async def _round(self, target: Target, size_mb: float) -> dict[str, dict[str, float]]:
        record_bytes = self._plan.record_bytes
        count = math.ceil(size_mb * 1e6 / record_bytes)
        passes = math.ceil(count / _DISTINCT_VALUES)
        values = random_values(count // passes, record_bytes)
        sent = Counter([*map(hash, values)] * passes)
        async with _topic(target) as topic:
            produced = await produce_bulk(
                target,
                topic,
                values,
                sent.total() * record_bytes / 1e6,
                **self._plan.producer_options,
            )
            await verify_records(target, topic, sent)
            consumed = await consume_bulk(target, topic, produced["record_count"])
        self.verified_count += sent.total()
        return {"produce": produced, "consume": produced | consumed}

    def _add(self, target: Target, load: str, figures: Mapping[str, float]) -> None:
        gb_per_s = figures["mb_s"] / 1000
        self.results.append(
            LoadResult(
                len(target.broker_ids),
                _replicas(target),
                load,
                records_per_s=figures["mb_s"] * 1e6 / self._plan.record_bytes,
                mb_per_s=figures["mb_s"],
                p50_ms=figures.get("p50_ms", math.nan),
                p99_ms=figures.get("p99_ms", math.nan),
                broker_cores=figures["broker_cpu"] * gb_per_s,
                client_cores=figures["client_cpu"] * gb_per_s,
                size_mb=figures["record_count"] * self._plan.record_bytes / 1e6,
            )
        )


def limit_warnings(results: Sequence[LoadResult], plan: Plan, core_count: int) -> Iterator[str]:
    """Yield a warning for each reason why some results do not show what the brokers can do."""
    reasons: dict[str, Callable[[LoadResult], bool]] = {
        "The load generator was the limit, so the brokers can do more": (
            lambda each: each.is_limited_by_client
        ),
        "The brokers and the load generator used all cores of this machine": (
            lambda each: each.client_cores + each.broker_cores >= _SATURATED_CORES * core_count
        ),
        "The rounds were so small that round trips lower the result; increase --seconds": (
            lambda each: each.load != "paced" and each.size_mb < _MIN_RELIABLE_MB
        ),
        f"{plan.records_per_s:,} records/s were not reached, so the latency includes a backlog": (
            lambda each: (
                each.load == "paced"
                and each.records_per_s < _MIN_SHARE_OF_RATE * plan.records_per_s
            )
        ),
    }
    for reason, applies in reasons.items():
        affected = filter(applies, results)
        if names := [f"{each.load} on {counted(each.brokers, 'broker')}" for each in affected]:
            yield f"{reason}: {', '.join(names)}."


def _replicas(target: Target) -> int:
    return min(3, len(target.broker_ids))


def _topic(target: Target) -> AbstractAsyncContextManager[str]:
    replicas = _replicas(target)
    return target.topic(PARTITIONS, replicas, {"min.insync.replicas": str(max(1, replicas - 1))})

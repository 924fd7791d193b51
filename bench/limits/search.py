"""Searches for the largest load, such as a record rate or a partition count, that one node can
sustain.
"""

import math
import sys
from collections.abc import Callable

from harness.brokers.cluster import RunningCluster

from bench.cluster.scenario import ClusterScenario
from bench.everyday.load import Load
from bench.everyday.rounds import LoadFailed
from bench.scenario import Figure, Figures
from minikafka.experiments.lab import machine_memory

MAX_P99_MS = 100
# Clients that cannot send at the planned rate would hide their backlog from the latency.
_MIN_SHARE_OF_RATE = 0.85
_PRECISION = 1.25
DEFAULT_STEPS = 8


def largest_size(
    keeps_up: Callable[[int], bool], first: int, most: int, steps: int
) -> tuple[int, int]:
    """Search for the largest load size for which `keeps_up(size)` is true.

    Return the largest size that passed and the smallest size that failed. Either is 0 if there was
    no such size. The search starts at `first` and keeps doubling or halving the size. Once one size
    has passed and another has failed, it bisects until the two differ by at most 25%. It tries at
    most `steps` sizes, and never doubles beyond `most`.
    """
    good, bad, size = 0, 0, first
    for _ in range(steps):
        good, bad = (size, bad) if keeps_up(size) else (good, size)
        if not bad:
            size = min(2 * good, most)
        elif not good:
            size = bad // 2
        else:
            size = _two_digits(math.sqrt(good * bad))
        if size in (good, bad) or size < first / 16 or 0 < bad <= good * _PRECISION:
            break
    return good, bad


def _two_digits(number: float) -> int:
    return int(float(f"{number:.2g}"))


class Limit(ClusterScenario):
    """Runs a load at several sizes to find the largest with a p99 latency below 100 ms."""

    node_count = 1
    flushes = True

    def __init__(
        self, name: str, unit: str, load_of: Callable[[int], Load], *, first: int, most: int
    ) -> None:
        self.name = name
        self.load_of = load_of
        self.first = first
        self.steps = DEFAULT_STEPS
        self._most = most
        self.figures = (
            Figure("limit", "largest size that keeps up", unit),
            Figure("too_much", "smallest size that does not (0: none)", unit),
            Figure("cores", "broker CPU at the limit", "cores"),
            Figure("p99_ms", "end-to-end latency at the limit, p99", "ms"),
            Figure("first_p99_ms", "the same while the clients connect", "ms"),
        )

    def run(self, cluster: RunningCluster) -> Figures:
        measured: dict[int, Figures] = {0: {"cores": 0, "p99_ms": 0, "first_p99_ms": 0}}

        def keeps_up(size: int) -> bool:
            load = self.load_of(size)
            try:
                figures = measured[size] = _one_round(load, cluster)
            except LoadFailed as error:
                print(f"{'':10}{self.name:18} {size:,}: {error}", file=sys.stderr)
                return False
            keys = ("p99_ms", "first_p99_ms", "cores", "records_per_s")
            shown = (f"{key} {figures[key]:.4g}" for key in keys)
            print(f"{'':10}{self.name:18} {size:,}: {', '.join(shown)}", file=sys.stderr)
            min_rate = _MIN_SHARE_OF_RATE * load.client.records_per_s
            return figures["p99_ms"] < MAX_P99_MS and figures["records_per_s"] >= min_rate

        limit, too_much = largest_size(keeps_up, self.first, self._most, self.steps)
        return measured[limit] | {"limit": limit, "too_much": too_much}


def _one_round(load: Load, cluster: RunningCluster) -> Figures:
    load.prepare(cluster)
    try:
        machine_memory.touch(load.new_memory_bytes, cluster.nodes[0].directory.parent)
        return load.run(cluster)
    finally:
        # Ctrl-C also stops the node, which then cannot delete the topics.
        if not isinstance(sys.exception(), KeyboardInterrupt):
            load.finish(cluster)

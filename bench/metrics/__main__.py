"""Compare everyday loads with metrics enabled but not scraped, and with metrics disabled."""

from collections.abc import Sequence
from pathlib import Path

from harness.brokers.cluster import RunningCluster

from bench.cluster.comparison import ClusterComparison
from bench.command_line import run_main
from bench.contestants import Contestant
from bench.everyday import secured_loads
from bench.everyday.feature_cost import run_feature_cost
from bench.everyday.load import Load

WITH_METRICS = "with metrics"
CONTESTANTS = {WITH_METRICS: Contestant(), "without": Contestant()}


class MetricsComparison(ClusterComparison):
    """A comparison of two minikafka nodes, of which only one has a metrics port."""

    def _cluster(
        self, name: str, directory: Path, node_count: int, settings: dict[str, str]
    ) -> RunningCluster:
        own = {"minikafka.metrics.port": "0"} if name == WITH_METRICS else {}
        return super()._cluster(name, directory, node_count, settings | own)


def all_scenarios() -> list[Load]:
    return secured_loads("metrics", flushes=True)


def scenario_names() -> list[str]:
    return [each.name for each in all_scenarios()]


def main(words: Sequence[str]) -> int:
    return run_feature_cost(
        "metrics", __doc__, all_scenarios(), MetricsComparison, CONTESTANTS, words, rounds=5
    )


if __name__ == "__main__":
    run_main(main)

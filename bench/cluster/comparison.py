"""Runs the same rounds on two clusters in turn."""

import shutil
import sys
import time
from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from harness.broker import Software
from harness.cluster import RunningCluster

from bench.cluster.scenario import ClusterScenario
from bench.comparison import BASELINE, FLOOR, Results, turns
from minikafka.experiments.lab import machine_memory

NODES = 3
SETTINGS = {
    "auto.create.topics.enable": "false",
    # No periodic rebalancing between rounds, in either cluster.
    "auto.leader.rebalance.enable": "false",
    "log.segment.delete.delay.ms": "200",
}


class ClusterComparison:
    """Runs scenarios for the contestants, whose names are what the report shows."""

    def __init__(
        self,
        contestants: dict[str, Software],
        rounds: int,
        directory: Path,
        baseline: Path | None = None,
    ) -> None:
        self._baseline = baseline
        self.results: Results = defaultdict(lambda: defaultdict(list))
        self._contestants = contestants
        self._rounds = rounds
        self._directory = directory
        self._started = time.perf_counter()

    def run(self, scenarios: Sequence[ClusterScenario]) -> None:
        for scenario in scenarios:
            if scenario.fresh:
                self._on_fresh_nodes(scenario)
        if lasting := [scenario for scenario in scenarios if not scenario.fresh]:
            self._on_lasting_nodes(lasting)

    def _on_fresh_nodes(self, scenario: ClusterScenario) -> None:
        """Every round starts new nodes on empty disks."""
        for number in range(self._rounds):
            for name in turns(self._contestants, number):
                if name == FLOOR:
                    continue
                place = self._directory / f"{scenario.name}-{name}-{number}"
                cluster = self._cluster(name, place)
                try:
                    cluster.format()
                    self._round(scenario, name, cluster)
                finally:
                    cluster.kill()
                    shutil.rmtree(place)

    def _on_lasting_nodes(self, scenarios: Sequence[ClusterScenario]) -> None:
        """Both clusters keep running; one is idle while the other is measured."""
        with self._running() as clusters:
            for scenario in scenarios:
                for name, cluster in clusters.items():
                    for _ in range(scenario.warm_up_rounds):
                        machine_memory.touch(scenario.new_memory_bytes, self._directory)
                        scenario.run(cluster)
                    self._say(f"{scenario.name:16} {name:12} is warm")
                for number in range(self._rounds):
                    for name in turns(self._contestants, number):
                        if name == FLOOR:
                            self._floor_round(scenario)
                        else:
                            self._round(scenario, name, clusters[name])

    @contextmanager
    def _running(self) -> Iterator[dict[str, RunningCluster]]:
        clusters: dict[str, RunningCluster] = {}
        try:
            for name in self._contestants:
                cluster = self._cluster(name, self._directory / name)
                clusters[name] = cluster
                cluster.format()
                cluster.start()
            yield clusters
        finally:
            for cluster in clusters.values():
                cluster.kill()

    def _cluster(self, name: str, directory: Path) -> RunningCluster:
        cluster = RunningCluster(directory, NODES, SETTINGS, self._contestants[name], first_id=1)
        if self._baseline and name == BASELINE:
            for node in cluster.nodes:
                node.packages = self._baseline
        return cluster

    def _floor_round(self, scenario: ClusterScenario) -> None:
        machine_memory.touch(scenario.new_memory_bytes, self._directory)
        if (figures := scenario.run_floor(self._directory)) is not None:
            self.results[scenario.name][FLOOR].append(figures)

    def _round(self, scenario: ClusterScenario, name: str, cluster: RunningCluster) -> None:
        machine_memory.touch(scenario.new_memory_bytes, self._directory)
        figures = scenario.run(cluster)
        self.results[scenario.name][name].append(figures)
        shown = ", ".join(f"{key} {value:.4g}" for key, value in figures.items())
        self._say(f"{scenario.name:16} {name:12} {shown}")

    def _say(self, what: str) -> None:
        print(f"{time.perf_counter() - self._started:6.1f} s  {what}", file=sys.stderr)

"""Runs benchmark scenarios on a cluster of one or three nodes for each Kafka implementation."""

import shutil
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from harness.brokers.cluster import RunningCluster

from bench.cluster.scenario import ClusterScenario
from bench.comparison import Comparison, settings_for
from bench.scenario import BaseScenario

SETTINGS = {
    "auto.create.topics.enable": "false",
    # A periodic leader rebalance could move leaders between rounds.
    "auto.leader.rebalance.enable": "false",
    "log.segment.delete.delay.ms": "200",
    # By default, Apache Kafka does not remove the files of deleted topics in its first 30 s.
    "log.initial.task.delay.ms": "1000",
}
# The harness's default settings assume three nodes.
ONE_NODE = {
    "default.replication.factor": "1",
    "min.insync.replicas": "1",
    "offsets.topic.replication.factor": "1",
    "transaction.state.log.replication.factor": "1",
    "transaction.state.log.min.isr": "1",
}


class ClusterComparison(Comparison[RunningCluster]):
    """Runs benchmark scenarios on a separate cluster for each compared Kafka implementation.

    Each scenario determines how many nodes the cluster has.
    """

    def run(self, scenarios: Sequence[ClusterScenario]) -> None:
        """Run the benchmark scenarios on each Kafka implementation, and add the measurements of
        every round to `results`.

        Scenarios share clusters if they agree in the size and in flushing. Those clusters are
        stopped before the next ones start.
        """
        for scenario in scenarios:
            if scenario.fresh:
                self._on_fresh_brokers([scenario])
        reusing = [scenario for scenario in scenarios if not (scenario.fresh or scenario.alone)]
        for kind in sorted({(each.node_count, each.flushes) for each in reusing}):
            self._on_reused_brokers([e for e in reusing if (e.node_count, e.flushes) == kind])
        for scenario in scenarios:
            if scenario.alone:
                self._on_reused_brokers([scenario])

    @contextmanager
    def _running(
        self, name: str, directory: Path, scenarios: Sequence[BaseScenario[RunningCluster]]
    ) -> Iterator[RunningCluster]:
        first = scenarios[0]
        assert isinstance(first, ClusterScenario), (
            "a cluster comparison runs only cluster scenarios"
        )
        settings = settings_for(scenarios, SETTINGS | (ONE_NODE if first.node_count == 1 else {}))
        cluster = self._cluster(name, directory, first.node_count, settings)
        for node in cluster.nodes:
            self.contestants[name].apply_to(node)
        try:
            cluster.format()
            if not first.fresh:
                cluster.start()
            yield cluster
        finally:
            cluster.kill()
            shutil.rmtree(directory)

    def _cluster(
        self, name: str, directory: Path, node_count: int, settings: dict[str, str]
    ) -> RunningCluster:
        """Create the cluster for the compared implementation `name`, without formatting or starting
        its nodes.
        """
        software = self.contestants[name].software
        return RunningCluster(directory, node_count, settings, software, first_id=1)

    def _pids(self, brokers: RunningCluster) -> list[int]:
        return [node.pid for node in brokers.nodes]

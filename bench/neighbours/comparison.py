"""Gives the node of each compared Kafka implementation a slow disk of its own."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from harness.brokers.cluster import RunningCluster

from bench.cluster.comparison import ClusterComparison
from bench.neighbours.slow_disk import SlowDisk, slow_disk
from bench.scenario import BaseScenario


class SlowDiskCluster(RunningCluster):
    """A cluster whose data is on a slow disk. The nodes' own log messages are stored elsewhere."""

    disk: SlowDisk


class SlowDiskComparison(ClusterComparison):
    """Runs benchmark scenarios on clusters whose data is on slow disks."""

    _newest_disk: SlowDisk

    @contextmanager
    def _running(
        self, name: str, directory: Path, scenarios: Sequence[BaseScenario[RunningCluster]]
    ) -> Iterator[RunningCluster]:
        with slow_disk(directory.with_name(f"{directory.name}.disk")) as disk:
            self._newest_disk = disk
            with super()._running(name, directory, scenarios) as cluster:
                yield cluster

    def _cluster(
        self, name: str, directory: Path, node_count: int, settings: dict[str, str]
    ) -> RunningCluster:
        software = self.contestants[name].software
        cluster = SlowDiskCluster(directory, node_count, settings, software, first_id=1)
        cluster.disk = self._newest_disk
        for node in cluster.nodes:
            node.log_dir = cluster.disk.path / node.directory.name
            node.configure(cluster.node_settings)
        return cluster

"""Puts a cluster under the load of two idempotent writers, and verifies their
records afterwards.
"""

from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager

from harness.brokers import replicas
from harness.brokers.cluster import RunningCluster

from long_runs.cluster_kills.faults import FaultTarget, wait_for_acknowledgements
from long_runs.cluster_kills.run import PARTITIONS, TOPIC, WRITERS, read_all
from long_runs.cluster_kills.verdict import Row
from long_runs.cluster_kills.writer import Writer


class Load:
    """The writers of a running cluster. Faults are applied to `scene`."""

    def __init__(self, cluster: RunningCluster, writers: list[Writer]) -> None:
        self._cluster = cluster
        self._writers = writers
        self.scene = FaultTarget(cluster, TOPIC, None, lambda: [each.least for each in writers])

    def wait_for_progress(self) -> None:
        """Wait until each writer has received new acknowledgements from its slowest partition, and
        assert that none has failed.
        """
        wait_for_acknowledgements(self.scene)
        for writer in self._writers:
            writer.assert_healthy()

    def take_longest_gaps_ms(self) -> dict[str, int]:
        """Return each writer's longest wait for a partition since the previous call."""
        return {writer.name: writer.longest_gap_ms() for writer in self._writers}

    def verify(self) -> str:
        """Stop the writers and verify the records. Then kill all nodes and compare their logs."""
        acknowledged: dict[Row, int] = {}
        for writer in self._writers:
            acknowledged |= writer.stop()
        verdict = read_all(self._cluster.bootstrap).verify(acknowledged)
        assert verdict.clean, verdict
        self._cluster.wait_in_sync(TOPIC)
        ends = [self._end(index) for index in range(PARTITIONS)]
        self._cluster.kill()
        directories = [node.log_dir for node in self._cluster.nodes]
        for index, end in enumerate(ends):
            replicas.assert_equal(directories, TOPIC, index, end)
        return str(verdict)

    def _end(self, partition: int) -> int:
        with self._cluster.leader(TOPIC, partition).peer(60) as peer:
            return peer.end_offset(TOPIC, partition)


@contextmanager
def loaded(
    cluster: RunningCluster,
    rate: int = 500,
    request_timeout_ms: int | None = None,
    login: Mapping[str, str] | None = None,
) -> Iterator[Load]:
    """Create a topic in which each node leads one partition, and start writing to it."""
    ids = cluster.node_ids
    assignment = [ids[index:] + ids[:index] for index in range(PARTITIONS)]
    cluster.create_topic(TOPIC, assignment=assignment)
    with ExitStack() as stack:
        writers = []
        for library in WRITERS:
            writers.append(
                Writer(
                    library, cluster.bootstrap, TOPIC, PARTITIONS, rate, request_timeout_ms, login
                )
            )
            stack.callback(writers[-1].kill)
        load = Load(cluster, writers)
        load.wait_for_progress()
        yield load

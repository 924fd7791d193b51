"""Loads that differ from each other in one ordinary setting, or in their data."""

from harness.brokers.cluster import RunningCluster

from bench.coordinators.queues import start_at_earliest
from bench.everyday.clients import FranzGo, PythonClients
from bench.everyday.load import Load

_YEAR_OLD = {"retention.ms": "-1", "segment.ms": str(1 << 40)}


class Jobs(Load):
    """The franz-go workers of a share group take the records of one partition, one at a time."""

    settings = (
        ("share.coordinator.state.topic.replication.factor", "1"),
        ("share.coordinator.state.topic.min.isr", "1"),
        ("group.share.max.size", "1000"),
    )

    def __init__(self, name: str, workers: int, job_ms: int = 0) -> None:
        client = FranzGo(1, workers, 300, linger_ms=0, share_group=name, job_ms=job_ms)
        super().__init__(name, client, partition_count=1)
        self.figures = self.figures[:1]

    def prepare(self, cluster: RunningCluster) -> None:
        super().prepare(cluster)
        start_at_earliest(cluster.nodes[0], self.name)


def _tail(name: str, min_bytes: int) -> Load:
    clients = PythonClients("confluent_kafka", 1, 1, records_per_s=500, fetch_min_bytes=min_bytes)
    return Load(name, clients, partition_count=100)


def _import(name: str, step_ms: int, *, lz4: bool = False) -> Load:
    client = FranzGo(1, 0, records=600_000, lz4=lz4, timestamp_step_ms=step_ms)
    return Load(name, client, topic_configs=_YEAR_OLD, warm_up_at_most_s=10)


def variant_loads() -> list[Load]:
    return [
        _tail("min-bytes-default", 1),
        _tail("min-bytes-100k", 100_000),
        _import("timestamps-new", 0),
        _import("timestamps-old", 1_000),
        _import("timestamps-old-lz4", 1_000, lz4=True),
        Jobs("workers-2", 2),
        Jobs("workers-200", 200),
        Jobs("workers-200-busy", 200, job_ms=500),
    ]

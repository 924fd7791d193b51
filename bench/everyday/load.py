"""Benchmarks a workload that real clients generate: creates its topics, measures the brokers, and
checks the record counts.
"""

import os
from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from itertools import count
from typing import Any, ClassVar

from harness.brokers.cluster import RunningCluster

from bench import report
from bench.cluster.scenario import ClusterScenario, delete_topics
from bench.comparison import Results
from bench.everyday.clients import Client
from bench.everyday.rounds import (
    EndOffsets,
    LoadFailed,
    Outcome,
    end_offsets,
    record_count,
    records_per_batch,
)
from bench.price import FLUSH_MS, flush_time_ms
from bench.saturation import BUSY_SHARE
from bench.scenario import Figure, Figures

# A JVM that spends more than this share of its CPU compiling also runs much unoptimized code.
_COLD_COMPILING_SHARE = 0.1


class Load(ClusterScenario):
    """A workload that real clients generate on a cluster of one or three nodes.

    Every node holds a replica of every partition. A load with consumers uses the same topics in all
    rounds, as a long-running service does. A load without consumers writes hundreds of megabytes,
    so each round creates a topic and deletes it afterwards.
    """

    warm_up_rounds: ClassVar[int] = 1
    unflushed: str | None = None
    """The name of the same load without flushing, if this one is its counterpart."""

    def __init__(
        self,
        name: str,
        client: Client,
        *,
        faster: Client | None = None,
        topic_count: int = 1,
        partition_count: int = 12,
        topic_configs: Mapping[str, str] | None = None,
        node_count: int = 1,
        warm_up_at_most_s: float = 20,
        flushes: bool = False,
    ) -> None:
        """Define a benchmark load.

        The broker's CPU time is compared per record. If the load has consumers, the CPU usage is
        also shown as a fraction of a core. A load that sends no records is compared only by that
        fraction. `faster` generates the same load at a higher rate, to warm up a JIT compiler.
        """
        self.name = name
        self.client = client
        self.flushes = flushes
        if faster is not None:
            self.run_faster = partial(self._run_client, faster)
        self.node_count = node_count
        self.warm_up_at_most_s = warm_up_at_most_s
        self.new_memory_bytes = client.written_bytes * node_count * 3 // 2
        self._topic_count = topic_count
        self._partition_count = partition_count
        self._topic_configs = topic_configs
        self._numbers = count()
        self._reused_topics: dict[RunningCluster, list[str]] = {}
        cpu = Figure("cpu_us", "broker CPU", "µs/record")
        cores = Figure("cores", "broker CPU", "cores")
        batches = Figure("records_per_batch", "mean batch size", "records")
        if client.has_consumers and not client.written_bytes:
            self.figures = (cores,)
        elif client.has_consumers:
            self.figures = (
                cpu,
                cores,
                batches,
                Figure("p50_ms", "end-to-end latency, p50", "ms"),
                Figure("p99_ms", "end-to-end latency, p99", "ms"),
            )
        else:
            self.figures = (cpu, batches, Figure("records_per_s", "throughput", "records/s"))

    def prepare(self, cluster: RunningCluster) -> None:
        if self.client.has_consumers:
            self._reused_topics[cluster] = self._create_topics(cluster)

    def run(self, cluster: RunningCluster) -> Figures:
        """Run one round of the benchmark workload, and return the measured CPU time, throughput and
        latencies.

        Raises `LoadFailed` if a client fails, or if records were lost or duplicated.
        """
        disk = {FLUSH_MS: flush_time_ms(cluster.nodes[0].log_dir.parent)} if self.unflushed else {}
        return self._run_client(self.client, cluster) | disk

    def _run_client(self, client: Client, cluster: RunningCluster) -> Figures:
        topics = self._reused_topics.get(cluster) or self._create_topics(cluster)
        before = end_offsets(cluster, topics)
        try:
            outcome = client.run(cluster, before)
            self._verify(cluster, before, outcome)
        except LoadFailed as error:
            node = cluster.nodes[0]
            where = f"{self.name} on {node.software.value} ({node.directory.parent.name})"
            raise LoadFailed(f"{where}: {error}") from None
        batch_size = records_per_batch(cluster.nodes[0].log_dir, before)
        if cluster not in self._reused_topics:
            delete_topics(cluster, *topics)
        return figures_of(outcome) | {"records_per_batch": batch_size}

    def _verify(self, cluster: RunningCluster, before: EndOffsets, outcome: Outcome) -> None:
        outcome.verify(record_count(end_offsets(cluster, list(before))) - record_count(before))

    def finish(self, cluster: RunningCluster) -> None:
        if topics := self._reused_topics.pop(cluster, None):
            delete_topics(cluster, *topics)

    def _create_topics(self, cluster: RunningCluster) -> list[str]:
        topics = [f"{self.name}-{next(self._numbers)}" for _ in range(self._topic_count)]
        for topic in topics:
            cluster.create_topic(topic, self._partition_count, self.node_count, self._topic_configs)
        return topics


def main_load(name: str, flushed_name: str, client: Client, **options: Any) -> tuple[Load, Load]:
    """Define a load twice: with minikafka's default flushing, and with Apache Kafka's default."""
    flushed = Load(flushed_name, client, flushes=True, **options)
    flushed.unflushed = name
    return flushed, Load(name, client, **options)


def figures_of(outcome: Outcome) -> Figures:
    """Compute the CPU time per record, the throughput and the latencies of one benchmark round.

    CPU time spent on JIT compilation is excluded, because a long-running JVM no longer compiles.
    """
    usage = outcome.usage
    cpu_s = usage.broker_cpu_s - usage.compiling_s
    return {
        "cpu_us": cpu_s / outcome.measured * 1e6 if outcome.measured else 0.0,
        "cores": cpu_s / usage.elapsed_s,
        "compiling_share": usage.compiling_s / usage.broker_cpu_s,
        BUSY_SHARE: min(usage.machine_cpu_s / usage.elapsed_s / (os.cpu_count() or 1), 1.0),
        "records_per_s": outcome.measured / usage.elapsed_s,
        "transactions_per_s": outcome.transactions / usage.elapsed_s,
        "p50_ms": outcome.p50_ms,
        "p99_ms": outcome.p99_ms,
        "first_p99_ms": outcome.first_p99_ms,
    }


def runnable(loads: Sequence[Load]) -> tuple[list[Load], list[str]]:
    """Install the client programs that the benchmark workloads need. Return the workloads that can
    run, and messages that explain why the others are skipped.
    """
    one_of_each = {type(load.client): load.client for load in loads}
    problems = {kind: client.install() for kind, client in one_of_each.items()}
    messages = [
        f"Skipping {_names(load for load in loads if type(load.client) is kind)} because {problem}."
        for kind, problem in problems.items()
        if problem is not None
    ]
    return [load for load in loads if problems[type(load.client)] is None], messages


def cold_notices(loads: Sequence[Load], results: Results) -> list[str]:
    """Return a list with one warning if Apache Kafka's JVM still spent more than 10% of its CPU
    time on JIT compilation during a measured workload. Otherwise return an empty list.
    """
    cold = [
        f"{load.name} ({share:.0%})"
        for load in loads
        for rounds in results[load.name].values()
        if (share := report.median(rounds, "compiling_share")) > _COLD_COMPILING_SHARE
    ]
    if not cold:
        return []
    return [
        f"Apache Kafka still spent much of its CPU on JIT compilation in {', '.join(cold)}. That "
        "time is excluded from its results, but a warm JVM would be faster. Increase --warm-up, "
        "or reduce the other load on the machine."
    ]


def _names(loads: Iterable[Load]) -> str:
    return ", ".join(load.name for load in loads)

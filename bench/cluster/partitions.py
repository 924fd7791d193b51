"""Measures creation time, memory use and failover time with many replicated partitions."""

import time
from contextlib import ExitStack
from typing import ClassVar

from harness.brokers.cluster import RunningCluster
from harness.protocol.peer import Peer, Topic, batch_of

from bench.cluster.scenario import ClusterScenario, pids_of
from bench.scenario import Figure, Figures
from bench.storage import traffic
from minikafka.experiments.lab.meters import cpu_s, resident_mb

_PER_TOPIC = traffic.PARTITIONS_PER_TOPIC
_PER_REQUEST = 100
_TIMEOUT_S = 600.0
_RETRY_S = 0.05


class ReplicatedPartitions(ClusterScenario):
    """Creates topics of 1,000 partitions with three replicas, then kills and restarts a node."""

    fresh: ClassVar[bool] = True

    def __init__(self, count: int) -> None:
        self.name = f"partitions-{count}"
        self._names = [f"t{number}" for number in range(count // _PER_TOPIC)]
        self.figures = (
            Figure("created_s", "time from CreateTopics until all replicas are in sync", "s"),
            Figure("produced_s", "time to produce to every partition, 100 per request", "s"),
            Figure("cpu_s", "CPU of all nodes for creating and producing", "s"),
            Figure("rss_mb", "RSS of all nodes", "MB"),
            Figure(
                "led_s", "time from kill -9 of a node until its partitions have new leaders", "s"
            ),
            Figure("back_s", "time from the restart of a node until all replicas are in sync", "s"),
            Figure("rss_after_mb", "RSS of all nodes after the restart", "MB"),
        )

    def run(self, cluster: RunningCluster) -> Figures:
        cluster.start()
        before, started = cpu_s(pids_of(cluster.nodes)), time.monotonic()
        for name in self._names:
            self._create(cluster, name)
        self._wait_for_isr_size(cluster, in_sync=3)
        figures = {"created_s": time.monotonic() - started}
        started = time.monotonic()
        self._produce_to_each(cluster)
        figures |= {
            "produced_s": time.monotonic() - started,
            "cpu_s": cpu_s(pids_of(cluster.nodes)) - before,
            "rss_mb": resident_mb(pids_of(cluster.nodes)),
        }
        victim = cluster.others(cluster.controller())[0]
        started = time.monotonic()
        victim.kill()
        self._wait_for_isr_size(cluster, in_sync=2)
        figures["led_s"] = time.monotonic() - started
        started = time.monotonic()
        victim.spawn()
        self._wait_for_isr_size(cluster, in_sync=3)
        figures["back_s"] = time.monotonic() - started
        figures["rss_after_mb"] = resident_mb(pids_of(cluster.nodes))
        return figures

    def _create(self, cluster: RunningCluster, name: str) -> None:
        with cluster.nodes[0].peer(traffic.TIMEOUT_S) as peer:
            traffic.create(peer, name, _PER_TOPIC, replicas=3)

    def _wait_for_isr_size(self, cluster: RunningCluster, in_sync: int) -> None:
        """Wait until every partition has a leader and exactly `in_sync` in-sync replicas."""
        deadline = time.monotonic() + _TIMEOUT_S
        for name in self._names:
            while not self._has_isr_size(cluster, name, in_sync):
                assert time.monotonic() < deadline, (
                    f"the partitions of {name} did not all reach {in_sync} in-sync replicas"
                )
                time.sleep(_RETRY_S)

    def _has_isr_size(self, cluster: RunningCluster, name: str, in_sync: int) -> bool:
        try:
            (topic,) = cluster.metadata(name).topics
        except OSError:
            return False
        return len(topic.partitions) == _PER_TOPIC and all(
            each.leader_id >= 0 and len(each.isr_nodes) == in_sync for each in topic.partitions
        )

    def _produce_to_each(self, cluster: RunningCluster) -> None:
        batch = batch_of(b"x" * 100)
        with ExitStack() as stack:
            peers: dict[int, Peer] = {
                node.node_id: stack.enter_context(node.peer(traffic.TIMEOUT_S))
                for node in cluster.nodes
            }
            for name in self._names:
                (topic,) = cluster.metadata(name).topics
                led: dict[int, list[int]] = {node_id: [] for node_id in peers}
                for partition in topic.partitions:
                    led[partition.leader_id].append(partition.partition_index)
                for node_id, indexes in led.items():
                    leading = Topic(peers[node_id], name)
                    for at in range(0, len(indexes), _PER_REQUEST):
                        produce_to_all(leading, indexes[at : at + _PER_REQUEST], batch)


def produce_to_all(topic: Topic, indexes: list[int], batch: bytes) -> None:
    """Produce a batch to each partition in one request with acks=all, retrying those that fail."""
    deadline = time.monotonic() + traffic.TIMEOUT_S
    while indexes:
        assert time.monotonic() < deadline, f"partitions {indexes} of {topic.name} reject writes"
        request = topic.produce_request(dict.fromkeys(indexes, batch), timeout_ms=30_000)
        (response,) = topic.peer.call(request, 12).responses
        indexes = [each.index for each in response.partition_responses if each.error_code]

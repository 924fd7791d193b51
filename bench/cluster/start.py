"""Measures the startup time of a three-node cluster, and its memory and CPU use when idle."""

import time
from typing import ClassVar

from harness.brokers.cluster import RunningCluster
from harness.brokers.cluster_node import Node
from harness.protocol.peer import Topic, batch_of

from bench.cluster.scenario import ClusterScenario, pids_of
from bench.scenario import Figure, Figures
from minikafka.experiments.lab.meters import cpu_s, resident_mb
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.create_topics import CreatableTopic, CreateTopicsRequest

_TOPIC = "first"
_REPLICAS = 3
_IDLE_S = 5.0
_TIMEOUT_S = 60.0
_RETRY_S = 0.005


class StartUp(ClusterScenario):
    """Starts three formatted nodes while a client keeps trying to create a topic and produce."""

    name = "start"
    fresh: ClassVar[bool] = True
    figures = (
        Figure("first_s", "time from start to the first replicated write", "s"),
        Figure("cpu_s", "CPU of all nodes until the first replicated write", "s"),
        Figure("rss_mb", "RSS of all nodes when idle", "MB"),
        Figure("idle_cpu", "CPU of all nodes when idle", "ms/s"),
    )

    def run(self, cluster: RunningCluster) -> Figures:
        started = time.monotonic()
        for node in cluster.nodes:
            node.spawn()
        deadline = started + _TIMEOUT_S
        while not self._produced(cluster):
            assert time.monotonic() < deadline, "the new cluster did not acknowledge a write"
            time.sleep(_RETRY_S)
        first_s, spent_s = time.monotonic() - started, cpu_s(pids_of(cluster.nodes))
        cluster.wait_unfenced()
        cluster.wait_in_sync(_TOPIC)
        time.sleep(1)
        before = cpu_s(pids_of(cluster.nodes))
        time.sleep(_IDLE_S)
        return {
            "first_s": first_s,
            "cpu_s": spent_s,
            "rss_mb": resident_mb(pids_of(cluster.nodes)),
            "idle_cpu": (cpu_s(pids_of(cluster.nodes)) - before) / _IDLE_S * 1000,
        }

    def _produced(self, cluster: RunningCluster) -> bool:
        try:
            found = cluster.partition(_TOPIC)
            if found is None:
                with cluster.nodes[0].peer() as peer:
                    topic = CreatableTopic(
                        name=_TOPIC, num_partitions=1, replication_factor=_REPLICAS
                    )
                    peer.call(CreateTopicsRequest(topics=[topic], timeout_ms=1000), 7)
                return False
            if found.leader_id < 0:
                return False
            return _acknowledged(cluster[found.leader_id])
        except OSError:
            return False


def _acknowledged(leader: Node) -> bool:
    with leader.peer() as peer:
        return bool(Topic(peer, _TOPIC).produce(batch_of(b"x")).error_code == ErrorCode.NONE)

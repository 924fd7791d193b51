"""Measures the cost of replication with acks=all, three replicas and a minimum ISR of 2."""

import statistics
import struct
import sys
import threading
import time
from collections.abc import Sequence
from pathlib import Path
from typing import ClassVar

from harness.brokers.cluster import RunningCluster
from harness.brokers.cluster_node import Node
from harness.protocol.peer import Peer, Topic, batch_of, fetch_request, records_of

from bench import client, floor, frames
from bench.cluster.scenario import ClusterScenario, Roles, delete_topics, pids_of
from bench.scenario import Figure, Figures
from minikafka.experiments.lab.meters import Stopwatch, resident_mb
from minikafka.protocol.errors import ErrorCode

_RECORD_BYTES = 1024
_IN_FLIGHT = 8
_STAMP = struct.Struct(">q")


def _now_ms() -> int:
    return int(time.time() * 1000)


class ProduceReplicated(ClusterScenario):
    """Produces to one partition with three replicas and acks=all, with eight requests in flight.

    The topic is deleted after each round, because growing the page cache is expensive on a virtual
    machine (see `machine_memory`).
    """

    warm_up_rounds: ClassVar[int] = 3

    def __init__(self, name: str, total_bytes: int, batch_bytes: int) -> None:
        self.name = name
        self.new_memory_bytes = 3 * total_bytes * 3 // 2
        self._total_bytes = total_bytes
        self._records = frames.records_filling(batch_bytes, _RECORD_BYTES)
        self.figures = (
            Figure("cpu_s_per_gb", "CPU of all brokers", "s/GB"),
            Figure("mb_per_s", "throughput", "MB/s"),
            Figure("client_cpu_s_per_gb", "client CPU", "s/GB"),
            Figure("others", "cores used by other processes", ""),
            Figure("rss_mb", "RSS of all brokers afterwards", "MB"),
        )

    def run(self, cluster: RunningCluster) -> Figures:
        roles = Roles(cluster)
        produce = frames.produce(roles.topic, _RECORD_BYTES, self._records, _now_ms(), acks=-1)
        figures = self._measure([roles.leader, roles.follower, roles.controller], produce)
        delete_topics(cluster, roles.topic)
        return figures | {"rss_mb": resident_mb(pids_of(cluster.nodes))}

    def run_floor(self, directory: Path) -> Figures:
        produce = frames.produce(self.name, _RECORD_BYTES, self._records, 0)
        with floor.for_replication(produce, directory) as nodes:
            return self._measure(nodes, produce)

    def _measure(self, nodes: Sequence[Node | floor.Floor], produce: frames.Produce) -> Figures:
        count = -(-self._total_bytes // produce.value_bytes)
        with client.connect(nodes[0].host, nodes[0].port) as connection:
            client.produce_pipelined(connection, produce, 20, _IN_FLIGHT)
            watch = Stopwatch(pids_of(nodes))
            client.produce_pipelined(connection, produce, count, _IN_FLIGHT)
            usage = watch.read()
        gigabytes = count * produce.value_bytes / 1e9
        return {
            "cpu_s_per_gb": usage.broker_cpu_s / gigabytes,
            "mb_per_s": gigabytes * 1000 / usage.elapsed_s,
            "client_cpu_s_per_gb": usage.client_cpu_s / gigabytes,
            "others": usage.other_cores,
        }


class OneAtATime(ClusterScenario):
    """Sends records of 100 B, each after all replicas have acknowledged the previous record."""

    name = "latency"
    warm_up_rounds: ClassVar[int] = 3
    figures = (
        Figure("p50_ms", "produce latency, p50", "ms"),
        Figure("p99_ms", "produce latency, p99", "ms"),
    )
    _count = 2000

    def run(self, cluster: RunningCluster) -> Figures:
        roles = Roles(cluster)
        produce = frames.produce(roles.topic, 100, 1, _now_ms(), acks=-1)
        return self._measure(roles.leader, produce)

    def run_floor(self, directory: Path) -> Figures:
        produce = frames.produce(self.name, 100, 1, 0)
        with floor.for_replication(produce, directory) as nodes:
            return self._measure(nodes[0], produce)

    def _measure(self, leader: Node | floor.Floor, produce: frames.Produce) -> Figures:
        with client.connect(leader.host, leader.port) as connection:
            client.produce_one_at_a_time(connection, produce, 50)
            waits = sorted(client.produce_one_at_a_time(connection, produce, self._count))
        return {"p50_ms": statistics.median(waits), "p99_ms": waits[int(len(waits) * 0.99)]}


class EndToEnd(ClusterScenario):
    """Sends 1,000 records a second, one per request, and times their arrival at a consumer."""

    name = "end-to-end"
    warm_up_rounds: ClassVar[int] = 2
    figures = (
        Figure("p50_ms", "end-to-end latency, p50", "ms"),
        Figure("p99_ms", "end-to-end latency, p99", "ms"),
    )
    _count = 4000
    _every_s = 0.001

    def run(self, cluster: RunningCluster) -> Figures:
        roles = Roles(cluster)
        latencies_ms: list[float] = []
        with roles.leader.peer(30) as fetching, roles.leader.peer(30) as producing:
            consumer = threading.Thread(
                target=self._consume, args=(fetching, roles.topic, latencies_ms)
            )
            interval_s = sys.getswitchinterval()
            # The three threads mostly wait. A short switch interval keeps the wait for the GIL out
            # of the measured latency.
            sys.setswitchinterval(0.0002)
            try:
                consumer.start()
                self._produce(Topic(producing, roles.topic))
                consumer.join()
            finally:
                sys.setswitchinterval(interval_s)
        latencies_ms.sort()
        return {
            "p50_ms": statistics.median(latencies_ms),
            "p99_ms": latencies_ms[int(len(latencies_ms) * 0.99)],
        }

    def _produce(self, topic: Topic) -> None:
        sent = threading.Semaphore(0)

        def acknowledged() -> None:
            for _ in range(self._count):
                sent.acquire()
                (response,) = topic.peer.receive().responses
                assert response.partition_responses[0].error_code == ErrorCode.NONE

        responses = threading.Thread(target=acknowledged)
        responses.start()
        started = time.perf_counter()
        for number in range(self._count):
            if (early := started + number * self._every_s - time.perf_counter()) > 0:
                time.sleep(early)
            value = _STAMP.pack(time.perf_counter_ns()) + b"x" * 92
            topic.peer.send(topic.produce_request({0: batch_of(value)}), 12)
            sent.release()
        responses.join()

    def _consume(self, peer: Peer, name: str, latencies_ms: list[float]) -> None:
        topic, offset = Topic(peer, name), 0
        while offset < self._count:
            request = fetch_request(topic.fetch_topic({0: offset}), max_wait_ms=500)
            (answered,) = peer.call(request, 12).responses
            (partition,) = answered.partitions
            assert partition.error_code == ErrorCode.NONE
            now = time.perf_counter_ns()
            for record in records_of(partition.records or b""):
                assert record.value is not None
                latencies_ms.append((now - _STAMP.unpack_from(record.value)[0]) / 1e6)
                offset = record.offset + 1

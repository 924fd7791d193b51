"""Measures the cost of producing batches and small requests, and the acknowledgement latency."""

import statistics
import time
from pathlib import Path

from harness.brokers.broker import RunningBroker

from bench import client, floor, frames
from bench.scenario import Figure, Figures, Scenario, per_gb
from minikafka.experiments.lab.meters import Stopwatch

IN_FLIGHT = 8


class ProduceBatches(Scenario):
    """Produces to one partition with acks=1, one batch per request and eight requests in flight.

    If `records` is None, each batch has as many records as fit into 16 KiB. Each round creates a
    topic and deletes it afterwards, so that the disk does not fill up.
    """

    def __init__(
        self, name: str, *, record_bytes: int, records: int | None, round_bytes: int
    ) -> None:
        self.name = name
        self.record_bytes = record_bytes
        self.records = records or frames.records_filling(16_384, record_bytes)
        self.round_bytes = round_bytes
        self.new_memory_bytes = round_bytes * 3 // 2
        self.round = 0
        batch = f"{self.records} × {record_bytes} B"
        self.figures = (
            Figure("cpu_s_per_gb", f"broker CPU, batches of {batch}", "s/GB"),
            Figure("user_s_per_gb", "user-mode part of the broker CPU", "s/GB"),
            Figure("mb_per_s", "throughput", "MB/s"),
            Figure("client_cpu_s_per_gb", "client CPU", "s/GB"),
        )

    def run(self, broker: RunningBroker) -> Figures:
        self.round += 1
        topic = f"{self.name}-{self.round}"
        produce = frames.produce(topic, self.record_bytes, self.records, int(time.time() * 1000))
        count = self.round_bytes // produce.value_bytes
        with broker.connect() as admin:
            admin.create_topic(topic)
            figures = self._measure(broker, produce)
            stored = admin.end_offset(topic)
            assert stored == (count + IN_FLIGHT) * self.records, (
                f"the log has an unexpected record count: {stored}"
            )
            admin.delete_topic(topic)
        wait_until_removed(broker, topic)
        return figures

    def run_floor(self, directory: Path) -> Figures:
        produce = frames.produce(self.name, self.record_bytes, self.records, 0)
        with floor.for_produce(produce, directory) as server:
            return self._measure(server, produce)

    def _measure(self, server: RunningBroker | floor.Floor, produce: frames.Produce) -> Figures:
        count = self.round_bytes // produce.value_bytes
        with client.connect(server.host, server.port) as connection:
            client.produce_pipelined(connection, produce, IN_FLIGHT, IN_FLIGHT)
            watch = Stopwatch([server.pid])
            client.produce_pipelined(connection, produce, count, IN_FLIGHT)
            usage = watch.read()
        return per_gb(usage, count * produce.value_bytes)


def wait_until_removed(broker: RunningBroker, topic: str) -> None:
    """Wait until the files of a deleted topic have been removed.

    Freeing their pages costs 0.1 CPU-seconds per GB, which must not be charged to a later round.
    """
    deadline = time.perf_counter() + 60
    while any(broker.log_dir.glob(f"{topic}*")):
        assert time.perf_counter() < deadline, f"the files of {topic} were not removed"
        time.sleep(0.02)


class SmallRequests(Scenario):
    """Sends Produce requests that each contain one 100 B record.

    If the scenario uses one connection, eight requests are in flight. If it uses several
    connections, each connection has one request in flight.
    """

    def __init__(self, name: str, *, connections: int, requests: int) -> None:
        self.name = name
        self.connections = connections
        self.requests = requests
        where = f"over {connections} connections" if connections > 1 else "8 in flight"
        self.figures = (
            Figure("cpu_us_per_request", f"broker CPU, 1 × 100 B, {where}", "µs/request"),
            Figure("requests_per_s", "throughput", "requests/s"),
            Figure("client_cpu_us_per_request", "client CPU", "µs/request"),
        )

    def prepare(self, broker: RunningBroker) -> None:
        with broker.connect() as admin:
            admin.create_topic(self.name)

    def run_floor(self, directory: Path) -> Figures:
        with floor.for_produce(frames.produce(self.name, 100, 1, 0), directory) as server:
            return self.run(server)

    def run(self, broker: RunningBroker | floor.Floor) -> Figures:
        produce = frames.produce(self.name, 100, 1, int(time.time() * 1000))
        connections = [client.connect(broker.host, broker.port) for _ in range(self.connections)]
        watch = Stopwatch([broker.pid])
        if self.connections == 1:
            client.produce_pipelined(connections[0], produce, self.requests, IN_FLIGHT)
        else:
            client.produce_from_many(connections, produce, self.requests)
        usage = watch.read()
        for connection in connections:
            connection.close()
        return {
            "cpu_us_per_request": usage.broker_cpu_s / self.requests * 1e6,
            "requests_per_s": self.requests / usage.elapsed_s,
            "client_cpu_us_per_request": usage.client_cpu_s / self.requests * 1e6,
            "other_cores_busy": usage.other_cores,
        }

    def finish(self, broker: RunningBroker) -> None:
        with broker.connect() as admin:
            admin.delete_topic(self.name)


class AckLatency(Scenario):
    """Measures the latency of producing one 100 B record at a time with acks=all."""

    name = "latency"
    figures = (
        Figure("p50_ms", "produce latency, p50", "ms"),
        Figure("p99_ms", "produce latency, p99", "ms"),
        Figure("cpu_us_per_request", "broker CPU", "µs/request"),
    )

    def __init__(self, *, requests: int) -> None:
        self.requests = requests

    def prepare(self, broker: RunningBroker) -> None:
        with broker.connect() as admin:
            admin.create_topic(self.name)

    def run_floor(self, directory: Path) -> Figures:
        with floor.for_produce(frames.produce(self.name, 100, 1, 0), directory) as server:
            return self.run(server)

    def run(self, broker: RunningBroker | floor.Floor) -> Figures:
        produce = frames.produce(self.name, 100, 1, int(time.time() * 1000), acks=-1)
        with client.connect(broker.host, broker.port) as connection:
            watch = Stopwatch([broker.pid])
            waits = client.produce_one_at_a_time(connection, produce, self.requests)
            usage = watch.read()
        percentiles = statistics.quantiles(waits, n=100)
        return {
            "p50_ms": percentiles[49],
            "p99_ms": percentiles[98],
            "cpu_us_per_request": usage.broker_cpu_s / self.requests * 1e6,
            "other_cores_busy": usage.other_cores,
        }

    def finish(self, broker: RunningBroker) -> None:
        with broker.connect() as admin:
            admin.delete_topic(self.name)

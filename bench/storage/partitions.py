"""Measures how long creating many partitions takes, and what they cost afterwards."""

import statistics
import tempfile
import time
from pathlib import Path

from harness.brokers.broker import RunningBroker
from harness.protocol.peer import Peer, Topic, batch_of

from bench import client, floor, frames
from bench.scenario import Figure, Figures, Scenario
from bench.storage import traffic
from bench.storage.bystander import bystander
from minikafka.experiments.lab.meters import Stopwatch, resident_mb
from minikafka.protocol.errors import ErrorCode

PRODUCE_COUNT = 200
IDLE_S = 5.0


class Partitions(Scenario):
    """Creates `count` partitions in topics of 1,000 partitions, one topic at a time."""

    fresh = True

    def __init__(self, count: int) -> None:
        self.name = f"partitions-{count}"
        self._count = count
        self.figures = (
            Figure("created_s", "time from CreateTopics until the last partition is writable", "s"),
            Figure("cpu_s", "broker CPU during creation", "s"),
            Figure("longest_ms", "another client's latency during creation, max", "ms"),
            Figure("meanwhile_p99_ms", "another client's latency during creation, p99", "ms"),
            Figure("connecting_ms", "first response on a new connection, max", "ms"),
            Figure("rss_mb", "RSS with all partitions", "MB"),
            Figure("open_files", "open files", ""),
            Figure("idle_cpu", "broker CPU when idle", "ms/s"),
            Figure("produce_ms", "produce latency, p50", "ms"),
            Figure("produce_p99_ms", "produce latency, p99", "ms"),
            Figure("metadata_ms", "Metadata latency for 1,000 partitions, p50", "ms"),
            Figure("killed_s", "restart after kill -9, until all partitions respond", "s"),
        )

    def run(self, broker: RunningBroker) -> Figures:
        batch = batch_of(b"x" * 100)
        names = [f"t{n}" for n in range(self._count // traffic.PARTITIONS_PER_TOPIC)]
        last = traffic.PARTITIONS_PER_TOPIC - 1
        with traffic.connect(broker) as peer:
            with traffic.connect(broker) as other, bystander(other.api_versions) as waits:
                figures = self._create(broker, peer, names)
            figures |= _wait_figures(waits)
            # Measure idle CPU before producing, because each log's first batch is later flushed in
            # the background.
            figures["idle_cpu"] = self._idle_cpu(broker)
            for name in names:
                for index in range(traffic.PARTITIONS_PER_TOPIC):
                    traffic.produce_when_ready(Topic(peer, name), index, batch)
            figures |= {
                "rss_mb": resident_mb([broker.pid]),
                "open_files": traffic.open_files(broker.pid),
            }
            latencies_ms = []
            for number in range(PRODUCE_COUNT):
                topic = Topic(peer, names[number % len(names)])
                sent_at = time.perf_counter()
                response = topic.produce(batch, partition=number * 37 % (last + 1))
                latencies_ms.append((time.perf_counter() - sent_at) * 1000)
                assert response.error_code == ErrorCode.NONE
            latencies_ms.sort()
            figures |= {
                "produce_ms": statistics.median(latencies_ms),
                "produce_p99_ms": latencies_ms[int(PRODUCE_COUNT * 0.99)],
                "metadata_ms": statistics.median(
                    self._metadata_ms(peer, name) for name in names * (30 // len(names))
                ),
            }
        figures["killed_s"] = restarted_s(broker, names)
        return figures

    def run_floor(self, directory: Path) -> Figures:
        """Create a directory and two files per partition, which is the least that a broker must do.

        Meanwhile, a client measures the latency of the minimal server in `bench.floor`.
        """
        probe = frames.produce(self.name, 100, 1, 0)
        with (
            tempfile.TemporaryDirectory(dir=directory) as scratch,
            floor.for_produce(probe, directory) as server,
            client.connect(server.host, server.port) as other,
            bystander(lambda: client.produce_one_at_a_time(other, probe, 1)) as waits,
        ):
            watch = Stopwatch()
            for index in range(self._count):
                log = Path(scratch, f"t-{index}")
                log.mkdir()
                (log / "partition.metadata").write_bytes(bytes(43))
                (log / "0.log").touch(exist_ok=False)
            usage = watch.read()
        return {"created_s": usage.elapsed_s, "cpu_s": usage.client_cpu_s} | _wait_figures(waits)

    def _create(self, broker: RunningBroker, peer: Peer, names: list[str]) -> Figures:
        watch = Stopwatch([broker.pid])
        connecting_ms = 0.0
        for name in names:
            traffic.create(peer, name, traffic.PARTITIONS_PER_TOPIC)
            with traffic.connect(broker) as other:
                sent_at = time.perf_counter()
                other.api_versions()
                connecting_ms = max(connecting_ms, (time.perf_counter() - sent_at) * 1000)
        last = traffic.PARTITIONS_PER_TOPIC - 1
        traffic.produce_when_ready(Topic(peer, names[-1]), last, batch_of(b"x" * 100))
        usage = watch.read()
        return {
            "created_s": usage.elapsed_s,
            "cpu_s": usage.broker_cpu_s,
            "connecting_ms": connecting_ms,
        }

    def _metadata_ms(self, peer: Peer, name: str) -> float:
        sent_at = time.perf_counter()
        traffic.metadata(peer, name)
        return (time.perf_counter() - sent_at) * 1000

    def _idle_cpu(self, broker: RunningBroker) -> float:
        watch = Stopwatch([broker.pid])
        time.sleep(IDLE_S)
        return watch.read().broker_cpu_s / IDLE_S * 1000


def _wait_figures(waits: list[float]) -> Figures:
    return {"longest_ms": max(waits), "meanwhile_p99_ms": sorted(waits)[len(waits) * 99 // 100]}


def restarted_s(broker: RunningBroker, names: list[str]) -> float:
    """Kill and restart the broker.

    Return the number of seconds from the restart until all partitions are available.
    """
    broker.kill()
    started = time.perf_counter()
    broker.start(traffic.TIMEOUT_S)
    for name in names:
        wait_until_available(broker, name, traffic.PARTITIONS_PER_TOPIC)
    return time.perf_counter() - started


def wait_until_available(broker: RunningBroker, name: str, count: int) -> None:
    """Wait until at least `count` partitions of the topic return an end offset above 0."""
    deadline = time.monotonic() + traffic.TIMEOUT_S
    while True:
        try:
            with traffic.connect(broker) as peer:
                while traffic.count_available(peer, name, traffic.PARTITIONS_PER_TOPIC) < count:
                    assert time.monotonic() < deadline, "some partitions did not become available"
                    time.sleep(0.005)
            return
        except ConnectionError:
            assert time.monotonic() < deadline, "the broker did not accept connections"
            time.sleep(0.005)

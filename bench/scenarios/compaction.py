"""Measures the speed of log compaction and its effect on the latency of other producers."""

import os
import random
import statistics
import tempfile
import time
from collections.abc import Callable
from functools import cached_property
from pathlib import Path

from crc32c import crc32c
from harness.brokers.broker import RunningBroker
from harness.protocol.peer import Peer

from bench import client, floor, frames
from bench.scenario import Figure, Figures, Scenario
from bench.scenarios.produce import wait_until_removed
from minikafka.experiments.lab.meters import Stopwatch
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
)

TOPIC_RESOURCE = 2
SET = 0
TIMEOUT_S = 120
LATENCY_PROBES = 1_000
FLOOR_READ_BYTES = 1 << 16


class Compaction(Scenario):
    """Enables compaction on a topic whose log contains many records for each key.

    Each round compacts two logs. The first is compacted on an idle broker, and is timed until the
    cleaner's checkpoint shows that it is clean. The second is compacted while a client produces
    single 100 B records to another topic. That client's latency is compared with its latency before
    the compaction.
    """

    # With the default backoff, the cleaner could start up to 15 s late.
    settings = (("log.cleaner.backoff.ms", "50"),)

    def __init__(
        self,
        name: str,
        *,
        record_bytes: int,
        records: int,
        keys: int,
        varied: bool = False,
        batch_records: int = 10_000,
    ) -> None:
        """Define a log of `records` records that are spread over `keys` distinct keys.

        If `varied` is true, values have 0.5 to 1.5 times `record_bytes`, and keys have 12 to 36
        bytes. Otherwise all records have the same size. A batch has up to `batch_records` records.
        """
        self.name = name
        self.batch_records = batch_records
        self.varied = varied
        self.record_bytes = record_bytes
        self.records = records
        self.keys = keys
        self.new_memory_bytes = 3 * record_bytes * records
        self.round = 0
        self.figures = (
            Figure(
                "mb_per_s",
                f"compaction rate, {record_bytes} B values, {records // keys} per key",
                "MB/s",
            ),
            Figure("cpu_us", "broker CPU", "µs/record"),
            Figure("cpu_s_per_gb", "broker CPU", "s/GB"),
            Figure("before_p99_ms", "produce latency before compaction, p99", "ms"),
            Figure("p50_ms", "produce latency during compaction, p50", "ms"),
            Figure("p99_ms", "produce latency during compaction, p99", "ms"),
            Figure("beside_mb_per_s", "compaction rate with a concurrent producer", "MB/s"),
        )

    def prepare(self, broker: RunningBroker) -> None:
        with broker.connect() as admin:
            admin.create_topic(f"beside-{self.name}")

    def run(self, broker: RunningBroker) -> Figures:
        self.round += 1
        probe = frames.produce(f"beside-{self.name}", 100, 1, int(time.time() * 1000))
        alone, beside = f"{self.name}-alone-{self.round}", f"{self.name}-beside-{self.round}"
        size = self._fill(broker, alone)
        sealed_records = int(max((broker.log_dir / f"{alone}-0").glob("*.log")).stem)
        watch = Stopwatch([broker.pid])
        self._compact(broker, alone, lambda: time.sleep(0.002))
        usage = watch.read()
        self._remove(broker, alone)
        size_beside = self._fill(broker, beside)
        waits: list[float] = []
        with client.connect(broker.host, broker.port) as connection:
            before = client.produce_one_at_a_time(connection, probe, LATENCY_PROBES)

            def ask() -> None:
                waits.extend(client.produce_one_at_a_time(connection, probe, 20))

            elapsed_s = self._compact(broker, beside, ask)
        self._remove(broker, beside)
        percentiles = statistics.quantiles(waits, n=100)
        return {
            "mb_per_s": size / 1e6 / usage.elapsed_s,
            "cpu_us": (usage.broker_cpu_s - usage.compiling_s) / sealed_records * 1e6,
            "cpu_s_per_gb": usage.broker_cpu_s / size * 1e9,
            "before_p99_ms": statistics.quantiles(before, n=100)[98],
            "p50_ms": percentiles[49],
            "p99_ms": percentiles[98],
            "beside_mb_per_s": size_beside / 1e6 / elapsed_s,
            "other_cores_busy": usage.other_cores,
        }

    def run_floor(self, directory: Path) -> Figures:
        """Measure the lowest possible compaction time and produce latency on this machine.

        For the compaction time, read and checksum the log once, and then write and flush as much
        data as a compaction would keep. For the latency, produce to the idle minimal server in
        `bench.floor`.
        """
        positions = range(0, self.records * self.record_bytes, FLOOR_READ_BYTES)
        with (
            tempfile.TemporaryFile(dir=directory, buffering=0) as log,
            tempfile.TemporaryFile(dir=directory, buffering=0) as cleaned,
        ):
            size = sum(log.write(bytes(FLOOR_READ_BYTES)) for _ in positions)
            watch = Stopwatch()
            for position in positions:
                piece = os.pread(log.fileno(), FLOOR_READ_BYTES, position)
                crc32c(piece)
                if position < self.keys * self.record_bytes:
                    cleaned.write(piece)
            os.fsync(cleaned.fileno())
            usage = watch.read()
        probe = frames.produce(self.name, 100, 1, 0)
        with (
            floor.for_produce(probe, directory) as server,
            client.connect(server.host, server.port) as connection,
        ):
            waits = client.produce_one_at_a_time(connection, probe, LATENCY_PROBES)
        percentiles = statistics.quantiles(waits, n=100)
        return {
            **dict.fromkeys(("mb_per_s", "beside_mb_per_s"), size / 1e6 / usage.elapsed_s),
            **dict.fromkeys(("before_p99_ms", "p99_ms"), percentiles[98]),
            "cpu_s_per_gb": usage.client_cpu_s / size * 1e9,
            "p50_ms": percentiles[49],
        }

    @cached_property
    def _written(self) -> list[tuple[bytes, bytes]]:
        draw, size = random.Random(0), self.record_bytes
        sizes = range(size // 2, size * 3 // 2) if self.varied else [size]
        widths = range(8, 33) if self.varied else [8]
        values = [draw.randbytes(each) for each in sizes]
        keys = [b"key-%0*d" % (draw.choice(widths), number) for number in range(self.keys)]
        return [(draw.choice(keys), draw.choice(values)) for _ in range(self.records)]

    def _fill(self, broker: RunningBroker, topic: str) -> int:
        """Create and fill an uncompacted topic. Return the size of its closed segments in bytes."""
        # Import late, because the other microbenchmarks work without confluent-kafka.
        from harness.third_party.contents import Written, produce

        segment_bytes = min(16 << 20, self.records * self.record_bytes)
        with broker.connect() as admin:
            admin.create_topic(topic, configs={"segment.bytes": str(segment_bytes)})
        produce(
            broker.bootstrap,
            topic,
            [Written(*each) for each in self._written],
            batch_records=self.batch_records,
        )
        logs = sorted((broker.log_dir / f"{topic}-0").glob("*.log"))
        return sum(path.stat().st_size for path in logs[:-1])

    def _compact(self, broker: RunningBroker, topic: str, meanwhile: Callable[[], None]) -> float:
        """Enable compaction on the topic, and wait until its closed segments have been compacted.

        Return the duration in seconds. `meanwhile` is called repeatedly during the wait.
        """
        logs = sorted((broker.log_dir / f"{topic}-0").glob("*.log"))
        done = f"{topic} 0 {int(logs[-1].stem)}"
        checkpoint = broker.log_dir / "cleaner-offset-checkpoint"
        with Peer(broker.host, broker.port, timeout_s=60) as peer:
            configs = [
                AlterableConfig(name="cleanup.policy", config_operation=SET, value="compact")
            ]
            resource = AlterConfigsResource(
                resource_type=TOPIC_RESOURCE, resource_name=topic, configs=configs
            )
            response = peer.call(IncrementalAlterConfigsRequest(resources=[resource]), 1)
        assert response.responses[0].error_code == ErrorCode.NONE
        began = time.perf_counter()
        while not checkpoint.exists() or done not in checkpoint.read_text():
            assert time.perf_counter() < began + TIMEOUT_S, f"{topic} was not compacted in time"
            meanwhile()
        return time.perf_counter() - began

    def _remove(self, broker: RunningBroker, topic: str) -> None:
        with broker.connect() as admin:
            admin.delete_topic(topic)
        wait_until_removed(broker, topic)

    def finish(self, broker: RunningBroker) -> None:
        with broker.connect() as admin:
            admin.delete_topic(f"beside-{self.name}")

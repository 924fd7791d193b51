"""The clients that generate the loads: franz-go, Python clients and Apache Kafka's perf test."""

import json
import subprocess
import time
from dataclasses import asdict, dataclass
from importlib.util import find_spec
from pathlib import Path
from typing import Protocol

from harness.brokers.broker import PROJECT
from harness.brokers.cluster import RunningCluster
from harness.third_party import apache
from harness.third_party.toolchains import GO

from bench.cluster.scenario import pids_of
from bench.command_line import not_installed
from bench.everyday.rounds import (
    EndOffsets,
    Outcome,
    end_offsets,
    record_count,
    run_program,
    running,
)
from bench.everyday.secured import SecuredCluster
from minikafka.experiments.lab.meters import Stopwatch
from minikafka.runtime.interpreter import python_command

GO_SOURCES = Path(__file__).with_name("franz")
_GO_PROGRAM = PROJECT / "build/bench/franz"
_LIBRDKAFKA_PROGRAM = Path(__file__).with_name("librdkafka_producer.py")
# This is the mean size of a record in the log, including key and header, when the median value has
# 300 bytes.
_MEAN_RECORD_BYTES = 420


class Client(Protocol):
    """A Kafka client program that generates a benchmark workload, together with the amount of work
    that it does in each round.
    """

    @property
    def records_per_s(self) -> int:
        """The rate at which records are sent, or 0 if they are not sent at a fixed rate."""

    @property
    def has_consumers(self) -> bool:
        """Whether consumers read the records while they are being written."""

    @property
    def written_bytes(self) -> int:
        """The approximate number of bytes written per round, before compression and replication."""

    def install(self) -> str | None:
        """Make the client program available, building or downloading it if necessary. Return None
        on success, or else the reason why it is unavailable.
        """

    def run(self, cluster: RunningCluster, topics: EndOffsets) -> Outcome:
        """Run the client program for one benchmark round, and return its record counts and the
        resource usage.

        `topics` maps each topic to use to its current end offsets. Raises `LoadFailed` if the
        program fails.
        """


@dataclass(frozen=True)
class FranzGo:
    """A franz-go program that sends keyed JSON records of varying size, each with one header.

    The fields correspond to those of `plan` in franz/main.go.
    """

    producers: int
    consumers: int
    records_per_s: int = 0
    seconds: float = 3.0
    records: int = 0
    lz4: bool = False
    linger_ms: int = 5
    time_first_records: bool = False
    warm_up_s: float = 0.1
    tailers: int = 0
    share_group: str = ""
    job_ms: int = 0
    timestamp_step_ms: int = 0
    transaction_ms: int = 0

    @property
    def has_consumers(self) -> bool:
        return self.consumers > 0

    @property
    def written_bytes(self) -> int:
        return (self.records or round(self.records_per_s * self.seconds)) * _MEAN_RECORD_BYTES

    def install(self) -> str | None:
        try:
            compiler = GO.find()
        except RuntimeError as error:
            return f"franz-go cannot be built: {error}"
        command = [compiler, "build", "-buildvcs=false", "-o", str(_GO_PROGRAM), "."]
        built = subprocess.run(command, cwd=GO_SOURCES, capture_output=True, text=True, check=False)
        if built.returncode:
            reason = built.stderr.strip().rpartition("\n")[2]
            return f"Go could not build the franz-go program ({reason})"
        return None

    def command(self, cluster: RunningCluster, topics: EndOffsets) -> list[str]:
        plan = asdict(self) | {"brokers": cluster.bootstrap.split(","), "end_offsets": topics}
        if isinstance(cluster, SecuredCluster):
            plan |= cluster.access
        return [str(_GO_PROGRAM), json.dumps(plan)]

    def run(self, cluster: RunningCluster, topics: EndOffsets) -> Outcome:
        return run_program(cluster, self.command(cluster, topics))


@dataclass(frozen=True)
class PythonClients:
    """Benchmark producers and consumers that use a Python client library.

    `module_name` is "confluent_kafka" or "aiokafka". The records are like those of the franz-go
    load (`FranzGo`), but have random values unless `lz4` is set, which needs confluent-kafka. The
    fields are passed to the client program as a `Plan` (see python_clients/plan.py).
    """

    module_name: str
    producers: int
    consumers: int
    groups: int = 1
    records_per_s: int = 0
    seconds: float = 3.0
    warm_up_s: float = 0.6
    fetch_min_bytes: int = 1
    lz4: bool = False
    has_consumers = True

    @property
    def written_bytes(self) -> int:
        return round(self.records_per_s * self.seconds) * _MEAN_RECORD_BYTES

    def install(self) -> str | None:
        missing = [name for name in ("confluent_kafka", "aiokafka") if not find_spec(name)]
        return not_installed(missing[0]) if missing else None

    def run(self, cluster: RunningCluster, topics: EndOffsets) -> Outcome:
        name = f"round-{time.time_ns()}"
        plan = asdict(self) | {"name": name, "bootstrap": cluster.bootstrap, "end_offsets": topics}
        program = python_command("-m", "bench.everyday.python_clients")
        return run_program(cluster, [*program, json.dumps(plan)])


@dataclass(frozen=True)
class Librdkafka:
    """A confluent-kafka producer that sends records as fast as it can.

    The records have keys, and random values of varying size.
    """

    records: int
    records_per_s = 0
    has_consumers = False

    @property
    def written_bytes(self) -> int:
        return self.records * _MEAN_RECORD_BYTES

    def install(self) -> str | None:
        return None if find_spec("confluent_kafka") else not_installed("confluent_kafka")

    def run(self, cluster: RunningCluster, topics: EndOffsets) -> Outcome:
        (topic,) = topics
        arguments = [cluster.bootstrap, topic, str(self.records)]
        return run_program(cluster, python_command(str(_LIBRDKAFKA_PROGRAM), *arguments))


@dataclass(frozen=True)
class PerfTest:
    """Kafka's kafka-producer-perf-test, which sends records as fast as it can.

    The records all have the same size and have no keys.
    """

    records: int
    record_bytes: int
    records_per_s = 0
    has_consumers = False

    @property
    def written_bytes(self) -> int:
        return self.records * self.record_bytes

    def install(self) -> str | None:
        try:
            apache.install()
        except RuntimeError as error:
            return f"kafka-producer-perf-test needs Apache Kafka ({error})"
        return None

    def run(self, cluster: RunningCluster, topics: EndOffsets) -> Outcome:
        (topic,) = topics
        arguments = ["--bootstrap-server", cluster.bootstrap, "--topic", topic]
        arguments += ["--num-records", str(self.records), "--record-size", str(self.record_bytes)]
        arguments += ["--throughput", "-1"]
        tool = apache.TOOLS["kafka-producer-perf-test"]
        with running(apache.command(tool, arguments, apache.TOOL_FLAGS)) as program:
            # The tool does not report when it starts producing. Wait for its first records, so that
            # the startup of its JVM is not measured.
            while not (early := record_count(end_offsets(cluster, [topic])) - record_count(topics)):
                if program.process.poll() is not None:
                    raise program.failure()
                time.sleep(0.02)
            watch = Stopwatch(pids_of(cluster.nodes))
            # Only the tool's last line contains percentiles. It starts with "N records sent".
            summary = program.line_with("99th")
            usage = watch.read()
        acknowledged = int(summary.split()[0])
        return Outcome(usage, acknowledged, measured=acknowledged - early)

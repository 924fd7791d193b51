"""Runs exactly-once services and a share group on three nodes, which are killed in turn.

confluent-kafka and franz-go copy the input. Kafka Streams counts its words in a classic group and
in a streams group. Workers of four clients process its lines as jobs. No client is restarted, and
each must make progress while a node is down. The committed output must be exact, and no job may be
lost or redelivered after it is finished.

MINIKAFKA_EXACTLY_ONCE_S sets the duration, which is ten minutes by default.

`make exactly-once` runs this and the other tests with the mark `kills`. In `test_sqlite_sink.py`,
the manual's sink must store each record once while sinks crash and freeze and nodes are killed. In
`test_end_of_a_new_leader.py`, no client's running consumer may skip a record.
"""

import os
import random
import sys
import time
from collections.abc import Callable
from contextlib import ExitStack
from itertools import chain, cycle
from pathlib import Path
from statistics import median

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from harness.brokers.cluster import RunningCluster
from harness.third_party import copiers, queue_workers, word_count
from harness.third_party.client_process import ClientProcess
from harness.third_party.queue_workers import QueueWorker
from harness.waiting import wait_until

pytestmark = pytest.mark.kills

DURATION_S = float(os.environ.get("MINIKAFKA_EXACTLY_ONCE_S", "600"))
PARTITIONS = 3
LINES_PER_S = 100
WORDS = 50
COPIERS = ("confluent-kafka", "franz-go")
COUNTERS = ("classic", "streams")
QUEUE = "queue"
INTERNAL = ("__consumer_offsets", "__transaction_state", "__share_group_state")
SETTINGS = {
    "offsets.topic.num.partitions": "3",
    "transaction.state.log.num.partitions": "3",
    "share.coordinator.state.topic.num.partitions": "3",
    # With these settings, a reload reads both snapshots and updates, and pruning runs meanwhile.
    "share.coordinator.snapshot.update.records.per.snapshot": "50",
    "share.coordinator.state.topic.prune.interval.ms": "10000",
    # A restarted node soon leads again, so that every kill causes a failover.
    "leader.imbalance.check.interval.seconds": "5",
}


class Pipeline(ExitStack):
    """Writes the services' input and reads their output, keeping the values of each partition."""

    def __init__(self, cluster: RunningCluster) -> None:
        super().__init__()
        self.cluster = cluster
        self.services: list[ClientProcess] = []
        self.workers: list[QueueWorker] = []
        self.lines_count = 0
        self.input: list[list[str]] = [[] for _ in range(PARTITIONS)]
        self.output = {name: [[] for _ in range(PARTITIONS)] for name in (*COPIERS, *COUNTERS)}
        for topic in ("input", *self.output):
            cluster.create_topic(topic, PARTITIONS)
        where = {"bootstrap.servers": cluster.bootstrap, "log_level": 0}
        self.feed = Producer(where | {"enable.idempotence": True})
        self.reader = Consumer(where | {"group.id": "judge", "isolation.level": "read_committed"})
        self.callback(self.reader.close)
        self.reader.assign(
            [TopicPartition(name, index, 0) for name in self.output for index in range(PARTITIONS)]
        )

    def start(self, name: str, program: list[str], **settings: str) -> None:
        settings |= {"bootstrap": self.cluster.bootstrap, "client": name}
        service = ClientProcess(program, settings | {"topic": "input", "output": name})
        self.services.append(self.enter_context(service))

    def start_copier(self, library: str, **arguments: str) -> None:
        arguments |= {"mode": copiers.EXACTLY_ONCE, "session_ms": "45000", "work_ms": "0"}
        service = copiers.start_copier(library, self.cluster.bootstrap, library, **arguments)
        self.services.append(self.enter_context(service))

    def start_queue(self) -> None:
        bootstrap = self.cluster.bootstrap
        queue_workers.begin_at_earliest(bootstrap, QUEUE)
        for library in queue_workers.LIBRARIES:
            self.workers.append(self.enter_context(QueueWorker(library, bootstrap, QUEUE, "input")))
        self.services += self.workers

    def write(self, count: int) -> None:
        """Write lines of two words, of which the first is unique and the second repeats."""
        for number in range(self.lines_count, self.lines_count + count):
            line = f"line-{number} word-{number % WORDS}"
            self.feed.produce("input", line, partition=number % PARTITIONS)
            self.input[number % PARTITIONS].append(line)
        self.lines_count += count
        self.feed.poll(0)

    def run_until(self, is_done: Callable[[], bool], lines_per_s: int = LINES_PER_S) -> None:
        def step() -> bool:
            if is_done():
                return True
            self.write(lines_per_s // 20)
            for message in self.reader.consume(100_000, 1 / 20):
                if not message.error():
                    values = self.output[message.topic()][message.partition()]
                    values.append(message.value().decode())
            for service in self.services:
                service.assert_alive()
            return False

        wait_until(step, what=self.diagnostics, timeout_s=180, interval_s=0)

    def run_for(self, duration_s: float, lines_per_s: int = LINES_PER_S) -> None:
        end = time.monotonic() + duration_s
        self.run_until(lambda: time.monotonic() > end, lines_per_s)

    def catch_up(self, more: int = LINES_PER_S) -> dict[str, float]:
        """Wait until each service has processed the current input and `more` lines.

        Return the seconds that each service took.
        """
        started, wanted = time.monotonic(), self.lines_count + more
        taken_s: dict[str, float] = {}

        def all_have() -> bool:
            processed = self.processed()
            for name, count in processed.items():
                if count >= wanted:
                    taken_s.setdefault(name, time.monotonic() - started)
            return len(taken_s) == len(processed)

        self.run_until(all_have, more)
        return taken_s

    def processed(self) -> dict[str, int]:
        counts = {name: sum(map(len, values)) for name, values in self.output.items()}
        counts |= {name: counts[name] // 2 for name in COUNTERS}
        return counts | {QUEUE: len(queue_workers.finished(self.workers))}

    def diagnostics(self) -> str:
        progress = f"{self.processed()} of {self.lines_count} lines"
        return "\n".join([progress, *(each.diagnostics() for each in self.services)])

    def assert_exact(self) -> None:
        for name in COPIERS:
            assert self.output[name] == [[line.upper() for line in each] for each in self.input]
        for name in COUNTERS:
            word_count.assert_counted(chain(*self.input), chain(*self.output[name]))
        queue_workers.assert_no_job_lost_or_repeated(self.workers, chain(*self.input))
        assert all(worker.answered for worker in self.workers), self.diagnostics()
        assert queue_workers.backlog(self.cluster.bootstrap, QUEUE) == 0


def test_output_equals_input_while_nodes_die(tmp_path: Path) -> None:
    pauses = random.Random(0)
    recoveries_s = []
    with RunningCluster(tmp_path, settings=SETTINGS) as cluster, Pipeline(cluster) as pipeline:
        pipeline.start_copier("confluent-kafka", protocol="consumer")
        # Otherwise franz-go assumes that a broker that dies during the first request requires SASL.
        pipeline.start_copier("franz-go", producer="AlwaysRetryEOF()")
        for protocol, threads in zip(COUNTERS, ("1", "2"), strict=True):
            state = str(tmp_path / "state")
            pipeline.start(
                protocol, word_count.command(), state=state, protocol=protocol, threads=threads
            )
        pipeline.start_queue()
        pipeline.write(LINES_PER_S)
        pipeline.catch_up(more=0)
        nodes, end = cycle(cluster.nodes), time.monotonic() + DURATION_S
        while time.monotonic() < end:
            next(nodes).kill()
            recoveries_s.append(pipeline.catch_up())
            cluster.start()
            cluster.wait_in_sync("input", *INTERNAL)
            pipeline.run_for(pauses.uniform(2, 8))
        pipeline.catch_up(more=0)
        pipeline.run_for(5, lines_per_s=0)  # Anything that arrives now is a duplicate.
        pipeline.assert_exact()
    report = [f"{pipeline.lines_count} lines, {len(recoveries_s)} kills"]
    for name in pipeline.processed():
        taken_s = [each[name] for each in recoveries_s]
        report.append(
            f"{name} had caught up after {median(taken_s):.1f} s in the median, "
            f"{max(taken_s):.1f} s at most"
        )
    report += [pipeline.services[1].diagnostics(), queue_workers.summary(pipeline.workers)]
    sys.stdout.write("\n".join(report) + "\n")

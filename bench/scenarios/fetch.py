"""Measures the cost of fetching 16 KiB batches from the page cache, for several fetch sizes."""

import time
import uuid
from pathlib import Path

from harness.brokers.broker import RunningBroker

from bench import client, floor, frames
from bench.scenario import Figure, Figures, Scenario, per_gb
from bench.scenarios.produce import IN_FLIGHT
from minikafka.experiments.lab.meters import Stopwatch

LOG_BYTES = 128 << 20


class FetchLog(Scenario):
    """Reads the log of one partition repeatedly over one connection."""

    def __init__(
        self,
        name: str,
        *,
        fetch_bytes: int,
        round_bytes: int,
        in_flight: int = IN_FLIGHT,
    ) -> None:
        self.name = name
        self.in_flight = in_flight
        self.fetch_bytes = fetch_bytes
        self.round_bytes = round_bytes
        self.produce = frames.produce(name, 1024, 16, int(time.time() * 1000))
        self.log: dict[RunningBroker, tuple[uuid.UUID, int]] = {}
        size = f"{fetch_bytes >> 20} MiB" if fetch_bytes >= 1 << 20 else f"{fetch_bytes >> 10} KiB"
        self.figures = (
            Figure("cpu_s_per_gb", f"broker CPU, {size} per fetch, {in_flight} in flight", "s/GB"),
            Figure("user_s_per_gb", "user-mode part of the broker CPU", "s/GB"),
            Figure("mb_per_s", "throughput", "MB/s"),
            Figure("client_cpu_s_per_gb", "client CPU", "s/GB"),
        )

    def prepare(self, broker: RunningBroker) -> None:
        with broker.connect() as admin:
            admin.create_topic(self.name)
            with client.connect(broker.host, broker.port) as connection:
                count = LOG_BYTES // self.produce.value_bytes
                client.produce_pipelined(connection, self.produce, count, IN_FLIGHT)
            description = admin.describe_topic(self.name)
            self.log[broker] = description.topic_id, admin.end_offset(self.name)

    def run(self, broker: RunningBroker) -> Figures:
        topic_id, end_offset = self.log[broker]
        return self._measure(broker, frames.fetch(topic_id, self.fetch_bytes), end_offset)

    def run_floor(self, directory: Path) -> Figures:
        fetch = frames.fetch(uuid.UUID(int=0), self.fetch_bytes)
        whole_batches = self.fetch_bytes - self.fetch_bytes % self.produce.batch_bytes
        with floor.for_fetch(fetch, whole_batches, LOG_BYTES, directory) as server:
            return self._measure(server, fetch, 0)

    def _measure(
        self, broker: RunningBroker | floor.Floor, fetch: frames.Fetch, end_offset: int
    ) -> Figures:
        with client.connect(broker.host, broker.port) as connection:
            watch = Stopwatch([broker.pid])
            fetched = client.fetch_log(
                connection, fetch, self.produce, end_offset, self.round_bytes, self.in_flight
            )
            usage = watch.read()
        return per_gb(usage, fetched.batch_bytes)

    def finish(self, broker: RunningBroker) -> None:
        with broker.connect() as admin:
            admin.delete_topic(self.name)

"""Measures the restart after `kill -9` of a broker that stores 1 GB in 1,000 partitions."""

import time

from harness.brokers.broker import RunningBroker
from harness.protocol.peer import Topic, batch_of

from bench.scenario import Figure, Figures, Scenario
from bench.storage import traffic
from bench.storage.partitions import wait_until_available
from minikafka.experiments.lab.meters import cpu_s, resident_mb

PARTITIONS = traffic.PARTITIONS_PER_TOPIC
RECORDS = 64
RECORD_BYTES = 16_000
TOPIC = "filled"


class Restart(Scenario):
    """Writes one 1 MB batch to each of 1,000 partitions, then kills and restarts the broker.

    The scenario does not flush the data before the kill.
    """

    name = "restart"
    fresh = True
    new_memory_bytes = RECORDS * RECORD_BYTES * PARTITIONS
    figures = (
        Figure("first_s", "restart after kill -9, until the first partition responds", "s"),
        Figure("all_s", "restart after kill -9, until all partitions respond", "s"),
        Figure("cpu_s", "broker CPU for the restart after kill -9", "s"),
        Figure("rss_mb", "RSS after the restart that follows kill -9", "MB"),
        Figure("clean_s", "restart after a clean shutdown, until all partitions respond", "s"),
    )

    def run(self, broker: RunningBroker) -> Figures:
        batch = batch_of(*[b"x" * RECORD_BYTES] * RECORDS)
        with traffic.connect(broker) as peer:
            traffic.create(peer, TOPIC, PARTITIONS)
            topic = Topic(peer, TOPIC)
            for index in range(PARTITIONS):
                traffic.produce_when_ready(topic, index, batch)
        broker.kill()
        first_s, all_s = self._start(broker)
        figures = {
            "first_s": first_s,
            "all_s": all_s,
            "cpu_s": cpu_s([broker.pid]),
            "rss_mb": resident_mb([broker.pid]),
        }
        broker.stop(timeout_s=120)
        _, figures["clean_s"] = self._start(broker)
        return figures

    def _start(self, broker: RunningBroker) -> tuple[float, float]:
        started = time.perf_counter()
        broker.start(traffic.TIMEOUT_S, until_listed=False)
        wait_until_available(broker, TOPIC, 1)
        first_s = time.perf_counter() - started
        wait_until_available(broker, TOPIC, PARTITIONS)
        return first_s, time.perf_counter() - started

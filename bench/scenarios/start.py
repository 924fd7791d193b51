"""Measures the time from process start to the first response, and the memory of an idle broker."""

import time

from harness.brokers.broker import RunningBroker

from bench.scenario import Figure, Figures, Scenario
from minikafka.experiments.lab.meters import cpu_s, resident_mb

IDLE_S = 2.0


class Start(Scenario):
    """Starts a broker on empty storage. Kafka's manual formatting step is timed separately."""

    name = "start"
    fresh = True
    figures = (
        Figure("first_answer_ms", "time from start to the first response", "ms"),
        Figure("format_ms", "time to format the storage", "ms"),
        Figure("cpu_s", "CPU used for startup", "s"),
        Figure("idle_rss_mb", f"RSS after {IDLE_S:.0f} s idle", "MB"),
    )

    def run(self, broker: RunningBroker) -> Figures:
        assert broker.process is None
        format_s = broker.format()
        start_s = broker.start()
        time.sleep(IDLE_S)
        return {
            "first_answer_ms": start_s * 1000,
            "format_ms": format_s * 1000,
            "cpu_s": cpu_s([broker.pid]),
            "idle_rss_mb": resident_mb([broker.pid]),
        }

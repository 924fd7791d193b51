"""Measures a share group of four workers, driven by Apache Kafka's share consumer perf test."""

import subprocess
from itertools import count

from harness.brokers.broker import RunningBroker
from harness.protocol.peer import Topic, batch_of
from harness.third_party import apache

from bench.scenario import Figure, Figures, Scenario
from bench.storage.traffic import connect, create, produce_when_ready
from minikafka.experiments.lab.meters import Stopwatch
from minikafka.protocol.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
)
from minikafka.server.metadata.image import GROUP_RESOURCE

WORKERS = PARTITIONS = 4
BATCH_RECORDS = 150
"""The number of 100 B records that fit into a producer's default batch size."""
RECORDS = PARTITIONS * BATCH_RECORDS * 2500
_TOOL = "org.apache.kafka.tools.ShareConsumerPerformance"
_TIMEOUT_S = 600


def start_at_earliest(broker: RunningBroker, group: str) -> None:
    """Make a share group begin with the oldest record of each partition."""
    earliest = AlterableConfig(name="share.auto.offset.reset", value="earliest")
    resource = AlterConfigsResource(
        resource_type=GROUP_RESOURCE, resource_name=group, configs=[earliest]
    )
    with connect(broker) as peer:
        (response,) = peer.call(IncrementalAlterConfigsRequest(resources=[resource]), 1).responses
        assert not response.error_code, response


class Queue(Scenario):
    """Consumes a whole topic with a new share group in each round.

    The measurement runs from the group's first heartbeat to its last acknowledgement.
    """

    name = "queue"
    figures = (
        Figure("cpu_s", "broker CPU, share group of four workers", "s per million records"),
        Figure("per_s", "throughput", "records/s"),
    )
    # With the default heartbeat interval, workers would wait five seconds for their partitions.
    settings = (
        ("group.share.min.heartbeat.interval.ms", "500"),
        ("group.share.heartbeat.interval.ms", "500"),
    )

    def __init__(self) -> None:
        self._numbers = count()

    def prepare(self, broker: RunningBroker) -> None:
        apache.install()
        batch = batch_of(*[b"x" * 100] * BATCH_RECORDS)
        with connect(broker) as peer:
            create(peer, self.name, PARTITIONS)
            topic = Topic(peer, self.name)
            for number in range(RECORDS // BATCH_RECORDS):
                produce_when_ready(topic, number % PARTITIONS, batch)

    def run(self, broker: RunningBroker) -> Figures:
        group = f"workers-{next(self._numbers)}"
        start_at_earliest(broker, group)
        arguments = [
            *("--bootstrap-server", broker.bootstrap, "--topic", self.name, "--group", group),
            *("--threads", str(WORKERS), "--num-records", str(RECORDS)),
            *("--timeout", str(_TIMEOUT_S * 1000)),
        ]
        command = apache.command(_TOOL, arguments, ["-Xmx512m"])
        watch = Stopwatch([broker.pid])
        done = subprocess.run(
            command, capture_output=True, text=True, check=True, timeout=_TIMEOUT_S
        )
        usage = watch.read()
        *_, per_s, consumed, _ = done.stdout.strip().splitlines()[-1].split(", ")
        assert int(consumed) >= RECORDS, done.stdout
        return {"cpu_s": usage.broker_cpu_s / int(consumed) * 1e6, "per_s": float(per_s)}

    def finish(self, broker: RunningBroker) -> None:
        with connect(broker) as peer:
            peer.delete_topic(self.name)

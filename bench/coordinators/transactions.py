"""Measures consecutive transactions of one producer, using the protocol of Kafka 4 (KIP-890)."""

import statistics
import struct
import time

from crc32c import crc32c
from harness.brokers.broker import RunningBroker
from harness.protocol.peer import Topic, batch_of

from bench.coordinators.traffic import TRANSACTION, find_coordinator, retry_until_ready
from bench.scenario import Figure, Figures, Scenario
from bench.storage.traffic import connect
from minikafka.experiments.lab.meters import Stopwatch
from minikafka.protocol.messages.end_txn import EndTxnRequest
from minikafka.protocol.messages.init_producer_id import InitProducerIdRequest

ROUND_S = 1.0
_CRC_AT, _ATTRIBUTES_AT, _PRODUCER_AT = 17, 21, 43


class Transactions(Scenario):
    """Commits transactions that each write one batch of 100 B records to one partition."""

    def __init__(self, records: int) -> None:
        self.name = f"transactions-{records}"
        self.records = records
        self.figures = (
            Figure("cpu_us", f"broker CPU, transactions of {records} × 100 B", "µs each"),
            Figure("per_s", "throughput", "transactions/s"),
            Figure("p50_ms", "commit latency, p50", "ms"),
            Figure("p99_ms", "commit latency, p99", "ms"),
        )

    def prepare(self, broker: RunningBroker) -> None:
        with connect(broker) as peer:
            peer.create_topic(self.name)
            find_coordinator(peer, TRANSACTION)

    def run(self, broker: RunningBroker) -> Figures:
        values = [b"x" * 100] * self.records
        batch = bytearray(batch_of(*values, transactional=True, base_sequence=0))
        commits_ms = []
        with connect(broker) as peer:
            topic = Topic(peer, self.name)
            init = InitProducerIdRequest(transactional_id=self.name, transaction_timeout_ms=60_000)
            producer = retry_until_ready(peer.call, init, 5)
            watch = Stopwatch([broker.pid])
            until = time.perf_counter() + ROUND_S
            while time.perf_counter() < until:
                end = EndTxnRequest(transactional_id=self.name, committed=True)
                end.producer_id = producer.producer_id
                end.producer_epoch = producer.producer_epoch
                _set_producer(batch, end.producer_id, end.producer_epoch)
                retry_until_ready(topic.produce, batch, transactional_id=self.name)
                started = time.perf_counter()
                producer = retry_until_ready(peer.call, end, 5)
                commits_ms.append((time.perf_counter() - started) * 1000)
            usage = watch.read()
        return {
            "cpu_us": usage.broker_cpu_s / len(commits_ms) * 1e6,
            "per_s": len(commits_ms) / usage.elapsed_s,
            "p50_ms": statistics.median(commits_ms),
            "p99_ms": sorted(commits_ms)[len(commits_ms) * 99 // 100],
        }

    def finish(self, broker: RunningBroker) -> None:
        with connect(broker) as peer:
            peer.delete_topic(self.name)


def _set_producer(batch: bytearray, producer_id: int, epoch: int) -> None:
    """Patch the producer id and epoch into the batch, and update its CRC.

    The epoch changes with every transaction, and rebuilding the batch each time would limit the
    rate.
    """
    struct.pack_into(">qh", batch, _PRODUCER_AT, producer_id, epoch)
    struct.pack_into(">I", batch, _CRC_AT, crc32c(memoryview(batch)[_ATTRIBUTES_AT:]))

"""Requests that name thousands of partitions: what they cost, and how long others wait."""

import select
import statistics
import time

from harness.broker import RunningBroker
from harness.peer import Peer, Topic, batch_of, fetch_request, framed

from bench.scenario import Figure, Figures, Scenario, measured
from bench.storage import traffic
from minikafka.protocol.messages.fetch import FetchRequest
from minikafka.protocol.messages.metadata import MetadataRequest

TOPICS = 10
REQUESTS = 1000
TURNS = 2


class WideRequests(Scenario):
    """Ten topics of 1,000 partitions. Answers are received, not decoded."""

    name = "wide-requests"
    figures = (
        Figure("fetch_ms", "broker CPU, Fetch of 1,000 partitions without a session", "ms", 0.3),
        Figure("metadata_ms", "Metadata of all 10,000 partitions, p50", "ms", 1.0),
        Figure("others_ms", "longest answer to another connection meanwhile", "ms", at_most=10),
    )

    def prepare(self, broker: RunningBroker) -> None:
        with traffic.connect(broker) as peer:
            for number in range(TOPICS):
                traffic.create(peer, f"wide-{number}", traffic.PARTITIONS_PER_TOPIC)
            last = Topic(peer, f"wide-{TOPICS - 1}")
            for index in (*range(traffic.PARTITIONS_PER_TOPIC), 500):
                traffic.produce_when_ready(last, index, batch_of(b"x"))

    def run(self, broker: RunningBroker) -> Figures:
        with traffic.connect(broker) as peer, traffic.connect(broker) as other:
            name = f"wide-{TOPICS - 1}"
            topic = Topic(peer, name, peer.describe_topic(name).topic_id)
            requests = [_fetch(topic, turn) for turn in range(TURNS)]
            for request in requests:
                answers = peer.call(request, 16).responses[0].partitions
                assert [each.partition_index for each in answers if each.records] == [500]
            frames = [framed(request, 16) for request in requests]
            with measured(broker) as watch:
                for number in range(REQUESTS):
                    peer.ask(frames[number % TURNS])
            own_ms, others_ms = zip(*(_metadata(peer, other) for _ in range(20)), strict=True)
        return {
            "fetch_ms": watch.broker.total_s / REQUESTS * 1000,
            "metadata_ms": statistics.median(own_ms),
            "others_ms": max(others_ms),
        }


def _fetch(topic: Topic, turn: int) -> FetchRequest:
    """One partition has records left and another offset each turn; librdkafka rotates the order."""
    indexes = range(traffic.PARTITIONS_PER_TOPIC)
    offsets = dict.fromkeys([*indexes[turn:], *indexes[:turn]], 1) | {500: turn}
    return fetch_request(topic.fetch_topic(offsets, 16), isolation_level=1)


def _metadata(peer: Peer, other: Peer) -> tuple[float, float]:
    """Milliseconds for Metadata of all topics, and for the slowest of `other`'s requests."""
    started = time.perf_counter()
    peer.socket.sendall(framed(MetadataRequest(topics=None), 12))
    waits_s: list[float] = []
    while not waits_s or not select.select([peer.socket], [], [], 0.001)[0]:
        asked = time.perf_counter()
        other.broker_ids()
        waits_s.append(time.perf_counter() - asked)
    peer.ask(b"")  # only receives
    return (time.perf_counter() - started) * 1000, max(waits_s) * 1000

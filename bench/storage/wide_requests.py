"""Measures requests that cover thousands of partitions, and how long they delay other clients."""

import select
import statistics
import time
from collections.abc import Callable, Sequence
from pathlib import Path

from harness.brokers.broker import RunningBroker
from harness.protocol.peer import Peer, Topic, batch_of, fetch_request, framed

from bench import floor
from bench.scenario import Figure, Figures, Scenario
from bench.storage import traffic
from minikafka.experiments.lab.meters import Stopwatch
from minikafka.protocol.messages.fetch import FetchRequest
from minikafka.protocol.messages.metadata import MetadataRequest

TOPICS = 10
REQUESTS = 1000
FETCH_VARIANTS = 2
OTHER_VERSIONS = range(3, 12)
"""The Metadata request versions that the benchmark sends in rotation.

There are more versions here than minikafka keeps in its cache of encoded responses, so every
request misses the cache.
"""


class WideRequests(Scenario):
    """Sends Fetch and Metadata requests to a broker with ten topics of 1,000 partitions.

    The client receives the responses without decoding them.
    """

    name = "wide-requests"
    figures = (
        Figure("fetch_ms", "broker CPU, Fetch of 1,000 partitions without a session", "ms"),
        Figure("metadata_ms", "cached Metadata for 10,000 partitions, p50", "ms"),
        Figure("others_ms", "another client's latency during cached Metadata, max", "ms"),
        Figure("anew_ms", "uncached Metadata for 10,000 partitions, p50", "ms"),
        Figure("anew_others_ms", "another client's latency during uncached Metadata, max", "ms"),
    )

    def __init__(self) -> None:
        # The floor server needs the request and response sizes of the last round.
        self._fetch_bytes = self._metadata_bytes = 0, 0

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
            requests = [_fetch(topic, variant) for variant in range(FETCH_VARIANTS)]
            for request in requests:
                responses = peer.call(request, 16).responses[0].partitions
                assert [each.partition_index for each in responses if each.records] == [500]
            frames = [framed(request, 16) for request in requests]
            self._fetch_bytes = _sizes(peer, frames[0])
            fetch_ms = _cpu_ms(broker, peer, frames)
            frames = [framed(MetadataRequest(topics=None), each) for each in OTHER_VERSIONS]
            anew_ms, anew_others_ms = _waits_ms(peer, frames, other.broker_ids)
            self._metadata_bytes = _sizes(peer, frame := framed(MetadataRequest(topics=None), 12))
            metadata_ms, others_ms = _waits_ms(peer, [frame] * 20, other.broker_ids)
        return {
            "fetch_ms": fetch_ms,
            "metadata_ms": metadata_ms,
            "others_ms": others_ms,
            "anew_ms": anew_ms,
            "anew_others_ms": anew_others_ms,
        }

    def run_floor(self, directory: Path) -> Figures:
        with floor.for_request(*self._fetch_bytes) as bare, Peer(bare.host, bare.port) as peer:
            fetch_ms = _cpu_ms(bare, peer, [bytes(self._fetch_bytes[0])])
        with floor.for_request(*self._metadata_bytes) as bare, Peer(bare.host, bare.port) as peer:
            metadata_ms, _ = _waits_ms(peer, [bytes(self._metadata_bytes[0])] * 20, lambda: None)
        return {"fetch_ms": fetch_ms, "metadata_ms": metadata_ms, "anew_ms": metadata_ms}


def _fetch(topic: Topic, variant: int) -> FetchRequest:
    """Build a Fetch request for all partitions of the topic, of which only one has new records.

    `variant` changes that partition's offset and rotates the partition order, as librdkafka does.
    """
    indexes = range(traffic.PARTITIONS_PER_TOPIC)
    offsets = dict.fromkeys([*indexes[variant:], *indexes[:variant]], 1) | {500: variant}
    return fetch_request(topic.fetch_topic(offsets, 16), isolation_level=1)


def _sizes(peer: Peer, frame: bytes) -> tuple[int, int]:
    """Return the sizes of a request and its response, including their size prefixes."""
    return len(frame), 4 + len(peer.ask(frame).data)


def _cpu_ms(server: RunningBroker | floor.Floor, peer: Peer, frames: Sequence[bytes]) -> float:
    """Send 1,000 requests, cycling through the encoded requests in `frames`, and return the
    server's CPU time per request in milliseconds.
    """
    watch = Stopwatch([server.pid])
    for number in range(REQUESTS):
        peer.ask(frames[number % len(frames)])
    usage = watch.read()
    return usage.broker_cpu_s / REQUESTS * 1000


def _waits_ms(
    peer: Peer, frames: Sequence[bytes], other_request: Callable[[], object]
) -> tuple[float, float]:
    """Send the encoded requests in `frames` one at a time, and call `other_request` repeatedly
    while waiting for each response.

    Return the median latency of the encoded requests and the longest duration of `other_request`,
    in milliseconds.
    """
    own_s, others_s = [], []
    for frame in frames:
        started = time.perf_counter()
        peer.socket.sendall(frame)
        while True:
            sent_at = time.perf_counter()
            other_request()
            others_s.append(time.perf_counter() - sent_at)
            if select.select([peer.socket], [], [], 0.001)[0]:
                break
        peer.ask(b"")  # This sends nothing and only receives the response.
        own_s.append(time.perf_counter() - started)
    return statistics.median(own_s) * 1000, max(others_s) * 1000

"""Measures the broker memory used by idle connections and by clients that misbehave."""

import socket
import struct
import time

from harness.brokers.broker import RunningBroker
from harness.protocol.wire import API_VERSIONS, PRODUCE, request

from bench import client, frames
from bench.scenario import Figure, Figures, Scenario
from minikafka.experiments.lab.meters import resident_mb

SETTLE_S = 0.7


class IdleConnections(Scenario):
    """Opens connections that send one ApiVersions request and then stay idle."""

    name = "idle-connections"
    fresh = True

    def __init__(self, *, connections: int) -> None:
        self.connections = connections
        self.figures = (
            Figure("rss_kb_each", f"RSS per connection, {connections} idle", "kB", at_most=10),
        )

    def run(self, broker: RunningBroker) -> Figures:
        hello = request(API_VERSIONS, 0, b"")
        # The first request loads code, which must not count as memory per connection.
        _connect_and_request(broker, hello)
        before_mb = resident_mb([broker.pid])
        peers = [_connect_and_request(broker, hello) for _ in range(self.connections)]
        time.sleep(SETTLE_S)
        grown_kb = 1000 * (resident_mb([broker.pid]) - before_mb)
        _close(peers)
        return {"rss_kb_each": grown_kb / self.connections}


class AnnouncedRequests(Scenario):
    """Opens connections that announce a huge Produce request but send only its header."""

    name = "announced"
    fresh = True

    def __init__(self, *, peers: int, announced_bytes: int) -> None:
        self.peers = peers
        self.announced_bytes = announced_bytes
        what = f"RSS per client that announces a {announced_bytes >> 20} MiB request"
        self.figures = (Figure("rss_kb_each", what, "kB", at_most=1000),)

    def run(self, broker: RunningBroker) -> Figures:
        header = request(PRODUCE, 10, b"", flexible=True)[4:]
        before_mb = resident_mb([broker.pid])
        peers = []
        for _ in range(self.peers):
            peer = client.connect(broker.host, broker.port)
            peer.sendall(struct.pack(">i", self.announced_bytes) + header)
            peers.append(peer)
        time.sleep(SETTLE_S)
        grown_kb = 1000 * (resident_mb([broker.pid]) - before_mb)
        _close(peers)
        return {"rss_kb_each": grown_kb / self.peers}


class NonDraining(Scenario):
    """Opens consumers that fetch a large amount of data and never read the response."""

    name = "non-draining"
    fresh = True

    def __init__(self, *, consumers: int, unread_bytes: int) -> None:
        self.consumers = consumers
        self.unread_bytes = unread_bytes
        what = f"RSS per consumer that leaves {unread_bytes >> 20} MiB unread"
        self.figures = (Figure("rss_kb_each", what, "kB", at_most=2 * 1024 * 1.024),)

    def run(self, broker: RunningBroker) -> Figures:
        produce = frames.produce(self.name, 1024, 976, int(time.time() * 1000))
        with broker.connect() as admin:
            admin.create_topic(self.name)
            with client.connect(broker.host, broker.port) as connection:
                count = self.unread_bytes // produce.value_bytes + 2
                client.produce_pipelined(connection, produce, count, 1)
            topic_id = admin.describe_topic(self.name).topic_id
        fetch = frames.fetch(topic_id, self.unread_bytes)
        time.sleep(SETTLE_S)
        before_mb = resident_mb([broker.pid])
        consumers = []
        for _ in range(self.consumers):
            consumer = client.connect(broker.host, broker.port, receive_buffer_bytes=4096)
            consumer.sendall(fetch.at(0))
            consumers.append(consumer)
        time.sleep(SETTLE_S)
        grown_kb = 1000 * (resident_mb([broker.pid]) - before_mb)
        _close(consumers)
        return {"rss_kb_each": grown_kb / self.consumers}


def _connect_and_request(broker: RunningBroker, hello: bytes) -> socket.socket:
    peer = client.connect(broker.host, broker.port)
    peer.sendall(hello)
    if not peer.recv(65_536):
        raise client.UnexpectedResponse("the broker closed the connection")
    return peer


def _close(peers: list[socket.socket]) -> None:
    for peer in peers:
        peer.close()

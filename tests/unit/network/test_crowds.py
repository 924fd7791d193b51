"""The producers and consumers of a crowded topic wait in a queue of their own."""

import pytest
from harness.waiting import eventually
from unit.network.rig import OTHER, PRODUCE, client, framed, on_both_loops, run, serving
from unit.network.wire import Wire

from minikafka.runtime.clock import WALL_TIME_NS
from minikafka.runtime.slices import CROWD_SIZE, Turns, slices_of
from minikafka.runtime.tasks import let_loop_poll
from minikafka.server.network.limits import NetworkLimits
from minikafka.server.network.server import Server


@pytest.fixture(autouse=True)
def slices_of_one_request(long_slices):
    with slices_of(1_000_000):
        yield


class Node:
    """A server on which each request takes one slice, and is answered with its last byte."""

    def __init__(self, **limits):
        self.count = 0
        self.server = Server(NetworkLimits(**limits), self._serve)
        WALL_TIME_NS.set(lambda: self.count * 1_000_000)

    def _serve(self, exchange, frame):
        self.count += 1
        exchange.answer((bytes(frame[-1:]),))

    def send(self, topic, *requests, tailed=""):
        wire = Wire(self.server)
        wire.connection.tailed_topic = tailed
        wire.connection.last_topic = topic
        wire.feed(b"".join(map(framed, requests or [PRODUCE])))
        return wire

    def crowd(self, *requests, topic="crowded"):
        return [self.send(topic, *requests) for _ in range(200)]


@pytest.mark.parametrize("size", [0, 270_000])
async def test_only_the_producers_of_the_crowded_topic_wait(size):
    node = Node()
    crowd = node.crowd(PRODUCE + bytes(size))
    assert node.count <= 2 * CROWD_SIZE
    assert crowd[-1].connection.busy
    assert node.send("quiet").outbox
    assert node.send("crowded", OTHER).outbox
    while not crowd[-1].outbox:
        before = node.count
        await let_loop_poll()
        assert 0 < node.count - before <= 20
    assert all(wire.outbox and not wire.paused for wire in crowd)
    assert node.server.memory.held_bytes == 0
    assert node.send("crowded").outbox


async def test_fetch_waits_only_if_its_connection_uses_just_the_crowded_topic():
    node, fetch = Node(), b"\0\1"
    assert all(node.send("", fetch, tailed="crowded").outbox for _ in range(200))
    crowd = node.crowd()
    consumer = node.send("", fetch, tailed="crowded")
    node.crowd(topic="")
    assert node.send("", fetch).outbox
    assert node.send("", fetch, tailed="quiet").outbox
    assert node.send("quiet", fetch, tailed="crowded").outbox
    assert node.send("", b"\0\3", tailed="crowded").outbox
    while not crowd[-1].outbox:
        assert not consumer.outbox
        await let_loop_poll()
    await eventually(lambda: consumer.outbox)


async def test_producers_of_many_topics_or_in_many_iterations_are_no_crowd():
    node = Node()
    assert all(node.send(f"topic-{number % 60}").outbox for number in range(300))
    for _ in range(20):
        await let_loop_poll()
        assert all(node.send("busy").outbox for _ in range(CROWD_SIZE - 1))


async def test_crowd_keeps_its_order_and_starves_neither_another_crowd_nor_a_pipeline():
    node = Node()
    first, second = node.crowd(PRODUCE + b"1", PRODUCE + b"2", OTHER + b"3"), node.crowd(topic="b")
    while not second[-1].outbox:
        node.send("crowded")
        await let_loop_poll()
    pipeline = node.send("quiet", OTHER + b"1", OTHER + b"2")
    await let_loop_poll()
    assert pipeline.outbox.endswith(b"2")
    assert not first[-1].outbox.endswith(b"3")
    for _ in range(200):
        await let_loop_poll()
    assert {bytes(wire.outbox[4::5]) for wire in first} == {b"123"}


async def test_waiting_request_is_served_once_if_its_connection_is_lost():
    node = Node()
    for wire in node.crowd():
        wire.cut()
    await let_loop_poll()
    assert (node.count, node.server.memory.held_bytes) == (200, 0)


async def test_turn_of_a_connection_that_left_its_crowd_serves_no_partial_request():
    node = Node()
    last = node.crowd()[-1]
    last.connection.receiver.leave_crowd()
    last.feed(framed(PRODUCE + b"partial")[:-1])
    await eventually(lambda: not node.server.turns.has_waiting("crowded"))
    assert node.count == 200


@pytest.mark.parametrize("size", [1, 50_000])
async def test_lost_connection_is_not_written_to(size):
    node = Node()
    last = node.crowd()[-1]
    node.server.serve = lambda exchange, _: exchange.answer((bytes(size),))
    last.cut()
    assert not last.outbox


@pytest.mark.parametrize("size", [20_000, 300_000, 900_000])
async def test_crowd_leaves_memory_for_a_large_fetch(size):
    node = Node(request_max_bytes=1 << 20, queued_max_bytes=3 << 20)
    node.crowd(PRODUCE + bytes(size))
    assert node.server.memory.held_bytes <= 1 << 20
    assert node.send("", OTHER + bytes(500_000)).outbox


@on_both_loops
def test_pipeline_of_a_broken_socket_is_served(loop_name, monkeypatch, caplog):
    monkeypatch.setattr(Turns, "is_crowded", lambda *_: True)
    monkeypatch.setattr(Turns, "add", lambda *_: None)
    served = []

    def serve(exchange, frame):
        served.append(bytes(frame))
        exchange.answer((bytes(50_000),))

    async def main():
        WALL_TIME_NS.set(lambda: 0)
        async with serving(serve) as (server, port), client(port) as producer:
            await producer.send(framed(PRODUCE + b"1") + framed(PRODUCE + b"2"))
            await eventually(lambda: any(each.busy for each in server.connections))
            (connection,) = server.connections
            connection.transport.abort()
            await eventually(lambda: not server.connections)

    run(loop_name, main())
    assert served == [PRODUCE + b"1", PRODUCE + b"2"]
    assert "failed" not in caplog.text

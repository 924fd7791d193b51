"""A connection's pipelined requests do not keep the event loop to themselves."""

import asyncio
from functools import partial

import pytest
from harness.injection import inject
from unit.network.rig import OTHER, framed
from unit.network.wire import Wire

from minikafka.runtime.clock import WALL_TIME_NS
from minikafka.runtime.slices import Turns, slices_of
from minikafka.runtime.tasks import let_loop_poll, yield_to_loop
from minikafka.server.network.limits import NetworkLimits
from minikafka.server.network.request_receiver import RequestReceiver
from minikafka.server.network.server import Server


@pytest.fixture(autouse=True)
def slices_of_one_request(long_slices):
    with slices_of(1_000_000):
        yield


async def test_pipelined_requests_are_served_in_order_over_several_iterations():
    server, served = timed_server()
    wire = Wire(server)
    wire.feed(b"".join(framed(OTHER + bytes([number])) for number in range(50)))
    assert 0 < len(served) < 10
    for _ in range(50):
        await yield_to_loop()
    assert served == list(range(50))


async def test_exception_while_requests_wait_closes_the_connection(monkeypatch):
    server, served = timed_server()
    wire = Wire(server)
    wire.feed(framed(OTHER) * 50)
    inject(monkeypatch, RequestReceiver, "_must_wait", times=1)
    for _ in range(50):
        await yield_to_loop()
    assert len(served) < 50
    assert wire.is_closing()


def timed_server():
    """Return a server on which each request takes a millisecond, and their last bytes."""
    served = []

    def serve(exchange, frame):
        served.append(frame[-1])
        exchange.answer((b"done",))

    WALL_TIME_NS.set(lambda: len(served) * 1_000_000)
    return Server(NetworkLimits(), serve), served


async def test_flooding_clients_share_one_slice_per_iteration_in_turns():
    server, served = timed_server()
    for client in range(10):
        Wire(server).feed(framed(OTHER + bytes([client])) * 5)
    await let_loop_poll()  # The first turn is half as long as the reads before it.
    while (before := len(served)) < 50:
        await let_loop_poll()
        assert len(served) == before + 1
    assert served == [*range(10)] * 5


async def test_two_queues_do_not_lengthen_each_others_turns():
    served = []
    WALL_TIME_NS.set(lambda: len(served) * 1_000_000)
    for queue in range(2):
        turns = Turns(asyncio.get_running_loop())
        for _ in range(100):
            turns.add(partial(served.append, queue))
    while (before := len(served)) < 300:
        served.append("other work")
        await let_loop_poll()
        assert len(served) - before <= 3


async def test_consecutive_large_requests_share_one_slice():
    server, served = timed_server()
    wire = Wire(server)
    wire.feed(framed(OTHER + bytes(300_000)) * 3)
    for count in (1, 2, 3):
        assert len(served) == count
        await let_loop_poll()
        wire.read()


@pytest.mark.parametrize("is_cut", [False, True])
async def test_kept_request_stays_intact_and_counts_as_request_memory(is_cut):
    kept = []

    def serve(exchange, frame):
        kept.append((frame, exchange.connection.keep_request()))

    server = Server(NetworkLimits(), serve)
    for letter in (b"a", b"b"):
        wire = Wire(server)
        wire.feed(framed(OTHER + letter * 300_000))
        assert wire.paused
        if is_cut:
            wire.cut()
    assert [bytes(frame[-1:]) for frame, _ in kept] == [b"a", b"b"]
    assert server.memory.held_bytes >= 600_000
    for _, release in kept:
        release()
    assert server.memory.held_bytes == 0
    assert wire.paused == is_cut

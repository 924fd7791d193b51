"""Tests that large requests are processed completely and in order, however reads split them."""

from random import Random

import pytest
from unit.network.rig import OTHER, PRODUCE, framed
from unit.network.wire import Wire

from minikafka.runtime.tasks import yield_to_loop
from minikafka.server.network.limits import NetworkLimits
from minikafka.server.network.server import Server

LARGE = 300_000


@pytest.mark.parametrize("seed", range(10))
async def test_large_and_small_requests_in_any_order(seed):
    draw, served, waiting = Random(seed), [], []

    def serve(exchange, frame):
        assert not waiting, "it has passed a request that waits"
        served.append(bytes(frame))
        if draw.random() < 0.2:
            waiting.append(exchange)
        else:
            exchange.answer((served[-1][-8:],))

    wire = Wire(Server(NetworkLimits(), serve))
    sizes = draw.choices([LARGE, LARGE - 104, 100], [6, 1, 1], k=60)
    bodies = [draw.choice([PRODUCE, OTHER]) + draw.randbytes(size - 2) for size in sizes]
    for body in bodies:
        wire.feed(framed(body))
        if waiting and draw.random() < 0.5:
            waiting.pop().answer((served[-1][-8:],))
            await yield_to_loop()
    for _ in range(2 * len(bodies)):
        if waiting:
            waiting.pop().answer((served[-1][-8:],))
        await yield_to_loop()
        wire.read()
    assert served == bodies
    assert wire.outbox == b"".join(framed(body[-8:]) for body in bodies)
    wire.cut()


async def test_request_longer_than_the_previous_one_is_received_completely():
    served = []

    def serve(exchange, frame):
        served.append(len(frame))
        exchange.no_answer()

    wire = Wire(Server(NetworkLimits(), serve))
    for _ in range(3):
        wire.feed(framed(bytes(LARGE)))
    longer = framed(bytes(LARGE + 100))
    wire.feed(longer[: 4 + LARGE])
    wire.feed(longer[4 + LARGE :])
    assert served == [LARGE] * 3 + [LARGE + 100]
    wire.cut()

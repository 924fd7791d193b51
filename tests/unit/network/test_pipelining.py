"""A connection's pipelined requests do not keep the event loop to themselves."""

from unit.network.rig import OTHER, framed
from unit.network.wire import Wire

from minikafka.runtime.clock import WALL_TIME_NS
from minikafka.runtime.tasks import yield_to_loop
from minikafka.server.network.limits import NetworkLimits
from minikafka.server.network.server import Server


async def test_pipelined_requests_are_served_in_order_over_several_iterations():
    served = []

    def serve(exchange, frame):
        served.append(frame[-1])
        exchange.answer((b"done",))

    WALL_TIME_NS.set(lambda: len(served) * 1_000_000)  # Each request takes a millisecond.
    wire = Wire(Server(NetworkLimits(), serve))
    wire.feed(b"".join(framed(OTHER + bytes([number])) for number in range(50)))
    assert 0 < len(served) < 10
    for _ in range(50):
        await yield_to_loop()
    assert served == list(range(50))

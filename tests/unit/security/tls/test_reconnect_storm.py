"""Handshakes go to the clients that are still waiting for them."""

import asyncio
import gc
import socket
import weakref

import pytest
from harness.security.certificates import client_context
from harness.waiting import eventually
from unit.network import rig
from unit.network.rig import PRODUCE, framed, on_both_loops, run
from unit.security.tls.listeners import BROKER, ROOT, TlsClient, listening

from minikafka.server.network.handshakes import BEGUN_MAX, Handshakes


@pytest.mark.parametrize(
    ("departures", "order"),
    [(0, [*range(30)]), (1, [*range(29, 21, -1), *range(1, 22)]), (9, [*range(29, 8, -1)])],
)
async def test_newest_clients_go_first_only_while_others_give_up(departures, order):
    handshakes, served = Handshakes(asyncio.get_running_loop(), 1), []

    class Client(int):
        give_up = pytest.fail

        def step(self):
            served.append(self)
            handshakes.remove(self)

    async def burst(leaving):
        served.clear()
        for client in map(Client, range(30)):
            handshakes.add(client)
            handshakes.wait_for_turn(client)
        for client in range(leaving):
            handshakes.remove(client)
        await eventually(lambda: len(served) == 30 - leaving)
        return served

    assert await burst(departures) == order
    assert await burst(0) == [*range(30)]


class Peer:
    """A client whose handshake takes `step_count` steps. It leaves a trace in `events`."""

    def __init__(self, handshakes, listener, events, step_count=1):
        self.handshakes, self.listener, self.events = handshakes, listener, events
        self.step_count = step_count
        handshakes.add(self, listener)
        handshakes.wait_for_turn(self)

    def step(self):
        self.events.append(self.listener)
        self.step_count -= 1
        if not self.step_count:
            self.handshakes.remove(self)

    def give_up(self, reason):
        self.events.append(f"{self.listener} aborted")


async def test_listeners_take_turns():
    handshakes, events = Handshakes(asyncio.get_running_loop(), 1), []
    storm = [Peer(handshakes, "CLIENT", events) for _ in range(500)]
    for listener in ["BROKER"] * 100 + ["OTHER"]:
        Peer(handshakes, listener, events)
    for peer in storm[:50]:
        handshakes.remove(peer)
    await eventually(lambda: len(events) == 551)
    assert events[:201] == ["CLIENT", "BROKER", "OTHER", *["CLIENT", "BROKER"] * 99]


async def test_storm_aborts_only_the_handshakes_of_its_own_listener():
    handshakes, events = Handshakes(asyncio.get_running_loop(), 10 / BEGUN_MAX), []
    for listener in ["BROKER"] * 2 + ["CLIENT"] * 50:
        Peer(handshakes, listener, events, step_count=2)
    await eventually(lambda: events.count("CLIENT") == 50)
    assert (events.count("BROKER aborted"), events.count("CLIENT aborted")) == (0, 42)


@on_both_loops
def test_client_that_has_left_gets_no_handshake(loop_name):
    async def main():
        async with listening(BROKER.inline()) as listener, rig.client(listener.port) as raw:
            raw.sock.send(TlsClient(raw, client_context(ROOT)).hello())
            raw.sock.shutdown(socket.SHUT_WR)
            assert await raw.read_to_the_end() == b""

    run(loop_name, main())


@on_both_loops
def test_request_right_before_the_close_is_served_and_its_connection_freed(loop_name):
    transports = []

    def serve(exchange, frame):
        transports.append(weakref.ref(exchange.connection.transport))
        exchange.no_answer()

    async def main():
        async with listening(BROKER.inline(), serve) as listener, listener.client() as client:
            client.sock.send(client.encrypt(framed(PRODUCE)))
            client.sock.shutdown(socket.SHUT_WR)
            await eventually(lambda: transports and transports[0]() is None)

    gc.disable()
    try:
        run(loop_name, main())
    finally:
        gc.enable()

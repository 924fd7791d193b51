"""Requests that arrive together are served together, and answered whole and in order."""

import asyncio
import select
import socket
from contextlib import ExitStack, asynccontextmanager
from functools import partial
from itertools import takewhile
from random import Random

import pytest
from unit.network.rig import OTHER, PRODUCE, client, framed, on_both_loops, run, serving, until

from minikafka.network.request_channel import PROBE_INTERVAL


class Echo:
    """Takes produces in bursts; those that end in "wait" are answered by `release`."""

    def __init__(self):
        self.bursts, self.served, self.waiting = [], [], []

    def serve(self, exchange, frame):
        self.served.append(bytes(frame))
        exchange.answer((bytes(frame),))

    def serve_burst(self, frames):
        bodies = list(takewhile(lambda body: body.startswith(PRODUCE), map(bytes, frames)))
        if PRODUCE + b"bug" in bodies:
            raise RuntimeError("planted")
        self.bursts.append(len(bodies))
        self.served += bodies
        return [self.wait if body.endswith(b"wait") else framed(body) for body in bodies]

    def wait(self, exchange):
        self.waiting.append(exchange)
        exchange.let_produce_pass()

    def release(self):
        while self.waiting:
            self.waiting.pop().answer((PRODUCE + b"wait",))


def readable(peers, timeout_ms=0):
    poll = select.poll()
    for peer in peers:
        poll.register(peer, select.POLLIN)
    return len(poll.poll(timeout_ms))


async def ask_all(peers, bodies, *, half_close=False):
    for peer, body in zip(peers, bodies, strict=True):
        peer.sendall(framed(body))
        if half_close:
            peer.shutdown(socket.SHUT_WR)
    await until(lambda: readable(peers) == len(peers))
    return [peer.recv(100)[4:] for peer in peers]


@asynccontextmanager
async def busy_server(echo):
    """A server that queues the requests of its sixteen connections."""
    async with serving(echo.serve) as (server, port):
        server.serve_burst = echo.serve_burst
        with ExitStack() as stack:
            address = "127.0.0.1", port
            peers = [stack.enter_context(socket.create_connection(address)) for _ in range(16)]
            await until(lambda: len(server.connections) == len(peers))
            for _ in range(PROBE_INTERVAL // 8):
                await ask_all(peers, [PRODUCE] * len(peers))
            yield server, peers


@on_both_loops
def test_each_of_many_connections_gets_its_own_answer_even_if_it_closes(loop_name):
    async def main():
        async with busy_server(echo := Echo()) as (_, peers):
            assert max(echo.bursts) > 1
            bodies = [(PRODUCE if n % 5 else OTHER) + b"%d" % n for n in range(len(peers))]
            assert await ask_all(peers, bodies) == bodies
            assert await ask_all(peers, bodies, half_close=True) == bodies

    run(loop_name, main())


@on_both_loops
@pytest.mark.parametrize("event", ["read", "drain", "eof_received"])
def test_a_queued_request_is_served_before_the_next_event_of_its_connection(loop_name, event):
    def read(connection, body):
        connection.get_buffer(-1)[: 4 + len(body)] = framed(body)
        connection.buffer_updated(4 + len(body))

    async def main():
        async with busy_server(echo := Echo()) as (server, peers):
            (connection,) = (c for c in server.connections if c.peer == peers[0].getsockname())
            read(connection, first := PRODUCE + b"first")
            assert first not in echo.served
            if event == "read":
                read(connection, OTHER)
            else:
                getattr(connection, event)()
            assert echo.served[-1] == first
            await until(lambda: readable(peers))
            assert peers[0].recv(100).startswith(framed(first))

    run(loop_name, main())


@on_both_loops
def test_pipelined_produces_pass_one_that_waits_up_to_the_limit(loop_name):
    bodies = [PRODUCE + end for end in (b"0", b"wait", b"2", b"3", b"4", b"5")] + [OTHER, PRODUCE]

    async def main():
        echo = Echo()
        async with (
            serving(echo.serve, produces_in_flight_max=4) as (server, port),
            client(port) as peer,
        ):
            server.serve_burst = echo.serve_burst
            await peer.send(b"".join(map(framed, bodies)))
            assert await peer.answer() == bodies[0]
            assert await peer.is_silent()
            assert (echo.bursts, echo.served) == ([4, 1], bodies[:5])
            echo.release()
            assert [await peer.answer() for _ in bodies[1:]] == bodies[1:]

    run(loop_name, main())


@on_both_loops
def test_a_burst_that_fails_closes_its_connections_and_no_other(loop_name, caplog):
    async def main():
        async with busy_server(Echo()) as (_, peers):
            assert await ask_all(peers[:1], [PRODUCE + b"bug"]) == [b""]
            peers[1].sendall(framed(PRODUCE + b"bug") * 2)
            await until(lambda: readable(peers[1:2]))
            assert peers[1].recv(1) == b""
            assert await ask_all(peers[2:], [PRODUCE] * 14) == [PRODUCE] * 14

    run(loop_name, main())
    assert caplog.text.count("RuntimeError: planted") == 2


@on_both_loops
@pytest.mark.parametrize(
    ("rest", "bursts"),
    [
        ("before", [4]),
        ("during", [2, 2]),
        ("after", [2]),
        ("end", [2]),
        ("reset", [2]),
        ("no memory", [2]),
    ],
)
def test_a_request_that_a_read_cuts_joins_its_burst_but_is_not_waited_for(loop_name, rest, bursts):
    bodies = [PRODUCE + b"request %d" % n for n in range(4)]
    stream = b"".join(map(framed, bodies))
    cut = len(stream) // 2 + 7

    async def main():
        echo = Echo()
        async with serving(echo.serve) as (server, port), client(port) as peer:
            await until(lambda: server.connections)
            (connection,) = server.connections

            def arrive(*moments):
                if rest in moments:
                    send = partial(peer.sock.sendall, stream[cut:])
                    {"end": peer.sock.close, "reset": peer.reset}.get(rest, send)()
                    ours = connection.mute_state.transport.get_extra_info("socket")
                    assert readable([ours], timeout_ms=60_000)

            def serve_burst(frames):
                if not echo.bursts:
                    arrive("during")
                return echo.serve_burst(frames)

            server.serve_burst = serve_burst
            arrive("before", "end", "reset", "no memory")
            server.memory.charge(held := server.memory.capacity if rest == "no memory" else 0)
            connection.get_buffer(-1)[:cut] = stream[:cut]
            connection.buffer_updated(cut)
            assert echo.bursts == bursts
            server.memory.release(held)
            arrive("after")
            if rest in ("end", "reset"):
                await until(lambda: not server.connections)
            else:
                assert [await peer.answer() for _ in bodies] == bodies

    run(loop_name, main())


@on_both_loops
def test_produces_beyond_one_read_keep_their_order_behind_others_that_wait(loop_name):
    draw = Random(loop_name)
    bodies = [
        draw.choice([PRODUCE] * 9 + [OTHER]) + draw.randbytes(draw.randrange(40_000))
        if number % 7
        else PRODUCE + b"wait"
        for number in range(300)
    ]

    async def main():
        echo = Echo()
        async with serving(echo.serve) as (server, port), client(port) as peer:

            def serve_burst(frames):
                server.loop.call_later(0.001, echo.release)
                return echo.serve_burst(frames)

            server.serve_burst = serve_burst
            stream = b"".join(map(framed, bodies))
            _, answers = await asyncio.gather(peer.send(stream), peer.receive(len(stream)))
            assert answers == stream

    run(loop_name, main())

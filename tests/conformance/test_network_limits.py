"""Tests the server's limits on request sizes, connections and idle time, on every event loop."""

import asyncio
import gc
import socket
import struct
from contextlib import AsyncExitStack

import pytest
from harness.waiting import eventually
from unit.network.rig import (
    Client,
    client,
    descriptors,
    framed,
    needs_proc,
    on_both_loops,
    rss_bytes,
    run,
    serving,
    turns,
)

from minikafka.server.network.exchange import Exchange, is_produce
from minikafka.server.network.limits import NetworkLimits
from minikafka.server.network.memory_pool import SCRATCH_BYTES
from minikafka.server.network.request_receiver import RequestReceiver
from minikafka.server.network.server import Server

MIB = 1 << 20


def echo(exchange: Exchange, frame: memoryview) -> None:
    exchange.answer((bytes(frame),))


def count_bytes(exchange: Exchange, frame: memoryview) -> None:
    exchange.answer((b"%d" % len(frame), b" ", bytes(frame[:4]), bytes(frame[-4:])))


@on_both_loops
@pytest.mark.parametrize("size", [0, -1, -(2**31), 10_001, 2**31 - 1])
@pytest.mark.parametrize("split", [False, True])
def test_invalid_frame_size_closes_the_connection_immediately(
    loop_name: str, size: int, split: bool
) -> None:
    async def main() -> None:
        async with serving(echo, request_max_bytes=10_000) as (server, port):
            async with client(port) as peer:
                assert len(await peer.ask(bytes(10_000))) == 10_000
                prefix = struct.pack(">i", size)
                if split:
                    await peer.send(prefix[:3])
                    await turns()
                    await peer.send(prefix[3:])
                else:
                    await peer.send(prefix + b"\0" * 20)
                assert await peer.read_to_the_end() == b""
            await eventually(lambda: not server.connections)

    run(loop_name, main())


@on_both_loops
@pytest.mark.parametrize("size", [1, 2, 4_000, 70_000, 262_140, 262_144, 1_000_100, 9 * MIB])
def test_frames_of_every_size_arrive(loop_name: str, size: int) -> None:
    async def main() -> None:
        body = bytes(range(1, 251)) * (size // 250) + b"x" * (size % 250)
        expected = b"%d " % size + body[:4] + body[-4:]
        async with serving(count_bytes) as (_, port), client(port) as peer:
            for _ in range(3):
                assert await peer.ask(body) == expected
            await peer.send((framed(body) + framed(b"small")) * 4)
            for _ in range(4):
                assert await peer.answer() == expected
                assert await peer.answer() == b"5 smalmall"

    run(loop_name, main())


@on_both_loops
def test_a_frame_byte_by_byte(loop_name: str) -> None:
    async def main() -> None:
        async with serving(echo) as (_, port), client(port) as peer:
            for byte in framed(b"slow but whole"):
                await peer.send(bytes([byte]))
                await asyncio.sleep(0)
            assert await peer.answer() == b"slow but whole"

    run(loop_name, main())


@on_both_loops
def test_the_frame_is_writable(loop_name: str) -> None:
    """The broker patches batches in place, whichever buffer holds them."""

    async def main() -> None:
        def serve(exchange: Exchange, frame: memoryview) -> None:
            frame[:4] = b"done"
            exchange.answer((bytes(frame[:8]),))

        parked: list[Exchange] = []

        def park_first(exchange: Exchange, frame: memoryview) -> None:
            if parked:
                serve(exchange, frame)
            else:
                parked.append(exchange)

        async with serving(park_first) as (_, port), client(port) as peer:
            await peer.send(framed(b"park") + framed(b"from the backlog"))
            await eventually(lambda: bool(parked))
            parked[0].answer((b"go",))
            assert await peer.answer() == b"go"
            assert await peer.answer() == b"done the"
            for size in (100, 20_000, 500_000):
                assert await peer.ask(bytes(size)) == b"done" + bytes(4)

    run(loop_name, main())


@needs_proc
@on_both_loops
def test_announced_100_mib_frame_allocates_only_what_arrives(loop_name: str) -> None:
    async def main() -> None:
        async with serving(count_bytes) as (server, port):
            peers = [_connect(port) for _ in range(20)]
            before = rss_bytes()
            for peer in peers:
                await peer.send(struct.pack(">i", 100 * MIB) + b"\0\0\0\x0d\0\0\0\1")
            await eventually(
                lambda: sum(bool(c.receiver.buffer_bytes) for c in server.connections) == 20
            )
            assert rss_bytes() - before < 4 * MIB
            assert server.memory.held_bytes <= 20 * (64 << 10)
            # One client sends the whole request, which the server receives without copying.
            await peers[0].send(bytes(100 * MIB - 8))
            assert await peers[0].answer() == b"104857600 " + b"\0\0\0\x0d" + bytes(4)
            assert rss_bytes() - before < 16 * MIB
            for peer in peers:
                peer.sock.close()
            await eventually(lambda: not server.connections)

    run(loop_name, main())


def _connect(port: int) -> Client:
    sock = socket.create_connection(("127.0.0.1", port))
    sock.setblocking(False)
    return Client(sock)


@on_both_loops
def test_requests_that_exhaust_the_budget_all_complete(loop_name: str) -> None:
    """Sixteen concurrent 4 MiB requests complete within a 6 MiB budget, without deadlock."""

    async def main() -> None:
        highest = 0

        def serve(exchange: Exchange, frame: memoryview) -> None:
            nonlocal highest
            highest = max(highest, server.memory.held_bytes)
            exchange.answer((b"%d" % len(frame),))

        async with serving(serve, request_max_bytes=4 * MIB, queued_max_bytes=6 * MIB) as (
            server,
            port,
        ):

            async def one(number: int) -> None:
                async with client(port) as peer:
                    for turn in range(3):
                        size = 4 * MIB - number - turn
                        body = framed(bytes(size))
                        for start in range(0, len(body), 100_000):
                            await peer.send(body[start : start + 100_000])
                        assert await peer.answer() == b"%d" % size

            async with asyncio.TaskGroup() as group:
                for number in range(16):
                    group.create_task(one(number))
            # Before it notices the shortage, the server may read one whole scratch buffer and the
            # first 4 KiB of each other request.
            read_already = SCRATCH_BYTES + 15 * (4 << 10)
            assert 4 * MIB <= highest <= 6 * MIB + read_already
            assert not server.memory.is_short

    run(loop_name, main())


@on_both_loops
def test_small_requests_pass_while_memory_is_short(loop_name: str) -> None:
    async def main() -> None:
        limits = {"request_max_bytes": MIB, "queued_max_bytes": MIB}
        async with serving(echo, **limits) as (server, port):
            first, second, small = _connect(port), _connect(port), _connect(port)
            with first.sock, second.sock, small.sock:
                half = struct.pack(">i", MIB) + bytes(MIB // 2)
                await first.send(half)
                await second.send(half[: 300 << 10])
                await eventually(lambda: server.memory.is_short)
                for number in range(50):
                    assert await small.ask(b"%d" % number) == b"%d" % number
                assert server.memory.is_short
                await first.send(bytes(MIB // 2))
                assert len(await first.answer()) == MIB
                await second.send(bytes(MIB + 4 - (300 << 10)))
                assert len(await second.answer()) == MIB

    run(loop_name, main())


@on_both_loops
def test_a_small_request_in_several_reads_passes_slow_uploaders(loop_name: str) -> None:
    async def main() -> None:
        async with (
            serving(echo, request_max_bytes=MIB, queued_max_bytes=MIB) as (server, port),
            client(port) as uploading,
            client(port) as queued,
            client(port) as small,
        ):
            for slow in (uploading, queued):
                await slow.send(struct.pack(">i", MIB) + bytes(1000))
            await eventually(lambda: server.memory.is_short)
            assert len(server.memory.scratch) < 5000
            assert await small.ask(bytes(5000)) == bytes(5000)
            assert server.memory.is_short
            assert len(server.connections) == 3

    run(loop_name, main())


async def replicate_behind_pipelines(first: bytes, second: bytes, fetch_bytes: int) -> None:
    """Let producers send `second` behind a request `first`, which only a fetch can complete."""
    unreplicated: list[Exchange] = []

    def serve(exchange: Exchange, frame: memoryview) -> None:
        if frame == first:
            unreplicated.append(exchange)
            if is_produce(frame):
                exchange.let_produce_pass()
            return
        while unreplicated:
            unreplicated.pop().answer((b"replicated",))
        exchange.answer((b"%d" % len(frame),))

    limits = {"request_max_bytes": MIB, "queued_max_bytes": MIB, "produces_in_flight_max": 1}
    async with serving(serve, **limits) as (server, port), AsyncExitStack() as stack:
        follower, *producers = [await stack.enter_async_context(client(port)) for _ in range(41)]
        sent = framed(first) + framed(second)
        sending = asyncio.gather(*(each.send(sent) for each in producers))
        stack.callback(sending.cancel)
        await eventually(lambda: len(unreplicated) == len(producers))
        await turns()
        assert not server.memory.is_short, "a request that must wait has queued for memory"
        assert server.memory.overdraft_owner is None
        assert await follower.ask(b"\0\1" + bytes(fetch_bytes - 2)) == b"%d" % fetch_bytes
        for producer in producers:
            assert await producer.answer() == b"replicated"
            assert await producer.answer() == b"%d" % len(second)
        await sending
        assert server.memory.held_bytes == 0


@on_both_loops
@pytest.mark.parametrize("fetch_bytes", [20_000, MIB])
@pytest.mark.parametrize(
    ("first", "second"),
    [(b"\0\0acks=all", bytes(500_000)), (b"\0\0acks=all", bytes(30_000)), (b"end", b"x" * 500_000)],
    ids=["large", "small", "other APIs"],
)
def test_requests_that_wait_for_a_follower_leave_memory_for_its_fetch(
    loop_name: str, first: bytes, second: bytes, fetch_bytes: int
) -> None:
    run(loop_name, replicate_behind_pipelines(first, second, fetch_bytes))


def test_a_planted_buffer_for_a_waiting_request_is_caught(monkeypatch: pytest.MonkeyPatch) -> None:
    def only_if_complete(_: RequestReceiver, rest: memoryview) -> bool:
        return len(rest) >= 4 and struct.unpack_from(">i", rest)[0] <= len(rest) - 4

    monkeypatch.setattr(RequestReceiver, "_must_wait", only_if_complete)
    with pytest.raises(AssertionError, match="has queued for memory"):
        run("asyncio", replicate_behind_pipelines(b"\0\0acks=all", bytes(500_000), MIB))


@on_both_loops
@pytest.mark.parametrize("cut", range(1, 8))
def test_a_produce_request_passes_wherever_its_head_is_split(loop_name: str, cut: int) -> None:
    async def main() -> None:
        served: list[Exchange] = []

        def serve(exchange: Exchange, frame: memoryview) -> None:
            served.append(exchange)
            exchange.let_produce_pass()

        async with serving(serve) as (_, port), client(port) as producer:
            request = framed(bytes(100))
            await producer.send(request + request[:cut])
            await eventually(lambda: len(served) == 1)
            await producer.send(request[cut:])
            await eventually(lambda: len(served) == 2)

    run(loop_name, main())


@on_both_loops
def test_idle_partial_frame_is_dropped_and_its_memory_is_reused(loop_name: str) -> None:
    async def main() -> None:
        limits = {"request_max_bytes": MIB, "queued_max_bytes": MIB}
        async with (
            serving(echo, idle_ms=20_000, **limits) as (server, port),
            client(port) as hog,
            client(port) as waiting,
        ):
            await hog.send(struct.pack(">i", MIB) + bytes(MIB // 2))
            await eventually(lambda: server.memory.overdraft_owner is not None)
            sending = asyncio.ensure_future(waiting.send(framed(bytes(MIB))))
            await eventually(lambda: server.memory.is_short)
            # With this timeout from the start, a busy machine could close `hog` too early.
            server.reconfigure(NetworkLimits(idle_ms=300, **limits))
            assert len(await waiting.answer()) == MIB
            await sending
            assert await hog.read_to_the_end() == b""
            assert server.idle_closed_count >= 1

    run(loop_name, main())


@on_both_loops
def test_idle_connections_are_closed_and_parked_requests_are_not_idle(loop_name: str) -> None:
    async def main() -> None:
        parked: list[Exchange] = []

        def serve(exchange: Exchange, frame: memoryview) -> None:
            if frame == b"park":
                parked.append(exchange)
            else:
                exchange.no_answer()

        async def send_in_every_iteration(peer: Client) -> None:
            """However long the loop stalls, each idle check finds this connection active."""
            while True:
                await peer.send(framed(b"ping"))
                await asyncio.sleep(0)

        async with serving(serve, idle_ms=200) as (server, port):
            start = server.loop.time()
            # Everything is sent before the server runs, so no stall can come in between.
            silent, half, waiting, lively = (_connect(port) for _ in range(4))
            lively.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            half.sock.send(struct.pack(">i", 10) + b"half")
            waiting.sock.send(framed(b"park"))
            sending = asyncio.ensure_future(send_in_every_iteration(lively))
            with silent.sock, half.sock, waiting.sock, lively.sock:
                assert await silent.read_to_the_end() == await half.read_to_the_end() == b""
                assert server.loop.time() - start >= 0.19
                await asyncio.sleep(0.3)  # This is longer than the idle timeout.
                assert (server.idle_closed_count, len(server.connections)) == (2, 2)

                parked[0].answer((b"at last",))
                assert await waiting.answer() == b"at last"
                assert await waiting.read_to_the_end() == b"", "it is idle after the response"
                assert sending.cancel(), "the active connection has failed"
                await asyncio.wait([sending])

    run(loop_name, main())


@on_both_loops
def test_client_that_reads_nothing_counts_as_idle(loop_name: str) -> None:
    async def main() -> None:
        def serve(exchange: Exchange, frame: memoryview) -> None:
            exchange.answer((bytes(32 * MIB),))

        async with serving(serve, idle_ms=200) as (server, port), client(port) as peer:
            await peer.send(framed(b"much"))
            await eventually(lambda: server.idle_closed_count == 1)
            assert len(await peer.read_to_the_end()) < 32 * MIB

    run(loop_name, main())


@on_both_loops
def test_the_number_of_connections_is_limited(loop_name: str) -> None:
    async def main() -> None:
        async with serving(echo, max_connections=2) as (server, port), client(port) as first:
            assert await first.ask(b"1") == b"1"
            async with client(port) as second:
                assert await second.ask(b"2") == b"2"
                async with client(port) as third:
                    await third.send(framed(b"3") + framed(b"again"))
                    assert await third.is_silent()
                    second.sock.close()
                    assert await third.answer() == b"3"
                    assert await third.answer() == b"again"
                    async with client(port) as waiting:
                        assert await waiting.is_silent()
                        await server.drain(0)
                        assert await waiting.read_to_the_end() == b""
                assert not server.refused_count

    run(loop_name, main())


@on_both_loops
def test_the_number_of_connections_of_one_address_is_limited(loop_name: str) -> None:
    async def main() -> None:
        limits = {
            "max_connections_per_ip": 1,
            "max_connections_per_ip_overrides": {"127.0.0.1": 2},
        }
        async with serving(echo, **limits) as (server, port):
            async with client(port) as first, client(port) as second, client(port) as third:
                assert await first.ask(b"1") == b"1"
                assert await second.ask(b"2") == b"2"
                assert await third.read_to_the_end() == b""
            await eventually(lambda: not server.connections)
            async with client(port) as again:
                assert await again.ask(b"5") == b"5"

    run(loop_name, main())


@on_both_loops
def test_drain_lets_requests_in_progress_answer(loop_name: str) -> None:
    async def main() -> None:
        parked: list[Exchange] = []

        def serve(exchange: Exchange, frame: memoryview) -> None:
            parked.append(exchange)

        async with serving(serve) as (server, port):
            async with client(port) as idle, client(port) as busy, client(port) as late:
                await busy.send(framed(b"in progress") + framed(b"not begun"))
                await eventually(lambda: len(parked) == 1)
                draining = asyncio.ensure_future(server.drain(30))
                assert await idle.read_to_the_end() == b""
                assert await late.read_to_the_end() == b""
                with pytest.raises(ConnectionError):
                    async with client(port):
                        pass
                assert not draining.done()
                parked[0].answer((b"the answer",))
                assert await busy.answer() == b"the answer"
                assert await busy.read_to_the_end() == b""
                await draining
            assert len(parked) == 1

    run(loop_name, main())


@on_both_loops
def test_drain_ends_in_time(loop_name: str) -> None:
    async def main() -> None:
        lost: list[bool] = []

        def serve(exchange: Exchange, frame: memoryview) -> None:
            exchange.when_closed(lambda: lost.append(True))

        async with serving(serve) as (server, port), client(port) as peer:
            await peer.send(framed(b"for ever"))
            await eventually(lambda: any(c.responses for c in server.connections))
            await server.drain(0.05)
            assert lost == [True]
            assert not server.connections
            assert await peer.read_to_the_end() == b""

    run(loop_name, main())


@on_both_loops
def test_every_interface_has_the_same_port(loop_name: str) -> None:
    async def main() -> None:
        server = Server(NetworkLimits(), echo)
        try:
            port = await server.listen("PLAINTEXT", "", 0)
            hosts = ["127.0.0.1", "::1"]
            for host in hosts:
                try:
                    async with client(port, host) as peer:
                        assert await peer.ask(b"here") == b"here"
                        (connection,) = server.connections
                        assert connection.listener == "PLAINTEXT"
                        assert connection.local == (host, port)
                        assert connection.peer == peer.sock.getsockname()[:2]
                except OSError:
                    if host == "127.0.0.1":
                        raise
                await eventually(lambda: not server.connections)
        finally:
            await server.drain(0)

    run(loop_name, main())


@on_both_loops
def test_socket_options(loop_name: str) -> None:
    async def main() -> None:
        wide = {"send_buffer_bytes": 0, "receive_buffer_bytes": -1}
        narrow = {"send_buffer_bytes": 20_000, "receive_buffer_bytes": 30_000}
        sizes = []
        for limits in (wide, narrow):
            async with serving(echo, **limits) as (server, port), client(port) as peer:
                assert await peer.ask(b"1") == b"1"
                (connection,) = server.connections
                inner = connection._transport.get_extra_info("socket")
                assert inner.getsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY) != 0
                sizes.append(
                    tuple(
                        inner.getsockopt(socket.SOL_SOCKET, option)
                        for option in (socket.SO_SNDBUF, socket.SO_RCVBUF)
                    )
                )
        assert sizes[1][0] in (20_000, 40_000)  # Linux doubles the value.
        assert sizes[1][1] in (30_000, 60_000)
        assert sizes[0][0] > sizes[1][0]

    run(loop_name, main())


@on_both_loops
def test_several_listeners(loop_name: str) -> None:
    async def main() -> None:
        seen: list[str] = []

        def serve(exchange: Exchange, frame: memoryview) -> None:
            seen.append(exchange.connection.listener)
            echo(exchange, frame)

        async with serving(serve) as (server, port):
            other = await server.listen("CONTROLLER", "localhost", 0)
            async with client(port) as first, client(other) as second:
                assert await first.ask(b"1") == b"1"
                assert await second.ask(b"2") == b"2"
            assert seen == ["PLAINTEXT", "CONTROLLER"]
            with pytest.raises(OSError, match="already in use"):
                await server.listen("AGAIN", "127.0.0.1", port)

    run(loop_name, main())


@on_both_loops
def test_closed_connections_leak_no_descriptors(loop_name: str) -> None:
    async def main() -> None:
        async with serving(echo) as (server, port):
            gc.collect()  # Otherwise garbage of earlier tests could close descriptors meanwhile.
            before = descriptors()
            for turn in range(100):
                async with client(port) as peer:
                    if turn % 4:
                        await peer.send(framed(b"x") + b"\0\0\0\5half"[: turn % 9])
                    if turn % 3 == 0:
                        peer.reset()
            await eventually(lambda: not server.connections)
            await eventually(lambda: descriptors() == before)

    run(loop_name, main())

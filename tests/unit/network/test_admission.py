"""Tests that connections over a count or rate limit wait and are then served."""

import asyncio

from harness.waiting import eventually
from unit.network.rig import client, framed, on_both_loops, run, serving

from minikafka.server.network.exchange import Exchange
from minikafka.server.network.limits import NetworkLimits


def echo(exchange: Exchange, frame: memoryview) -> None:
    exchange.answer((bytes(frame),))


@on_both_loops
def test_connection_rate_limit_delays_connections(loop_name: str) -> None:
    async def main() -> None:
        loop = asyncio.get_running_loop()
        limits = {
            "max_connection_creation_rate": 50,
            "quota_sample_ms": 40,
            "quota_sample_count": 2,
        }
        async with serving(echo, **limits) as (_, port):
            start = loop.time()
            for number in range(4):
                async with client(port) as peer:
                    await peer.send(framed(b"%d" % number))
                    assert await peer.answer() == b"%d" % number
            assert loop.time() - start >= 0.035, "two in 40 ms at once, two more in the next"

    run(loop_name, main())


@on_both_loops
def test_raising_max_connections_admits_waiting_connections(loop_name: str) -> None:
    async def main() -> None:
        async with serving(echo, max_connections=1) as (server, port), client(port) as first:
            assert await first.ask(b"1") == b"1"
            async with client(port) as second, client(port) as gone, client(port) as third:
                await second.send(framed(b"2"))
                await third.send(framed(b"3"))
                assert await second.is_silent()
                gone.sock.close()
                server.reconfigure(NetworkLimits(max_connections=3))
                assert await second.answer() == b"2"
                assert await third.answer() == b"3"

    run(loop_name, main())


@on_both_loops
def test_inter_broker_connection_evicts_the_longest_idle_client(loop_name: str) -> None:
    async def main() -> None:
        limits = {"max_connections": 2, "inter_broker_listener": "BROKERS"}
        async with serving(echo, **limits) as (server, port):
            brokers = await server.listen("BROKERS", "127.0.0.1", 0)
            async with client(port) as idle, client(port) as lively:
                assert await idle.ask(b"1") == b"1"
                assert await lively.ask(b"2") == b"2"
                for connection in server.connections:
                    assert connection.was_active()
                assert await lively.ask(b"3") == b"3"
                async with client(brokers) as broker:
                    assert await broker.ask(b"4") == b"4"
                    assert await idle.read_to_the_end() == b""
                    assert await lively.ask(b"5") == b"5"
                    await eventually(lambda: len(server.connections) == 2)

    run(loop_name, main())


@on_both_loops
def test_connection_over_the_ip_rate_is_closed_after_a_delay(loop_name: str) -> None:
    async def main() -> None:
        loop = asyncio.get_running_loop()
        limits = {"quota_sample_ms": 50, "quota_sample_count": 2}
        async with serving(echo, **limits) as (server, port):
            server.quotas.default_ip_rate = 20
            async with client(port) as first, client(port) as second:
                start = loop.time()
                assert await first.ask(b"1") == b"1"
                assert await second.read_to_the_end() == b""
                assert loop.time() - start >= 0.02

    run(loop_name, main())

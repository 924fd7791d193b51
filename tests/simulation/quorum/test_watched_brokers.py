"""The timing and frequency of the controller's liveness probes of brokers."""

import asyncio

from harness.quorum.watched import Watched

from minikafka.runtime.tasks import Scope
from minikafka.sim.loop import simulation


async def _serve() -> None:
    server = await asyncio.get_running_loop().create_server(asyncio.Protocol, None, 9092)
    await server.serve_forever()


def test_restarted_broker_is_no_longer_considered_dead() -> None:
    """Otherwise the next controller would fence the broker again and never probe it again."""

    async def watch() -> None:
        scope = Scope("watching", lambda _, error: None)
        watched = Watched(scope, "broker")
        watched.register(7, 9092)
        for _ in range(3):
            machine.start(_serve)
            await asyncio.sleep(2)
            assert watched.liveness.unreachable.dead == {}
            machine.crash(power=False)
            async with asyncio.timeout(0.2):
                assert await watched.news.get() == (1, 7)
            assert watched.liveness.unreachable.dead == {1: 7}
            await asyncio.sleep(100)
            watched.publish()  # The broker has sent a heartbeat and is unfenced.
        assert watched.news.empty()
        await scope.close()

    with simulation(1) as loop:
        machine = loop.machine("broker")
        loop.run_until_complete(loop.machine("controller").start(watch))


def test_broker_killed_right_after_unfencing_is_detected() -> None:
    """The broker registers, is unfenced after a varying delay, and is killed 40 ms later."""

    async def watch() -> None:
        scope = Scope("watching", lambda _, error: None)
        watched = Watched(scope, "broker")
        for seconds in range(20):
            epoch = seconds + 7
            watched.register(epoch, 9092)
            await asyncio.sleep(seconds / 8)
            watched.publish()
            await asyncio.sleep(0.01)
            machine.start(_serve)
            await asyncio.sleep(0.03)
            machine.crash(power=False)
            async with asyncio.timeout(0.2):
                assert await watched.news.get() == (1, epoch)
        await scope.close()

    with simulation(1) as loop:
        machine = loop.machine("broker")
        loop.run_until_complete(loop.machine("controller").start(watch))


def test_broker_that_closes_every_connection_is_probed_at_a_limited_rate() -> None:
    contacts = 0

    def close(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        nonlocal contacts
        contacts += 1
        writer.close()

    async def serve() -> None:
        server = await asyncio.start_server(close, None, 9092)
        await server.serve_forever()

    async def watch() -> None:
        scope = Scope("watching", lambda _, error: None)
        watched = Watched(scope, "broker")
        watched.register(7, 9092)
        await asyncio.sleep(60)
        assert 60 <= contacts < 80
        assert watched.news.empty()
        await scope.close()

    with simulation(1) as loop:
        loop.machine("broker").start(serve)
        loop.run_until_complete(loop.machine("controller").start(watch))


def test_broker_is_absent_from_its_close_until_it_is_reached_again() -> None:
    async def watch() -> None:
        scope = Scope("watching", lambda _, error: None)
        watched = Watched(scope, "broker")
        watched.register(7, 9092)
        await asyncio.sleep(2)
        machine.crash(power=False)
        machine.vanish()
        await asyncio.sleep(3)
        assert watched.liveness.unreachable.absences == {1: (7, 2000, 0)}
        assert watched.news.empty()
        machine.start(_serve)
        await asyncio.sleep(4)
        assert watched.liveness.unreachable.absences == {}
        await scope.close()

    with simulation(1) as loop:
        machine = loop.machine("broker")
        machine.start(_serve)
        loop.run_until_complete(loop.machine("controller").start(watch))

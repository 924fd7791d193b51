"""`Service.health` reports the reason why a partition is stuck, until the partition recovers."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

from harness.sdk.consumer_scenario import World, scenario
from harness.waiting import eventually

from minikafka_client import NewTopic, NotConnected, Producer, Retry, Service


@asynccontextmanager
async def serving(world: World, handler: Any = id, **options: Any) -> AsyncIterator[Service]:
    options = {"group": world.name, "stop_signals": (), "stuck_after_ms": 5000, **options}
    service = Service(handler, world.bootstrap, world.name, **options)
    running = asyncio.create_task(service.run())
    try:
        yield service
    finally:
        service.stop()
        await running


async def until_health_reports(service: Service, text: str) -> None:
    await eventually(lambda: text in (service.health().problem or ""))
    assert not service.health().healthy


@scenario(simulated="1")
async def test_an_idle_or_busy_service_is_healthy(world: World) -> None:
    await world.create(partitions=2)
    await world.write(*range(100))
    async with serving(
        world, lambda _: asyncio.sleep(0.2), concurrency=1, max_pending=9
    ) as service:
        await eventually(lambda: service.health().healthy)
        for _ in range(300):
            await asyncio.sleep(0.1)
            assert service.health().problem is None
        assert service.health().lag == 0


@scenario(simulated="1+3")
async def test_health_reports_an_unreachable_leader(world: World) -> None:
    await world.create(partitions=3, records=1)
    async with serving(world, stuck_after_ms=300_000) as service:
        await eventually(lambda: len(service.lag()) == 3 and service.health().lag == 0)
        offsets = await world.admin.describe_topic("__consumer_offsets")
        coordinator = offsets.partitions[0].leader
        other = next(
            node for node in world.nodes if not node.machine.name.endswith(str(coordinator))
        )
        other.loop.network.cut("client", other.machine.name)
        await until_health_reports(service, "cannot be fetched")
        other.loop.network.heal("client", other.machine.name)
        await eventually(lambda: service.health().healthy)


@scenario(simulated="1")
async def test_health_reports_an_open_transaction(world: World) -> None:
    await world.create()
    async with (
        serving(world, isolation_level="read_committed") as service,
        Producer(world.bootstrap, transactional_id=world.name) as producer,
    ):
        async with producer.transaction():
            await producer.send(world.name, b"")
            await until_health_reports(service, "a transaction is open")
        await eventually(lambda: service.health().healthy)


@scenario(simulated="1")
async def test_health_reports_offsets_pending_in_a_transaction(world: World) -> None:
    await world.create(records=1)
    reader = await world.member(topics=[], auto_commit_ms=None)
    async with Producer(world.bootstrap, transactional_id=world.name) as producer:
        await producer.begin_transaction()
        await producer.send_offsets(reader, {world.first: 1})
        async with serving(world) as service:
            await until_health_reports(service, "cannot be looked up")
            await producer.commit_transaction()
            await eventually(lambda: service.health().healthy)


@scenario(simulated="1")
async def test_health_reports_a_failing_on_assigned(world: World) -> None:
    away = [True]

    def on_assigned(partitions: object) -> None:
        if away:
            raise NotConnected("the database is away")

    await world.create()
    async with serving(world, on_assigned=on_assigned) as service:
        await until_health_reports(service, "on_assigned")
        away.clear()
        await eventually(lambda: service.health().healthy)


@scenario(simulated="1", settings={"auto.create.topics.enable": "false"})
async def test_health_reports_a_missing_dead_letter_topic(world: World) -> None:
    await world.create(records=1)
    async with serving(world, int, retry=Retry(1), dead_letter_topic="dead") as service:
        await until_health_reports(service, "the dead-letter topic dead does not exist")
        await world.admin.create_topic(NewTopic("dead", 1))
        await eventually(lambda: service.health().healthy)

"""`Service` loses and skips no record when its handlers, its topics or its brokers fail."""

import asyncio
import logging
from collections.abc import Callable
from typing import Any

import pytest
from harness.sdk.consumer_scenario import PROTOCOLS, World, every_protocol, scenario
from harness.waiting import eventually

from minikafka_client import ConsumerRecord, NewTopic, Retry, Service
from minikafka_client.service.work import ThreadCall

NO_AUTO_CREATE = {"auto.create.topics.enable": "false"}


def service_of(world: World, handler: Any, *topics: str, **options: Any) -> Service[Any, Any]:
    options = {"group": world.name, "value_deserializer": int, **options}
    return Service(handler, world.bootstrap, world.name, *topics, **options)


async def within(seconds: float, condition: Callable[[], object]) -> None:
    """Wait for a condition, with a limit in the simulation's virtual time."""
    async with asyncio.timeout(seconds):
        await eventually(condition)


def dead_letter_count(service: Service[Any, Any]) -> float:
    return service.metrics()["dead-letter-total"]


@scenario(simulated="1")
async def test_a_short_outage_of_all_handlers_costs_no_records(world: World) -> None:
    await world.create(records=1000)
    await world.create(topic="dead")
    now, handled, ends = asyncio.get_running_loop().time, set(), []

    def handle(record: ConsumerRecord) -> None:
        ends.append(now() + 5)
        if now() < ends[0]:
            raise ConnectionRefusedError
        handled.add(record.value)

    async with service_of(world, handle, dead_letter_topic="dead") as service:
        await within(10, lambda: len(handled) + dead_letter_count(service) == 1000)
    assert dead_letter_count(service) == 0
    assert await world.committed() == {0: 1000}


@scenario(simulated="1")
async def test_records_that_always_fail_do_not_hold_up_the_others(world: World) -> None:
    await world.create(partitions=2, records=100)
    handled = set()

    def handle(record: ConsumerRecord) -> None:
        if record.partition == 0 and record.offset < 20:
            raise ValueError
        handled.add((record.partition, record.offset))

    async with service_of(world, handle, retry=Retry(attempts=None), concurrency=1):
        await within(2, lambda: len(handled) >= 100)
        await within(40, lambda: len(handled) == 180)
    assert await world.committed() == {0: 0, 1: 100}


@every_protocol
@scenario(simulated="1", settings=NO_AUTO_CREATE)
async def test_offsets_of_a_deleted_topic_are_not_committed_for_its_successor(
    world: World, protocol: str
) -> None:
    await world.create(records=10)
    old, started = asyncio.Event(), []

    async def handle(record: ConsumerRecord) -> None:
        started.append(record.value)
        await (old if record.offset == record.value else asyncio.Event()).wait()

    options = {"drain_timeout_ms": 0, "concurrency": 50, **PROTOCOLS[protocol]}
    async with service_of(world, handle, **options):
        await eventually(lambda: len(started) == 10)
        await world.admin.delete_topic(world.name)
        await world.admin.create_topic(NewTopic(world.name, 1))
        await world.write(*range(100, 120))
        await asyncio.sleep(8)
        old.set()
        await eventually(lambda: 100 in started)
        await asyncio.sleep(3)
        assert await world.committed() in ({}, {0: 0})


@scenario(simulated="1", settings=NO_AUTO_CREATE)
async def test_a_recreated_topic_is_committed_even_at_the_same_offset(world: World) -> None:
    await world.create(records=3)
    async with service_of(world, id, commit_interval_ms=15_000) as service:
        await eventually(world.committed, lambda offsets: offsets == {0: 3})
        await world.admin.delete_topic(world.name)
        await world.create(records=3)
        await eventually(lambda: service.metrics()["records-handled-total"] == 6)
    assert await world.committed() == {0: 3}


@pytest.mark.parametrize("start", ["earliest", "latest"])
@pytest.mark.parametrize("silent", [0, 1])
@scenario(simulated="1+3")
async def test_an_unresponsive_broker_delays_only_its_own_partitions(
    world: World, start: str, silent: int
) -> None:
    await world.create(partitions=3)
    await world.committed()
    coordinator = (await world.admin.describe_topic("__consumer_offsets")).partitions[0].leader
    partitions = (await world.admin.describe_topic(world.name)).partitions
    lost = [number for number, each in partitions.items() if each.leader != coordinator][silent]
    node = next(n for n in world.nodes if n.machine.name.endswith(str(partitions[lost].leader)))
    node.loop.network.cut("client", node.machine.name)
    handled: list[ConsumerRecord] = []
    async with service_of(world, handled.append, start=start, dead_letter_topic="dead"):
        await world.write(1, partitions=[number for number in partitions if number != lost])
        await within(10, lambda: len(handled) == 2)
    node.loop.network.heal("client", node.machine.name)


@scenario(simulated="1", settings=NO_AUTO_CREATE)
async def test_a_misspelt_topic_is_reported(world: World, caplog: pytest.LogCaptureFixture) -> None:
    await world.create()
    async with service_of(world, id, "odrers") as service:
        await within(5, lambda: "odrers" in (service.health().problem or ""))
        assert "odrers" in caplog.text
        await world.create(topic="odrers")
        await within(5, lambda: service.health().healthy)


@scenario(simulated="1", settings=NO_AUTO_CREATE)
async def test_a_missing_dead_letter_topic_is_reported_within_seconds(
    world: World, caplog: pytest.LogCaptureFixture
) -> None:
    await world.create(records=1)
    options = {"retry": Retry(1), "dead_letter_topic": "letters"}
    async with service_of(world, lambda _: 1 / 0, **options) as service:
        await within(8, lambda: "letters" in (service.health().problem or ""))
        assert "letters" in caplog.text
        await world.create(topic="letters")
        await within(8, lambda: service.health().healthy and dead_letter_count(service) == 1)


@pytest.mark.parametrize("timeout_ms", [None, 60_000])
@scenario(simulated="1")
async def test_a_partition_that_one_long_record_blocks_is_reported(
    world: World, caplog: pytest.LogCaptureFixture, timeout_ms: int | None
) -> None:
    await world.create(records=50)
    done = asyncio.Event()

    async def handle(record: ConsumerRecord) -> None:
        if record.offset == 2:
            await done.wait()

    async with service_of(world, handle, max_pending=10, handler_timeout_ms=timeout_ms) as service:
        await within(10, lambda: f"{world.name}-0 is blocked at offset 2" in caplog.text)
        assert service.health().healthy == (timeout_ms is not None)
        assert "blocked at offset 2" in service.health().problem
        done.set()
        await within(3, lambda: service.health().problem is None and service.health().lag == 0)
    assert len([each for each in caplog.records if each.levelno >= logging.WARNING]) == 1


@scenario(simulated="1")
async def test_a_record_within_its_explicit_timeout_is_healthy(world: World) -> None:
    await world.create(records=3)
    options = {"handler_timeout_ms": 30_000, "stuck_after_ms": 5000, "order": "partition"}
    async with service_of(world, lambda _: asyncio.sleep(12), max_pending=2, **options) as service:
        while service.metrics()["records-handled-total"] < 2:
            assert service.health().problem is None
            await asyncio.sleep(0.5)


@scenario(simulated="1")
async def test_the_block_ends_in_time_while_the_brokers_are_unreachable(world: World) -> None:
    await world.create(records=1)
    now, node = asyncio.get_running_loop().time, world.nodes[0]
    async with service_of(world, lambda _: asyncio.sleep(3600)) as service:
        await eventually(lambda: service.health().in_progress)
        node.loop.network.cut("client", node.machine.name)
        began = now()
    assert now() - began < 26
    node.loop.network.heal("client", node.machine.name)


@pytest.mark.parametrize(("attempts", "committed"), [(1, 2), (2, 1)])
@scenario(simulated="1")
async def test_a_stop_does_not_repeat_the_dead_letter_of_an_overdue_thread(
    world: World, attempts: int, committed: int
) -> None:
    await world.create(records=3)
    await world.create(topic="dead")
    now, called = asyncio.get_running_loop().time, []

    def handle(record: ConsumerRecord) -> ThreadCall | None:
        called.append(record.offset)
        return ThreadCall(asyncio.Future(), asyncio.Future()) if record.offset == 1 else None

    options = {"handler_timeout_ms": 2000, "drain_timeout_ms": 1000, "order": "partition"}
    async with service_of(
        world, handle, retry=Retry(attempts), dead_letter_topic="dead", **options
    ) as service:
        await within(10, lambda: len(called) == 2)
        await asyncio.sleep(3)
        assert dead_letter_count(service) == (attempts == 1)
        stopped_at = now()
    assert now() - stopped_at < 2
    assert (called, await world.committed()) == ([0, 1], {0: committed})


@pytest.mark.parametrize("attempts", [2, None])
@scenario(simulated="1")
async def test_waiting_for_an_overdue_thread_does_not_count_as_being_stuck(
    world: World, attempts: int | None
) -> None:
    """A liveness probe would otherwise restart the service before it writes the dead letter."""
    await world.create(records=1)
    await world.create(topic="dead")

    def hang(_: ConsumerRecord) -> ThreadCall:
        return ThreadCall(asyncio.Future(), asyncio.Future())

    options = {"handler_timeout_ms": 1000, "stuck_after_ms": 4000, "order": "partition"}
    async with service_of(
        world, hang, retry=Retry(attempts, 1000), dead_letter_topic="dead", **options
    ) as service:
        await within(10, lambda: service.health().in_progress)
        was_healthy = True
        for _ in range(100):
            await asyncio.sleep(0.25)
            was_healthy &= service.health().healthy
        assert (was_healthy, dead_letter_count(service)) == ((True, 1) if attempts else (False, 0))

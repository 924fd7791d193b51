"""Both services tell an outage of the handler from a record that is itself at fault."""

import asyncio

import pytest
from harness.sdk.consumer_scenario import World, scenario
from harness.waiting import eventually
from simulation.sdk.share_workers.scenario import QUEUE_SETTINGS

from minikafka_client import Producer, Retry, Service, ShareService

pytestmark = pytest.mark.parametrize("kind", [Service, ShareService])
on_one_node = scenario(simulated="1", settings=QUEUE_SETTINGS)


async def serve(world, kind, fails, count, interval_s, key=None, **options):
    """Handle a stream of records. Return the number of dead letters and the times of failures."""
    await world.create()
    await world.create(topic="dead")
    now, handled, failures = asyncio.get_running_loop().time, set(), []

    async def handle(record):
        await asyncio.sleep(0.01)
        if fails(record.offset, now() - began):
            failures.append(now())
            raise ConnectionRefusedError
        handled.add(record.offset)

    options |= {"group": world.name, "start": "earliest", "dead_letter_topic": "dead"}
    service = kind(handle, world.bootstrap, world.name, **options)
    async with service, Producer(world.bootstrap) as producer:
        await asyncio.sleep(2)
        began = now()
        for _ in range(count):
            producer.post(world.name, b"", key=key)
            await asyncio.sleep(interval_s)
        await eventually(lambda: len(handled) + service.metrics()["dead-letter-total"] == count)
    return count - len(handled), failures


@pytest.mark.parametrize(("count", "key"), [(1, None), (60, None), (60, b"same")])
@on_one_node
async def test_outages_of_ten_seconds_cost_no_record(world: World, kind, count, key) -> None:
    dead_count, failures = await serve(world, kind, lambda _, at: at % 15 < 10, count, 0.4, key)
    assert failures
    assert dead_count == 0


@on_one_node
async def test_a_record_that_fails_among_successes_is_not_postponed(world: World, kind) -> None:
    dead_count, failures = await serve(world, kind, lambda offset, _: offset == 2, 30, 0.1)
    assert dead_count == 1
    assert failures[-1] - failures[0] < 2


@on_one_node
async def test_an_explicit_retry_is_not_postponed(world: World, kind) -> None:
    dead_count, failures = await serve(world, kind, lambda *_: True, 1, 0, retry=Retry(3))
    assert (dead_count, len(failures)) == (1, 3)
    assert failures[-1] - failures[0] < 2

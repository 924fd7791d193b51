"""By default, only a service's unfinished records count towards its limit of pending records."""

import asyncio

import pytest
from simulation.groups.test_documented_queue_losses import count
from simulation.sdk_world import simulated

from minikafka_client import Producer, Service

pytestmark = pytest.mark.usefixtures("quiet")


async def serve(world, handle, keys, seconds, value=b"", **options):
    await world.create([1])
    async with Producer(world.bootstrap) as producer:
        await producer.send_many("t", [value] * len(keys), keys=keys)
    options |= {"group": "g", "dead_letter_topic": "dead", "drain_timeout_ms": 0}
    async with Service(handle, world.bootstrap, "t", **options) as service:
        await asyncio.sleep(seconds)
        return service.health()


@simulated(1)
async def test_the_bad_records_of_one_key_do_not_stall_the_others(world):
    async def handle(record):
        await asyncio.sleep(0.01)
        if record.key == b"bad":
            raise ValueError
        handled.append(record.offset)

    handled = []
    await serve(world, handle, [b"bad"] * 30 + [b"%d" % n for n in range(3000)], 10)
    assert len(handled) == 3000


@simulated(1)
async def test_a_short_outage_behind_a_slow_key_makes_no_dead_letter(world):
    async def handle(record):
        if record.offset == 0 and not outage_ends:
            await asyncio.sleep(2)
            outage_ends.append(now() + 6)
        if outage_ends and now() < outage_ends[0]:
            raise ConnectionError
        handled.append(record.offset)

    handled, outage_ends, now = [], [], asyncio.get_running_loop().time
    await serve(world, handle, [b"slow"] * 30 + [b"%d" % n for n in range(1200)], 30)
    assert (len(handled), await count(world, "dead")) == (1230, 0)


@pytest.mark.parametrize(
    ("options", "handled_count"),
    [
        ({}, 1199),
        ({"max_pending": 1000}, 999),
        ({"value": bytes(1 << 13)}, 1023),
        ({"max_buffered_bytes": 200_000}, 99),
    ],
)
@simulated(1)
async def test_a_number_or_the_byte_limits_bound_what_a_restart_repeats(
    world, options, handled_count
):
    async def handle(record):
        if record.offset == 0:
            await asyncio.Event().wait()
        handled.append(record.offset)

    handled = []
    health = await serve(world, handle, [None] * 1200, 15, **options)
    assert len(handled) == handled_count
    assert ("t-0 is blocked at offset 0" in (health.problem or "")) == bool(options)


@simulated(1)
async def test_a_partition_is_paused_at_a_thousand_unfinished_records(world):
    async def handle(record):
        started.append(record.offset)
        await asyncio.Event().wait()

    started = []
    await serve(world, handle, [None] * 1200, 5, concurrency=2000)
    assert len(started) == 1000

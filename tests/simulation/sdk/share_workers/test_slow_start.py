"""A share consumer's loop acquires one record at first, and one more for each that it yields."""

import pytest
from harness.protocol.share_worker import SETTINGS
from simulation.sdk_world import simulated

from minikafka_client import Producer, ShareConsumer

pytestmark = pytest.mark.usefixtures("quiet")


async def fill(world, partition_count, job_count):
    await world.create(*[[1]] * partition_count)
    async with Producer(world.bootstrap) as producer:
        for partition in range(partition_count):
            await producer.send_many("t", [b"job"] * job_count, partition=partition)


@simulated(1, SETTINGS)
async def test_workers_that_stop_after_two_jobs_lose_none(world):
    await fill(world, 6, 4)
    seen = set()
    for _ in range(12):
        async with ShareConsumer(world.bootstrap, "t", group="g") as worker:
            before = len(seen)
            async for job in worker.records(4000):
                seen.add(job[1:3])
                if len(seen) == before + 2:
                    worker.stop()
    assert len(seen) == 24


@pytest.mark.parametrize("is_redelivered", [False, True])
@simulated(1, SETTINGS)
async def test_the_fetches_grow_up_to_max_records_and_never_shrink(world, is_redelivered):
    await fill(world, 1, 75)
    if is_redelivered:
        async with ShareConsumer(world.bootstrap, "t", group="g") as stopped:
            assert len(await stopped.next_batch()) == 75
    totals = set()
    async with ShareConsumer(world.bootstrap, "t", group="g", max_records=20) as worker:
        for _ in range(75):
            worker.accept(await anext(worker.records()))  # A new loop does not start again.
            totals.add(worker.metrics()["records-consumed-total"])
    assert sorted(totals) == [1, 3, 7, 15, 31, 51, 71, 75]

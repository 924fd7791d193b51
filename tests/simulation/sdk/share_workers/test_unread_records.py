"""A `ShareConsumer` that stops either finishes its acquired records, or names those at risk."""

import re

import pytest
from simulation.sdk.share_workers.test_troubles import LIMIT_2, on_one_node, worker_of

from minikafka_client import ResourceType


def named_in(text):
    """Return the (partition, offset) of each record that the warnings name."""
    ranges = re.findall(r"-(\d) at offsets? (\d+)(?: to (\d+))? \(delivery", text)
    return {
        (int(partition), offset)
        for partition, first, last in ranges
        for offset in range(int(first), int(last or first) + 1)
    }


@pytest.mark.parametrize("drain", [False, True])
@on_one_node
async def test_graceful_stops_lose_no_job_silently(world, caplog, drain):
    await world.create(partitions=6, records=10)
    await world.admin.alter_configs(ResourceType.GROUP, world.name, LIMIT_2)
    handled, before = set(), None
    while len(handled) != before:
        before = len(handled)
        async with worker_of(world, acquire_mode="batch_optimized") as worker:
            async for job in worker.records(4000):
                handled.add(job[1:3])
                if len(handled) == before + 3:
                    worker.stop(drain=drain)
    lost = {(partition, offset) for partition in range(6) for offset in range(10)} - handled
    assert bool(lost) == bool(named_in(caplog.text)) == (not drain)
    assert lost <= named_in(caplog.text)


@pytest.mark.parametrize("ending", ["close", "unsubscribe"])
@on_one_node
async def test_warning_names_only_unread_records_that_were_redelivered(world, caplog, ending):
    await world.create(records=5)
    await world.admin.alter_configs(ResourceType.GROUP, world.name, LIMIT_2)
    for expected in set(), {(0, 2), (0, 3), (0, 4)}:
        async with worker_of(world, acquire_mode="batch_optimized") as worker:
            worker.accept(await anext(worker.records()))
            await getattr(worker, ending)()
        assert named_in(caplog.text) == expected
    assert f"{world.name}-0 at offsets 2 to 4 (delivery 2)" in caplog.text

"""A client that is closed while it starts stays closed."""

import asyncio

import pytest
from simulation.sdk_world import simulated

from minikafka_client import Admin, Closed, Consumer, Producer, ShareConsumer

pytestmark = pytest.mark.usefixtures("quiet")


@pytest.mark.parametrize(
    "create",
    [Admin, Producer, Consumer, lambda bootstrap: ShareConsumer(bootstrap, "t", group="g")],
)
@simulated(1)
async def test_close_makes_a_running_start_fail(world, create):
    client = create(world.bootstrap)
    starting = asyncio.create_task(client.start())
    await asyncio.sleep(0)
    await client.close()
    with pytest.raises(Closed):
        await starting

"""A running broker trusts the bytes that it has written or verified for only a few minutes."""

import asyncio
from contextlib import closing

import pytest
from simulation.log.test_documented_losses import write
from simulation.replication.test_documented_losses import restart_with
from simulation.sdk_world import simulated

from minikafka.channel.connector import open_channel
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.fetch import (
    FetchPartition,
    FetchRequest,
    FetchResponse,
    FetchTopic,
)
from minikafka.sim.node import PORT

pytestmark = pytest.mark.usefixtures("quiet")

SETTINGS = {
    "log.initial.task.delay.ms": "20000",
    "log.retention.check.interval.ms": "20000",
    "minikafka.log.check.bytes.per.second": "0",  # Only a read may find the damage.
}


async def fetch(node, offset):
    """Return the error code and the unchecked bytes of one fetch."""
    wanted = [FetchPartition(fetch_offset=offset, partition_max_bytes=1000)]
    request = FetchRequest(topics=[FetchTopic(topic="t", partitions=wanted)])
    with closing(await open_channel(node.host, PORT, client_id="test", timeout_s=5)) as channel:
        response = await channel.call_version(request, FetchResponse, 12, 30)
    (found,) = response.responses[0].partitions
    return found.error_code, bytes(found.records or b"")


@pytest.mark.parametrize("origin", ["written", "verified"])
@simulated(1, SETTINGS)
async def test_damage_is_no_longer_served_after_a_retention_check(world, origin):
    (node,) = world.nodes
    await world.create([1])
    await write(world, b"first", b"total=100")
    if origin == "verified":
        await restart_with(world, {})
    assert b"total=100" in (await fetch(node, 0))[1]
    ((path, size),) = node.segments("t-0")
    node.disk.flip(path, size - 4)
    code, data = await fetch(node, 1)
    assert (code, b"total=" in data, b"total=100" in data) == (ErrorCode.NONE, True, False)

    await asyncio.sleep(21)
    code, data = await fetch(node, 0)
    assert (code, b"first" in data, b"total=" in data) == (ErrorCode.NONE, True, False)
    assert await fetch(node, 1) == (ErrorCode.CORRUPT_MESSAGE, b"")

"""Causes the loss of guarantees.md in which an isolated leader has missed an abort."""

import asyncio
from contextlib import suppress

import pytest
from harness.promises import shows
from simulation.groups.test_late_transaction_requests import Client, ask, coordinate_on_first_node
from simulation.replication.test_documented_losses import SAFE
from simulation.sdk_world import simulated
from simulation.stopped_cluster import until
from simulation.tools.test_moving_replicas import image

from minikafka.channel.channel import Channel
from minikafka.sim.node import PORT
from minikafka.sim.transactions.producer import TransactionalProducer

pytestmark = pytest.mark.usefixtures("quiet")


async def connect(node):
    address, loop = (node.host, PORT), asyncio.get_running_loop()
    return (await loop.create_connection(lambda: Channel(address, "test"), *address))[1]


async def is_acknowledged(node, call):
    channel = await connect(node)
    with suppress(TimeoutError):
        async with asyncio.timeout(5):
            return not call.error_of(await ask(channel, call))
    return False


@shows(
    "After an abort in version 1",
    "Wait for the result of every send before you abort, and replace the producer after a failed "
    "one.",
)
@pytest.mark.parametrize("remedy", [None, "wait", "replace"])
@simulated("1+3", SAFE)
async def test_an_isolated_leader_acknowledges_a_reused_sequence_number(world, remedy):
    """A client that has not seen its batch's acknowledgement gives the next one the same number."""
    _, successor, _, leader = world.nodes
    await coordinate_on_first_node(world)
    await world.create([3, 1, 2])
    client = Client(world, version=1)
    client.newer = await connect(successor)
    producer = client.producer
    await producer.initialize()
    assert await is_acknowledged(leader, await producer.prepare_produce("t", 0, "aborted"))
    for peer in "c1", "b1", "b2":
        world.network.cut("b3", peer)
    await until(lambda: image(world).partition("t", 0).leader == 1)
    await producer.end(commit=False)
    if remedy == "replace":
        producer = TransactionalProducer(client, "x", 1, 60_000)
        await producer.initialize()
    elif remedy is None:
        producer._sequences.clear()
    call = await producer.prepare_produce("t", 0, "committed")
    assert await is_acknowledged(leader, call) or await is_acknowledged(successor, call)
    await producer.end(commit=True)
    leader.crash(power=False)
    await asyncio.sleep(1)
    assert await world.stored() == [b"committed"] * bool(remedy)

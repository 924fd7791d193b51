"""Tests that no batch overtakes its producer's refused first batch on the same connection."""

import asyncio
from types import SimpleNamespace

import pytest
from harness.protocol.share_worker import Queue
from simulation.log.test_documented_losses import produce_batch
from simulation.sdk_world import simulated
from simulation.tools.test_moving_replicas import image, run
from unit.records.raw import batch

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.produce import ProduceResponse
from minikafka.records.batch import read_header
from minikafka.server.log.producers.refused_batches import PARTITIONS_MAX, RefusedFirstBatches
from minikafka.sim.node import PORT

pytestmark = pytest.mark.usefixtures("quiet")

STORED, HELD_BACK = ErrorCode.NONE, ErrorCode.NOT_LEADER_OR_FOLLOWER


def numbered(now_ms, sequence, producer_id=7, epoch=0):
    return batch(
        base_timestamp=now_ms, producer_id=producer_id, producer_epoch=epoch, base_sequence=sequence
    )


@pytest.mark.parametrize(
    ("batches", "errors"),
    [
        ([(1,), (2,), (0,), (1,), (2,)], [HELD_BACK] * 2 + [STORED] * 3),
        ([(9,)] * 5, [HELD_BACK] * 4 + [STORED]),
        ([(9, 8), (1,)], [STORED, HELD_BACK]),
        ([(9, 7, 1)], [STORED]),
        ([None, (1,)], [STORED, STORED]),
    ],
    ids=["retried", "never retried", "other producer", "other epoch", "retried elsewhere"],
)
@simulated("1+3")
async def test_later_batches_wait_for_a_refused_first_batch(world, batches, errors):
    leader = world.nodes[1]
    now_ms = leader.machine.wall_ms()
    await world.create([1, 2])
    await run(world, "configs alter topic t --set min.insync.replicas=2")
    world.nodes[2].stop()
    await asyncio.sleep(5)
    async with Queue(leader.address, "t") as other:  # This opens a connection for each request.
        channel = await other.connect("b1", PORT)
        broker = SimpleNamespace(ask=lambda request: channel.call(request, ProduceResponse, 60))
        broker.topic_id = other.topic_id = image(world).topics["t"].topic_id
        assert await produce_batch(broker, numbered(now_ms, 0)) == ErrorCode.NOT_ENOUGH_REPLICAS
        world.nodes[2].start()
        await asyncio.sleep(10)
        assert errors == [
            await produce_batch(broker if each else other, numbered(now_ms, *(each or (0,))))
            for each in batches
        ]
    assert len(await world.stored()) == errors.count(STORED)


def test_a_connection_remembers_only_its_latest_refusals():
    refused, header = RefusedFirstBatches(), read_header(numbered(0, 0))
    for key in range(PARTITIONS_MAX + 10):
        refused.add(key, header)
    assert [key for key in range(PARTITIONS_MAX + 10) if key not in refused] == list(range(10))

"""A replica that a reassignment adds counts for `min.insync.replicas` once it can be elected."""

import asyncio

import pytest
from simulation.damage_world import COUNT, VALUES, run

from minikafka_client import Admin, NewTopic, Producer, TopicPartition

pytestmark = pytest.mark.usefixtures("quiet")

SINGLE = TopicPartition("single", 0)


async def begin_move(world, source, target):
    """Create a topic with one replica, and reassign it."""
    async with Admin(world.cluster.bootstrap) as admin:
        await admin.create_topic(NewTopic(SINGLE.topic, assignments={0: [source]}))
        await admin.alter_partition_reassignments({SINGLE: target})
    await world.until(lambda: len(replica(world, source).replicas) > 1)


def replica(world, node_id):
    return world.replicas(node_id).partition(*SINGLE)


@pytest.mark.parametrize("is_kept", [False, True], ids=["moved", "replicated"])
def test_a_single_replica_takes_records_while_another_is_added(is_kept):
    async def scenario(world, first, second, third):
        await world.stop(second)
        await begin_move(world, first, [first, second] if is_kept else [second])
        async with Producer(world.cluster.bootstrap, delivery_timeout_ms=40_000) as producer:
            for value in VALUES:
                await producer.send(SINGLE.topic, value)
        assert (replica(world, first).isr, replica(world, first).high_watermark) == ({first}, COUNT)
        await world.start(second)
        await world.until(
            lambda: not world.cluster.metadata.image.partition(*SINGLE).is_reassigning
        )
        assert replica(world, second).log.log_end_offset == COUNT

    run(scenario)


def test_nothing_is_committed_without_an_added_replica_that_can_be_elected():
    async def scenario(world, first, second, third):
        await world.stop(third)
        await begin_move(world, first, [first, second, third])
        await world.until(lambda: second in replica(world, first).isr)
        await world.stop(second)
        assert world.cluster.metadata.image.partition(*SINGLE).elr == [second]
        async with Producer(world.cluster.bootstrap, acks=1) as producer:
            await producer.send(SINGLE.topic, b"uncommitted")
        await asyncio.sleep(3)
        assert replica(world, first).high_watermark == 0
        await world.start(second)
        await world.until(lambda: replica(world, first).high_watermark == 1)

    run(scenario)

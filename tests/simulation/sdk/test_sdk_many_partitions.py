"""A consumer's periodic work grows no faster than the number of its topics and partitions."""

import asyncio
import sys

import pytest
from simulation.sdk_world import simulated

from minikafka_client import Admin, Consumer, NewTopic, Producer

pytestmark = pytest.mark.usefixtures("quiet")


async def lines_within(seconds):
    """Count the SDK's executed lines. A count of calls would miss a scan in a comprehension."""
    count = 0

    def trace(frame, event, argument):
        nonlocal count
        count += 1
        return trace if "minikafka_client" in frame.f_code.co_filename else None

    before = sys.gettrace()
    sys.settrace(trace)
    try:
        await asyncio.sleep(seconds)
    finally:
        sys.settrace(before)
    return count


async def lines_of_checks(world, topic_count, partition_count):
    """Count the work of two seconds in which every partition is stalled and has a lease."""
    names = [f"t{topic_count}x{partition_count}-{number}" for number in range(topic_count)]
    partitions = [(name, number) for name in names for number in range(partition_count)]
    async with Admin(world.bootstrap) as admin, Producer(world.bootstrap) as producer:
        await asyncio.gather(*(admin.create_topic(NewTopic(n, partition_count)) for n in names))
        await asyncio.gather(*(producer.send(name, b"", partition=at) for name, at in partitions))
    options = {"start": "earliest", "until": dict.fromkeys(partitions, 2), "auto_commit_ms": 1000}
    async with Consumer(world.bootstrap, group="g", **options) as consumer:
        consumer.assign(partitions)
        assert len(await consumer.poll(max_records=len(partitions), fill=True)) == len(partitions)
        world.shape("b1", latency_s=7)
        await asyncio.sleep(4)
        assert len(consumer.stalls()) == len(partitions)
        count = await lines_within(2)
        world.shape("b1", latency_s=0)
    return count


@pytest.mark.parametrize(("few", "many"), [((25, 1), (100, 1)), ((1, 25), (1, 100))])
@simulated(1)
async def test_periodic_checks_are_linear(world, few, many):
    assert await lines_of_checks(world, *many) < 4 * await lines_of_checks(world, *few)


@simulated(1)
async def test_a_topic_with_an_idle_partition_does_not_starve_another_topic(world):
    async with Admin(world.bootstrap) as admin, Producer(world.bootstrap) as producer:
        for name in "ab":
            await admin.create_topic(NewTopic(name, 2))
            for _ in range(20):
                await producer.send(name, bytes(1000), partition=1)
    async with Consumer(
        world.bootstrap, "a", "b", start="earliest", fetch_max_bytes=1500
    ) as consumer:
        topics = "".join([record.topic async for record in consumer.records(5000)])
    assert topics == "ab" * 20

"""A client's work grows no faster than the number of its topics and partitions."""

import asyncio

import pytest
from harness.waiting import eventually
from harness.work import counting_lines
from simulation.sdk_world import simulated

from minikafka_client import Admin, Consumer, NewTopic, Producer, Service

pytestmark = pytest.mark.usefixtures("quiet")


async def lines_within(seconds):
    with counting_lines("minikafka_client") as counts:
        await asyncio.sleep(seconds)
    return counts[0]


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


async def create(world, names, partition_count):
    async with Admin(world.bootstrap) as admin:
        await asyncio.gather(*(admin.create_topic(NewTopic(n, partition_count)) for n in names))


@simulated(1)
async def test_the_first_sends_to_many_topics_are_linear(world):
    async def lines(count):
        await create(world, names := [f"t{count}-{number}" for number in range(count)], 1)
        async with Producer(world.bootstrap) as producer:
            with counting_lines("metadata.py") as counts:
                for name in names:
                    await producer.send(name, b"")
        return counts[0]

    assert await lines(100) < 12 * await lines(10)


@simulated(1)
async def test_finding_the_end_of_many_partitions_is_linear(world):
    async def lines(count):
        await create(world, [name := f"t{count}"], count)
        async with Producer(world.bootstrap) as producer:
            await asyncio.gather(*(producer.send(name, b"", partition=at) for at in range(count)))
        async with Consumer(world.bootstrap, name, start="earliest", until="end") as consumer:
            with counting_lines("partition_state.py") as counts:
                assert len([each async for each in consumer]) == count
        return counts[0]

    assert await lines(150) < 12 * await lines(15)


@simulated(1)
async def test_an_idle_service_does_not_copy_its_assignment_for_each_partition(world, monkeypatch):
    def counted(consumer):
        copied.extend(partitions := assignment(consumer))
        return partitions

    async def steps(count):
        await create(world, [name := f"t{count}"], count)
        assigned = []
        service = Service(print, world.bootstrap, name, group=name, on_assigned=assigned.extend)
        running = asyncio.create_task(service.run())
        await eventually(lambda: assigned)
        await asyncio.sleep(3)
        copied.clear()
        line_count = await lines_within(2)
        counts = line_count, len(copied)
        service.stop()
        await running
        return counts

    # A copy takes one line, however long it is.
    copied, assignment = [], Consumer.assignment.fget
    monkeypatch.setattr(Consumer, "assignment", property(counted))
    for few, many in zip(await steps(5), await steps(50), strict=True):
        assert many <= 12 * few

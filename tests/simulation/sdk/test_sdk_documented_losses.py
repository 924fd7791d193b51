"""Causes the losses of guarantees.md that involve the SDK's clients, and follows each remedy."""

import asyncio
from contextlib import nullcontext, suppress

import pytest
from harness.promises import shows
from simulation.groups.test_truncated_queues import crash_alone
from simulation.sdk_world import simulated
from simulation.stopped_cluster import until
from simulation.tools.test_moving_replicas import run

from minikafka_client import (
    Admin,
    ClientError,
    Consumer,
    HandlerError,
    NewTopic,
    Producer,
    RecordsLost,
    Service,
    TopicPartition,
)

pytestmark = pytest.mark.usefixtures("quiet")

FIRST = TopicPartition("t", 0)
SHORT_RETENTION = {"offsets.retention.minutes": "1", "offsets.retention.check.interval.ms": "5000"}


async def write(world, *values, topic="t", partition=0):
    async with Producer(world.bootstrap) as producer:
        for value in values:
            await producer.send(topic, str(value).encode(), partition=partition)


def member(world, **options):
    options = {"group": "g", "start": "earliest", "value_deserializer": int} | options
    return Consumer(world.bootstrap, "t", **options)


async def consume(world, **options):
    """Run a member of the group until it is idle, and return the values that it has received."""
    async with member(world, **options) as consumer:
        return [record.value async for record in consumer.records(2000)]


@shows("A record fails later", "Check each record's result.")
@simulated(1)
async def test_a_flush_raises_for_a_posted_record_but_not_for_a_handle(world):
    async with Admin(world.bootstrap) as admin:
        await admin.create_topic(NewTopic("t", configs={"max.message.bytes": "100"}))
    async with Producer(world.bootstrap) as producer:
        producer.post("t", bytes(200))
        with pytest.raises(RecordsLost):
            await producer.flush()
        delivery = producer.send("t", bytes(200))
        await producer.flush()
        with pytest.raises(ClientError, match="MESSAGE_TOO_LARGE"):
            await delivery
    assert await world.stored() == []


@pytest.mark.parametrize("is_flushed", [False, True])
@simulated(1)
async def test_closing_during_an_outage_raises_unless_a_flush_has_waited(world, is_flushed):
    await world.create([1])
    with nullcontext() if is_flushed else pytest.raises(RecordsLost):
        async with Producer(world.bootstrap) as producer:
            world.nodes[0].crash(power=False)
            asyncio.get_running_loop().call_later(10, world.nodes[0].start)
            producer.post("t", b"queued")
            if is_flushed:
                await producer.flush()
    await until(lambda: world.nodes[0].is_serving)
    assert await world.stored() == [b"queued"] * is_flushed


@shows("A consumer starts at the end", "In a group, the SDK does that unless you pass `start`.")
@pytest.mark.parametrize("start", ["latest", None])
@pytest.mark.parametrize("offset", ["missing", "expired", "outside", "of an added partition"])
@simulated(1, SHORT_RETENTION)
async def test_a_consumer_without_a_usable_offset_skips_only_if_told_to(world, offset, start):
    await world.create([1])
    await write(world, 0)
    if offset != "missing":
        assert await consume(world) == [0]
    async with Admin(world.bootstrap) as admin:
        if offset == "expired":
            await asyncio.sleep(70)
        elif offset == "outside":
            await write(world, 1)
            await admin.delete_records({FIRST: 2})
        elif offset == "of an added partition":
            await run(world, "topics alter t -p 2")
    await write(world, 9, partition=int(offset == "of an added partition"))
    async with Consumer(world.bootstrap, "t", group="g", start=start) as consumer:
        values = [record.value async for record in consumer.records(2000)]
    assert (b"9" in values) == (start is None)


@shows("A topic is deleted and recreated", "or use the SDK")
@simulated(1)
async def test_a_running_consumer_reads_all_of_a_recreated_topic(world):
    await world.create([1])
    await write(world, 0, 1)
    async with member(world) as consumer:
        assert [record.value async for record in consumer.records(2000)] == [0, 1]
        consumer.pause(FIRST)
        async with Admin(world.bootstrap) as admin:
            await admin.delete_topic("t")
        await world.create([1])
        await write(world, 10, 11, 12)
        consumer.resume(FIRST)
        assert [record.value async for record in consumer.records(10_000)] == [10, 11, 12]


@shows(
    "A log loses its end and regrows",
    "Reset the group.",
    'The SDK detects this, unless its offset came from a reset or from `start="latest"`.',
)
@pytest.mark.parametrize("source", ["reading", "a reset", "latest"])
@simulated(1)
async def test_a_group_skips_the_regrown_part_of_a_log(world, source):
    await world.create([1])
    await write(world, 0)
    await asyncio.sleep(3)  # A new log is flushed after its first batch.
    ((_, size),) = world.nodes[0].segments("t-0")
    await write(world, 1, 2)
    if source == "a reset":
        assert await run(world, "groups reset-offsets g --topic t --to-latest --execute") == []
    else:
        await consume(world, start="latest" if source == "latest" else "earliest")
    await crash_alone(world, size)
    await write(world, 11, 12, 13)
    assert await consume(world) == ([11, 12, 13] if source == "reading" else [13])
    assert await run(world, "groups reset-offsets g --to-earliest --execute") == []
    assert await consume(world) == [0, 11, 12, 13]


async def fail_on_one(record):
    if record.value == 1:
        raise ConnectionError


async def hang_on_one(record):
    if record.value == 1:
        await asyncio.Event().wait()


async def handle_in_a_loop(world, handle, *, is_explicit):
    """Catch the handler's errors, or run it in other tasks, and read on until none arrives."""
    tasks, finished = [], set()

    async def process(record):
        with suppress(ConnectionError):
            await handle(record)
            finished.add(record.offset)

    async with member(world, **({"auto_commit_ms": None} if is_explicit else {})) as consumer:
        async for record in consumer.records(2000):
            if handle is hang_on_one:
                tasks.append(asyncio.ensure_future(process(record)))
            else:
                await process(record)
        if is_explicit:
            await consumer.commit({FIRST: min({0, 1, 2, 3} - finished)})
    for task in tasks:
        task.cancel()


@shows("A record is committed although", "Use a `Service`, or commit explicit offsets.")
@pytest.mark.parametrize("way", ["auto commit", "explicit offsets", "service"])
@pytest.mark.parametrize("handle", [fail_on_one, hang_on_one])
@simulated(1)
async def test_an_unfinished_record_is_committed_by_reading_on(world, handle, way):
    await world.create([1])
    await write(world, 0, 1, 2)
    if way == "service":
        options = {"value_deserializer": int, "order": "none", "concurrency": 3}
        with pytest.raises(HandlerError) if handle is fail_on_one else nullcontext():
            async with Service(handle, world.bootstrap, "t", group="g", **options):
                await asyncio.sleep(3)
    else:
        await handle_in_a_loop(world, handle, is_explicit=way == "explicit offsets")
    assert await consume(world) == ([] if way == "auto commit" else [1, 2])


@shows("Code for another Python client", "Check those differences, and write `^orders.*`.")
@pytest.mark.parametrize(("pattern", "count"), [("^orders", 1), ("^orders.*", 2)])
@simulated(1)
async def test_a_pattern_omits_the_topics_that_only_begin_with_it(world, pattern, count):
    topics = ["orders", "orders-eu"]
    for topic in topics:
        await write(world, 0, topic=topic)
    async with Consumer(world.bootstrap, pattern=pattern, start="earliest") as consumer:
        assert sorted([each.topic async for each in consumer.records(2000)]) == topics[:count]

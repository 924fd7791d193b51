"""Only `on_deserialization_error` or a seek skips a record that cannot be deserialized."""

import asyncio
from contextlib import suppress

import pytest
from simulation.sdk_world import simulated

from minikafka_client import (
    ClientError,
    ConfigError,
    Consumer,
    DeserializationError,
    Producer,
    TopicPartition,
)

FIRST = TopicPartition("t", 0)
BACKOFF_S = 0.1


async def by_record(consumer):
    record = await anext(consumer.records(), None)
    return [] if record is None else [record]


async def by_batch(consumer):
    return list(await consumer.next_batch() or ())


async def by_list(consumer):
    return await consumer.poll()


each_way = pytest.mark.parametrize("read", [by_record, by_batch, by_list])


async def fill(world, *partitions):
    await world.create(*[[1]] * len(partitions))
    async with Producer(world.bootstrap) as producer:
        for partition, values in enumerate(partitions):
            await producer.send_many("t", values, partition=partition)


def member(world, **options):
    options = {"group": "g", "until": "end", "value_deserializer": int} | options
    return Consumer(world.bootstrap, "t", **options)


async def committed(world):
    async with Consumer(world.bootstrap, group="g") as consumer:
        return (await consumer.committed([FIRST])).get(FIRST)


@each_way
@simulated(1)
async def test_a_loop_that_catches_the_error_ends_and_skips_nothing(world, read):
    async def loop():
        while True:
            try:
                await read(consumer)
            except DeserializationError as error:
                caught.append(error.record.value)
                await consumer.commit()

    caught = []
    await fill(world, [b"1", b"x", b"3"])
    async with member(world) as consumer:
        ways = "t-0 at offset 1: .* pass on_deserialization_error, or seek to offset 2"
        with pytest.raises(ConfigError, match=ways) as raised:
            await loop()
    assert (caught, raised.value.__cause__.offset, await committed(world)) == ([b"x"], 1, 1)


@pytest.mark.parametrize("way", ["hook", "seek"])
@each_way
@simulated(1)
async def test_the_hook_or_a_seek_skips_the_record_in_every_pass(world, read, way):
    await fill(world, [b"1", b"2", b"x", b"4"])
    seen = []
    hook = (lambda error: seen.append(error.record.value)) if way == "hook" else None
    async with member(world, on_deserialization_error=hook) as consumer:
        for _ in range(2):
            consumer.seek_to_start()
            while not consumer.stopped:
                try:
                    seen.extend([record.value for record in await read(consumer)])
                except DeserializationError as error:
                    seen.append(error.record.value)
                    consumer.seek(FIRST, error.offset + 1)
    assert (seen, await committed(world)) == ([1, 2, b"x", 4] * 2, 4)


@each_way
@simulated(1)
async def test_a_loop_that_catches_everything_stalls_one_partition_without_spinning(world, read):
    await fill(world, [b"x", b"1"], [b"2"] * 2000)
    seen, failures, now = [], [], asyncio.get_running_loop().time
    async with member(world) as consumer:
        while len(failures) < 11:
            try:
                seen += await read(consumer)
            except ClientError:
                failures.append(now())
    assert [record.value for record in seen] == [2] * 2000
    assert failures[-1] - failures[0] > 9.9 * BACKOFF_S
    assert not await committed(world)


@simulated(1)
async def test_a_loop_ends_even_if_its_reads_are_shorter_than_the_backoff(world):
    async def loop():
        for _ in range(1000):
            with suppress(DeserializationError, TimeoutError):
                async with asyncio.timeout(BACKOFF_S / 5):
                    await consumer.poll()

    await fill(world, [b"x"])
    async with member(world) as consumer:
        with pytest.raises(ConfigError):
            await loop()


@simulated(1)
async def test_a_loop_ends_even_if_each_error_aborts_its_transaction(world):
    async def loop():
        for _ in range(5):
            with suppress(DeserializationError):
                async with producer.transaction(consumer):
                    async for record in consumer:
                        await producer.send("out", b"%d" % record.value)

    await fill(world, [b"1", b"x"])
    async with (
        Producer(world.bootstrap, transactional_id="p") as producer,
        member(world) as consumer,
    ):
        with pytest.raises(ConfigError, match="failed again"):
            await loop()


@simulated(1)
async def test_a_seek_during_the_backoff_lets_the_read_continue(world):
    await fill(world, [b"x", b"2"])
    async with member(world) as consumer:
        with pytest.raises(DeserializationError):
            await consumer.poll()
        asyncio.get_running_loop().call_later(BACKOFF_S / 2, consumer.seek, FIRST, 1)
        assert [record.value for record in await consumer.poll()] == [2]


@each_way
@simulated(1)
async def test_a_record_whose_failure_was_temporary_is_delivered(world, read):
    def deserialize(data):
        return int(failures.pop() if failures else data)

    failures = ["once"]
    await fill(world, [b"1"])
    async with member(world, value_deserializer=deserialize) as consumer:
        with pytest.raises(DeserializationError):
            await read(consumer)
        assert [record.value for record in await read(consumer)] == [1]

"""A consumer reads a backlog of one-record batches, which it buffers as runs."""

import asyncio

import pytest
from simulation.sdk.test_sdk_returning_workers import return_with_a_pending_cancellation
from simulation.sdk_world import simulated

from minikafka_client import Consumer, Producer
from minikafka_client.consumer import fetcher
from minikafka_client.serialization.interfaces import Deserializer

pytestmark = pytest.mark.usefixtures("quiet")


async def backlog(world, count):
    await world.create([1])
    async with Producer(world.bootstrap) as producer:
        for _ in range(count):
            await producer.send("t", b"v")
    return Consumer(world.bootstrap, "t", start="earliest", until="end")


@simulated(1)
async def test_batches_are_returned_as_they_were_written(world):
    async with await backlog(world, 8) as consumer:
        assert len(await consumer.poll(max_records=3)) == 3
        batches = [[each.offset for each in batch] async for batch in consumer.batches()]
    assert batches == [[3], [4], [5], [6], [7]]


@simulated(1)
async def test_a_cancelled_task_has_its_part_of_a_run_repeated(world):
    async def handle():
        seen.append([each.offset for each in await consumer.poll(max_records=4)])
        if 6 in seen[-1] and len(seen) <= 15:
            await return_with_a_pending_cancellation()

    seen = []
    expected = [[0, 1, 2, 3], *[[4, 5, 6, 7]] * 15, [8, 9]]
    async with await backlog(world, 10) as consumer:
        for _ in expected:
            await asyncio.create_task(handle())
    assert seen == expected


@simulated(1)
async def test_a_response_has_a_limited_number_of_batches(world, monkeypatch):
    monkeypatch.setattr(fetcher, "_FIRST_RESPONSE_BYTES", 300)
    monkeypatch.setattr(fetcher, "_RESPONSE_BATCHES", 10)
    async with await backlog(world, 60) as consumer:
        assert len([each async for each in consumer]) == 60
        assert consumer.metrics()["fetch-total"] == 7


@simulated(1)
async def test_with_a_deserializer_a_quiet_partition_does_not_wait_for_a_backlog(world):
    class Prepared(Deserializer):
        def deserialize(self, data, context):
            return data

    await world.create([1], [1])
    options = {"start": "earliest", "value_deserializer": Prepared()}
    async with Producer(world.bootstrap) as producer:
        for _ in range(50):
            await producer.send("t", b"old", partition=0)
        async with Consumer(world.bootstrap, "t", **options) as consumer:
            async for record in consumer:
                if record.value == b"urgent":
                    break
                if record.offset == 5:
                    await producer.send("t", b"urgent", partition=1)
                await asyncio.sleep(1)
            assert await consumer.position(("t", 0)) < 10

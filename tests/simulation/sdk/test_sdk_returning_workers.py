"""A worker that quits has its records delivered again, but a task for each record advances."""

import asyncio
from contextlib import suppress

import pytest
from simulation.sdk.test_sdk_commit_races import INPUT, member, write
from simulation.sdk_world import simulated

from minikafka_client import ConfigError, Consumer, DeserializationError, Producer

VALUES = [b"%d" % number for number in range(12)]


@simulated(1)
async def test_workers_that_stop_at_a_flag_lose_nothing(world):
    async def worker():
        async for record in consumer:
            if len(handled) >= 4:
                break
            await asyncio.sleep(1 + record.offset / 7)
            handled.add(record.value)

    handled = set()
    await write(world, *VALUES)
    async with member(world, auto_commit_ms=100) as consumer:
        await asyncio.gather(*(worker() for _ in range(4)))
    async with member(world, until="end") as restarted:
        assert handled | {each.value async for each in restarted} == set(VALUES)


@pytest.mark.parametrize("hook", [None, lambda _: None], ids=["raised", "set aside"])
@pytest.mark.parametrize("method", ["records", "batches"])
@simulated(1)
async def test_a_worker_is_still_known_after_an_unreadable_record(world, method, hook):
    async def read(iterator):
        item = await anext(iterator)
        return item.value if method == "records" else item.values()[0]

    async def quit_with_a_record():
        assert await read(getattr(consumer, method)()) == 0
        await may_quit.wait()

    may_quit = asyncio.Event()
    await world.create([1])
    async with Producer(world.bootstrap) as producer:
        await producer.send_many("t", [b"0", b"1", b"unreadable", b"3"])
    options = {"value_deserializer": int, "on_deserialization_error": hook, "max_poll_records": 1}
    async with Consumer(world.bootstrap, "t", group="g", until="end", **options) as consumer:
        quitter, iterator = asyncio.create_task(quit_with_a_record()), getattr(consumer, method)()
        await asyncio.sleep(10)
        handled = [await read(iterator)]
        may_quit.set()
        await quitter
        with suppress(StopAsyncIteration):
            while True:
                try:
                    with suppress(DeserializationError):
                        handled.append(await read(iterator))
                except ConfigError:  # An earlier seek would also skip the quitter's record.
                    consumer.seek(("t", 0), 3)
    assert sorted(handled) == [0, 1, 3]


@pytest.mark.parametrize(("result", "offset"), [(None, 0), ("the records", 1)])
@simulated(1)
async def test_a_worker_that_catches_its_cancellation_has_not_finished(world, result, offset):
    async def worker():
        await consumer.next_batch()
        with suppress(asyncio.CancelledError):
            asyncio.current_task().cancel()
            await asyncio.sleep(1)
        return result

    await write(world, *VALUES)
    async with member(world) as consumer:
        await asyncio.create_task(worker())
        await consumer.commit()
        assert await consumer.committed([INPUT]) == {INPUT: offset}


@pytest.mark.parametrize("width", [1, 2])
@simulated(1)
async def test_one_task_per_record_repeats_nothing(world, width):
    async def handle_one():
        handled.extend((await consumer.next_batch()).values())

    handled = []
    await write(world, VALUES[0], b"unreadable", *VALUES[1:])
    options = {"value_deserializer": int, "on_deserialization_error": lambda _: asyncio.sleep(1)}
    async with member(world, **options) as consumer:
        await handle_one()
        await consumer.commit()
        for _ in range(10 // width):
            await asyncio.gather(*(handle_one() for _ in range(width)))
    assert handled == [*range(11)]


@simulated(1)
async def test_a_task_that_has_handled_the_failure_of_its_task_group_repeats_nothing(world):
    async def fail():
        await asyncio.sleep(0.1)
        raise LookupError

    async def handle_one():
        (record,) = await consumer.poll(max_records=1)
        seen.append(record.offset)
        with pytest.RaisesGroup(LookupError):
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(fail())

    seen = []
    await write(world, b"0", b"1", b"2")
    async with member(world) as consumer:
        for _ in range(3):
            await asyncio.create_task(handle_one())
    assert seen == [0, 1, 2]


async def return_with_a_pending_cancellation():
    asyncio.current_task().cancel()
    with suppress(asyncio.CancelledError):
        await asyncio.sleep(1)


@pytest.mark.parametrize("way", ["poll", "fill", "batch", "deserialized batch"])
@simulated(1)
async def test_a_task_that_swallows_its_cancellation_never_has_a_record_skipped(world, way):
    async def handle():
        if "batch" in way:
            records = await consumer.next_batch()
        else:
            records = await consumer.poll(max_records=3, timeout_ms=30_000, fill=way == "fill")
        seen.append([each.offset for each in records])
        await return_with_a_pending_cancellation()

    seen = []
    await world.create([1])
    options = {"value_deserializer": int} if way == "deserialized batch" else {}
    async with (
        Producer(world.bootstrap) as producer,
        Consumer(world.bootstrap, "t", group="g", start="earliest", **options) as consumer,
    ):
        await producer.send_many("t", VALUES[:3])
        for _ in range(40):
            await asyncio.create_task(handle())
    assert seen == [[0, 1, 2]] * 40
    async with Consumer(world.bootstrap, "t", group="g", until="end") as restarted:
        assert [each.offset async for each in restarted] == [0, 1, 2]

"""`poll` spans batches and partitions, and never commits or skips what it has not returned."""

import asyncio
from contextlib import asynccontextmanager, suppress

import pytest
from simulation.sdk_world import simulated

from minikafka_client import (
    Closed,
    ConfigError,
    Consumer,
    DeserializationError,
    Producer,
    TopicPartition,
)
from minikafka_client.serialization.interfaces import Deserializer

pytestmark = pytest.mark.usefixtures("quiet")

A, B = TopicPartition("t", 0), TopicPartition("t", 1)
ALL = list(range(18))


class Numbers(Deserializer):
    """Makes `poll` yield before each batch, as the deserializers of the schema registry do."""

    on_prepare = None

    async def prepare(self, payloads, context):
        if self.on_prepare is not None and b"12" in payloads:
            action, self.on_prepare = self.on_prepare, None
            action()

    def deserialize(self, data, context):
        return int(data)


@asynccontextmanager
async def filled(world, **options):
    """Yield a consumer that has fetched three batches of three records from each partition."""
    await world.create([1], [1])
    async with Producer(world.bootstrap) as producer:
        for at in ALL[::3]:
            await producer.send_many("t", [b"%d" % n for n in ALL[at : at + 3]], partition=at // 9)
    options = {"group": "g", "start": "earliest", "auto_commit_ms": 50} | options
    async with Consumer(world.bootstrap, "t", **options) as consumer:
        await asyncio.sleep(2)
        yield consumer


def numbers(records):
    return [int(record.value) for record in records]


async def committed(consumer):
    await asyncio.sleep(0.2)
    return await consumer.committed([A, B])


@pytest.mark.parametrize("deserializer", [None, Numbers()])
@simulated(1)
async def test_a_list_is_committed_after_the_next_read(world, deserializer):
    async with filled(world, value_deserializer=deserializer, max_poll_records=2) as consumer:
        assert numbers(await consumer.next_batch()) == [0, 1]
        assert numbers(await consumer.poll(max_records=11)) == ALL[2:13]
        assert await committed(consumer) == {A: 2}
        assert numbers(await consumer.poll()) == [13, 14]
        assert await committed(consumer) == {A: 9, B: 4}
        await consumer.commit()
        assert await committed(consumer) == {A: 9, B: 6}
        consumer.pause(B)
        assert await consumer.poll(timeout_ms=100) == []
        with pytest.raises(ConfigError, match="max_records"):
            await consumer.poll(max_records=0)
        consumer.stop()
        assert await consumer.poll() == []
    with pytest.raises(Closed):
        await consumer.poll()


@simulated(1)
async def test_the_list_of_a_failed_task_is_delivered_again(world):
    async def fail():
        raise LookupError(await consumer.poll(max_records=13))

    async with filled(world) as consumer:
        await asyncio.gather(fail(), return_exceptions=True)
        assert await committed(consumer) == {}
        assert numbers(await consumer.poll()) == ALL


@pytest.mark.parametrize("event", ["cancel", "pause", "seek"])
@simulated(1)
async def test_an_event_while_the_list_is_collected_takes_effect(world, event):
    deserializer, seen = Numbers(), []
    async with filled(world, value_deserializer=deserializer) as consumer:
        deserializer.on_prepare, expected = {
            "cancel": (asyncio.current_task().cancel, ALL),
            "pause": (lambda: consumer.pause(A), ALL[9:]),
            "seek": (lambda: consumer.seek(A, 5), ALL[5:]),
        }[event]
        try:
            seen += numbers(await consumer.poll())
        except asyncio.CancelledError:
            asyncio.current_task().uncancel()
        while records := await consumer.poll(timeout_ms=1000):
            seen += numbers(records)
        assert (sorted(seen), deserializer.on_prepare) == (expected, None)


@pytest.mark.parametrize("has_hook", [False, True])
@simulated(1)
async def test_a_list_ends_before_an_unreadable_record(world, has_hook):
    def deserialize(data):
        return int(b"?" if int(data) in (0, 4, 5, 9, 16) else data)

    def skip(error):
        seen.append(int(error.record.value))

    seen, hook = [], skip if has_hook else None
    async with filled(
        world, value_deserializer=deserialize, on_deserialization_error=hook
    ) as consumer:
        while len(seen) < len(ALL):
            try:
                seen.extend(numbers(await consumer.poll(max_records=11)))
            except DeserializationError as error:
                assert not has_hook
                skip(error)
                consumer.seek((error.topic, error.partition), error.offset + 1)
            await consumer.commit()
            assert sum((await committed(consumer)).values()) == len(seen)
    assert sorted(seen, key=lambda number: number // 9) == ALL


@simulated(1)
async def test_a_transaction_covers_exactly_the_returned_records(world):
    producer = Producer(world.bootstrap, transactional_id="x")
    async with filled(world, auto_commit_ms=None) as consumer, producer:
        async with producer.transaction(consumer):
            await consumer.poll(max_records=10)
        with suppress(LookupError):
            async with producer.transaction(consumer):
                raise LookupError(await consumer.poll(max_records=4))
        assert await committed(consumer) == {A: 9, B: 1}
        assert numbers(await consumer.poll()) == ALL[10:]


@simulated(1)
async def test_a_list_fills_until_its_size_or_its_time_limit(world):
    async def trickle():
        async with Producer(world.bootstrap) as producer:
            for number in range(18, 30):
                await asyncio.sleep(0.1)
                await producer.send("t", b"%d" % number, partition=number % 2)

    now = asyncio.get_running_loop().time
    async with filled(world, value_deserializer=Numbers()) as consumer:
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(consumer.poll(max_records=25, fill=True), 1)
        assert await committed(consumer) == {}
        writing, began = asyncio.ensure_future(trickle()), now()
        first = await consumer.poll(max_records=25, timeout_ms=5000, fill=True)
        assert (len(first), now() - began < 1) == (25, True)
        began = now()
        rest = await consumer.poll(max_records=25, timeout_ms=5000, fill=True)
        assert (sorted(numbers(first + rest)), round(now() - began)) == (list(range(30)), 5)
        await writing


@pytest.mark.parametrize("event", ["seek", "revoke", "stop"])
@simulated(1)
async def test_waiting_records_are_dropped_and_not_committed(world, event):
    async with filled(world) as consumer:
        polling = asyncio.ensure_future(consumer.poll(timeout_ms=20_000, fill=True))
        await asyncio.sleep(1)
        other = Consumer(world.bootstrap, "t", group="g", start="earliest")
        if event == "revoke":
            await other.start()
        elif event == "seek":
            consumer.seek(A, 7)
        else:
            consumer.stop()
        got = sorted(numbers(await polling))
        kept = ALL[:9] if consumer.assignment == [A] else ALL[9:]
        assert got == {"seek": ALL[7:], "revoke": kept, "stop": []}[event]
        assert (await consumer.committed([A, B]), consumer.stopped) == ({}, event == "stop")
        await other.close()


@pytest.mark.parametrize(("limit_bytes", "is_full"), [(1 << 20, True), (10_000, False)])
@simulated(1)
async def test_only_the_total_memory_limit_keeps_a_list_from_filling(world, limit_bytes, is_full):
    await world.create([1])
    async with Producer(world.bootstrap, batch_bytes=1000) as producer:
        await producer.send_many("t", [bytes(1000)] * 60)
    options = {"partition_max_bytes": 2000, "max_buffered_bytes": limit_bytes}
    async with Consumer(world.bootstrap, "t", start="earliest", **options) as consumer:
        count = len(await consumer.poll(max_records=50, fill=True))
        assert count == 50 if is_full else 3 < count < 12


@simulated(1)
async def test_records_that_are_given_back_are_returned_again_and_not_committed(world):
    async with filled(world) as consumer:
        await consumer.poll(max_records=2)
        await asyncio.wait_for(consumer.poll(max_records=11), 1)
        await consumer.commit({A: 4})
        consumer.give_back()
        consumer.give_back()
        await consumer.commit()
        assert await committed(consumer) == {A: 4, B: 0}
        batch = numbers(await consumer.next_batch())
        consumer.give_back()
        seen = []
        async for record in consumer.records(100):
            seen.append(int(record.value))
            if seen.count(seen[-1]) == 1:
                consumer.give_back()
        assert set(batch) < set(seen)
        assert sorted(seen) == sorted(2 * ALL[4:])


@simulated(1)
async def test_a_task_gives_back_only_its_own_records(world):
    async def hold():
        await consumer.poll(max_records=4)
        await asyncio.sleep(1)

    async with filled(world) as consumer:
        holding = asyncio.ensure_future(hold())
        await asyncio.sleep(0.1)
        await consumer.poll(max_records=9)
        consumer.give_back()
        assert sorted(numbers(await consumer.poll())) == ALL[4:]
        await holding


@simulated(1)
async def test_lists_fill_again_after_the_buffers_were_full(world):
    await world.create([1])
    async with Producer(world.bootstrap, batch_bytes=1000) as producer:
        await producer.send_many("t", [bytes(1000)] * 60)
    async with Consumer(
        world.bootstrap, "t", start="earliest", max_buffered_bytes=20_000
    ) as reader:
        for _ in range(8):
            await asyncio.sleep(1)
            assert len(await reader.poll(max_records=7, fill=True)) == 7


@simulated(1)
async def test_partitions_that_are_given_back_stay_first_in_their_order(world):
    async with filled(world) as consumer, Producer(world.bootstrap) as producer:
        for count in (2, 11, 4):
            first = await consumer.poll(max_records=count)
            consumer.give_back()
            assert await consumer.poll(max_records=count) == first
            consumer.give_back()
        await producer.send("t", b"18", partition=first[0].partition)
        await asyncio.sleep(1)
        assert await consumer.poll(max_records=4) == first


@simulated(1)
async def test_records_that_were_given_back_lose_their_turn_if_a_task_fails(world):
    async def fail():
        await consumer.poll(max_records=2)
        raise LookupError

    async with filled(world) as consumer:
        first = await consumer.poll(max_records=5)
        consumer.give_back()
        await asyncio.gather(fail(), return_exceptions=True)
        assert (await consumer.poll())[0].partition != first[0].partition


@pytest.mark.parametrize(
    ("ending", "method"),
    [("stop", "poll"), ("stop", "next_batch")]
    + [
        (each, "")
        for each in ("read", "commit", "hook", "give back", "close", "no group", "manual")
    ],
)
@simulated(1)
async def test_closing_warns_only_of_a_list_that_one_more_read_would_commit(
    world, logged, ending, method
):
    options = {
        "no group": {"group": None},
        "manual": {"auto_commit_ms": None},
        "hook": {"on_revoked": lambda _: consumer.commit({A: 9, B: 9})},
    }.get(ending, {})
    async with filled(world, **options) as consumer:
        assert await getattr(consumer, method or "poll")()
        if ending != "close":
            consumer.stop()
        if ending == "read":
            assert await consumer.poll() == []
        elif ending == "commit":
            await consumer.commit()
        elif ending == "give back":
            consumer.give_back()
    assert logged.text.count("will be repeated") == bool(method)
    assert not method or f"(records := consumer.{method}(...)) or not" in logged.text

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

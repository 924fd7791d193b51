"""An unreadable record is reported with its partition and offset, and blocks no other record."""

import asyncio
from collections.abc import Iterable

import pytest
from harness.sdk.consumer_scenario import World, scenario, take

from minikafka_client import (
    Consumer,
    DeserializationError,
    NotConnected,
)
from minikafka_client.serialization.interfaces import Deserializer, SerializationContext

by_record_and_batch = pytest.mark.parametrize("in_batches", [False, True])


async def read(consumer: Consumer[bytes, int], in_batches: bool) -> list[int | None]:
    if not in_batches:
        return [*await take(consumer, 1)]
    batch = await consumer.next_batch()
    assert batch is not None
    assert [record.value for record in batch] == batch.values()
    return batch.values()


@by_record_and_batch
@scenario()
async def test_unreadable_records_are_raised_in_order(world: World, in_batches: bool) -> None:
    await world.create()
    await world.write(1, 2, "x", "y", 5)
    consumer = await world.member(value_deserializer=int)
    seen: list[object] = []
    while len(seen) < 5:
        try:
            seen += await asyncio.wait_for(read(consumer, in_batches), 30)
        except DeserializationError as error:
            seen.append((error.offset, error.record.value))
            consumer.seek((error.topic, error.partition), error.offset + 1)
    assert seen == [1, 2, (2, b"x"), (3, b"y"), 5]
    metrics = consumer.metrics()  # Each seek fetches the later records again.
    assert (metrics["records-consumed-total"], metrics["assigned-partitions"]) == (5 + 2 + 1, 1)


@scenario()
async def test_unhandled_deserialization_error_does_not_commit_the_record(world: World) -> None:
    await world.create()
    await world.write(1, "x", 3)
    consumer = await world.member(value_deserializer=int)
    with pytest.raises(DeserializationError, match=f"{world.name}-0 at offset 1"):
        await take(consumer, 3)
    await consumer.close()
    assert await world.committed() == {0: 1}


@by_record_and_batch
@scenario()
async def test_a_record_is_skipped_once_its_hook_succeeds(world: World, in_batches: bool) -> None:
    offsets = []

    async def dead_letter(error: DeserializationError) -> None:
        offsets.append(error.offset)
        if len(offsets) == 1:
            raise OSError("not stored")

    await world.create()
    await world.write("x", 2)
    consumer = await world.consumer(value_deserializer=int, on_deserialization_error=dead_letter)
    with pytest.raises(OSError, match="not stored"):
        await read(consumer, in_batches)
    assert (await read(consumer, in_batches), offsets) == ([2], [0, 0])


class NeedsLookup(Deserializer[int]):
    def __init__(self) -> None:
        self.is_available = False
        self._known: dict[bytes, int] = {}

    async def prepare(self, payloads: Iterable[bytes], context: SerializationContext) -> None:
        await asyncio.sleep(0.2)
        if not self.is_available:
            raise NotConnected("the registry is down")
        self._known |= {each: int(each) for each in payloads}

    def deserialize(self, data: bytes, context: SerializationContext) -> int:
        return self._known[data]


@scenario()
async def test_failed_or_slow_schema_lookup_consumes_no_record(world: World) -> None:
    await world.create(records=2)
    deserializer = NeedsLookup()
    consumer = await world.consumer(value_deserializer=deserializer)

    async def poll() -> object:
        while (batch := await consumer.next_batch(20)) is None:
            pass
        return batch.values()

    with pytest.raises(NotConnected):
        await asyncio.wait_for(poll(), 30)
    deserializer.is_available = True
    assert await asyncio.wait_for(poll(), 30) == [0, 1]


@scenario(simulated="1")
async def test_a_failed_lookup_is_not_raised_for_records_that_a_seek_skipped(world: World) -> None:
    class SeeksDuringLookup(NeedsLookup):
        async def prepare(self, payloads, context):
            self.is_available = b"0" not in payloads
            if not self.is_available:
                consumer.seek(world.first, 1)
            await super().prepare(payloads, context)

    await world.create(records=3)
    consumer = await world.consumer(value_deserializer=SeeksDuringLookup())
    assert await take(consumer, 2) == [1, 2]

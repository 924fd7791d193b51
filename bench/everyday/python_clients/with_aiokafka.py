"""Implements the producers and consumers of a benchmark round with aiokafka."""

import asyncio
import time
from collections.abc import Collection, Iterable
from contextlib import AsyncExitStack

from aiokafka import (  # type: ignore[import-untyped]  # aiokafka has no type hints.
    AIOKafkaConsumer,
    AIOKafkaProducer,
    ConsumerRebalanceListener,
    TopicPartition,
)

from bench.everyday.python_clients.plan import (
    COMMIT_INTERVAL_MS,
    HEARTBEAT_INTERVAL_MS,
    Plan,
    Reader,
    Record,
)


def produce(plan: Plan, records: Iterable[Record]) -> None:
    """Send each record when it is due, and return once all are acknowledged."""
    asyncio.run(_produce(plan, records))


async def _produce(plan: Plan, records: Iterable[Record]) -> None:
    async with AsyncExitStack() as stack:
        producers = [
            await stack.enter_async_context(
                AIOKafkaProducer(bootstrap_servers=plan.bootstrap, enable_idempotence=True)
            )
            for _ in range(plan.producers)
        ]
        deliveries = []
        for record in records:
            await asyncio.sleep(record.due_s - time.monotonic())
            send = producers[record.producer].send
            deliveries.append(
                await send(record.topic, record.value, record.key, headers=record.headers())
            )
        await asyncio.gather(*deliveries)


class _StartAtThisRound(ConsumerRebalanceListener):  # type: ignore[misc]  # The base is untyped.
    def __init__(self, plan: Plan, consumer: AIOKafkaConsumer, reader: Reader) -> None:
        self._plan, self._consumer, self._reader = plan, consumer, reader

    def on_partitions_revoked(self, revoked: Collection[TopicPartition]) -> None:
        self._reader.owns(0)

    def on_partitions_assigned(self, assigned: Collection[TopicPartition]) -> None:
        for each in assigned:
            self._consumer.seek(each, self._plan.end_offsets[each.topic][each.partition])
        self._reader.owns(len(assigned))


def consume(plan: Plan, reader: Reader) -> None:
    """Run one consumer until the round is over."""
    asyncio.run(_consume(plan, reader))


async def _consume(plan: Plan, reader: Reader) -> None:
    consumer = AIOKafkaConsumer(
        bootstrap_servers=plan.bootstrap,
        group_id=plan.group_of(reader.index),
        heartbeat_interval_ms=HEARTBEAT_INTERVAL_MS,
        auto_commit_interval_ms=COMMIT_INTERVAL_MS,
        fetch_min_bytes=plan.fetch_min_bytes,
    )
    consumer.subscribe(list(plan.end_offsets), listener=_StartAtThisRound(plan, consumer, reader))
    async with consumer:
        while True:
            by_partition = await consumer.getmany(timeout_ms=250)
            if reader.should_stop:
                return
            for records in by_partition.values():
                for record in records:
                    reader.read(record.headers[0][1])

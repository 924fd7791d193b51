"""Consuming all partitions of a topic from its start: each client's CPU time in µs per record."""

from __future__ import annotations

from collections.abc import AsyncIterable
from typing import Any

from aiokafka import AIOKafkaConsumer  # type: ignore[import-untyped]  # it has no types
from confluent_kafka import Consumer as ConfluentConsumer
from confluent_kafka import TopicPartition

from bench.sdk.workload import PARTITION_COUNT, CpuTimer, Workload
from minikafka_client import Consumer

_AT_ONCE = 500


async def _iterate(consumer: AsyncIterable[Any], count: int) -> float:
    seen = 0
    timer = CpuTimer()
    async for record in consumer:
        _ = record.key, record.value, record.headers
        seen += 1
        if seen == count:
            break
    return timer.us_per_record(seen)


async def async_for(load: Workload) -> float:
    """The SDK's `async for`."""
    async with Consumer(load.bootstrap, load.topic, start="earliest") as consumer:
        return await _iterate(consumer, len(load.orders))


async def batches(load: Workload, *, values_only: bool = False) -> float:
    """The SDK's `batches()`; with `values_only` it does less than the others."""
    count, seen = len(load.orders), 0
    async with Consumer(load.bootstrap, load.topic, start="earliest") as consumer:
        timer = CpuTimer()
        async for batch in consumer.batches():
            if values_only:
                batch.values()
            else:
                for record in batch:
                    _ = record.key, record.value, record.headers
            seen += len(batch)
            if seen >= count:
                break
        return timer.us_per_record(seen)


async def aiokafka(load: Workload) -> float:
    """aiokafka's `async for`."""
    async with AIOKafkaConsumer(
        load.topic, bootstrap_servers=load.bootstrap, auto_offset_reset="earliest"
    ) as consumer:
        return await _iterate(consumer, len(load.orders))


async def confluent(load: Workload, *, defaults: bool = False) -> float:
    """`consume` of librdkafka's binding, which is C, 500 at a time.

    With its `defaults` it checks no CRCs.
    """
    count, seen = len(load.orders), 0
    consumer = ConfluentConsumer(
        {
            "bootstrap.servers": load.bootstrap,
            "group.id": "bench",
            "enable.auto.commit": False,
            "check.crcs": not defaults,
        }
    )
    timer = CpuTimer()  # before `assign`, from which on its threads fetch
    consumer.assign([TopicPartition(load.topic, number, 0) for number in range(PARTITION_COUNT)])
    while seen < count:
        messages = consumer.consume(min(_AT_ONCE, count - seen), timeout=1.0)
        for message in messages:
            _ = message.key(), message.value(), message.headers()
        seen += len(messages)
    cost = timer.us_per_record(seen)
    consumer.close()
    return cost

"""Measures each client's CPU time, in µs per record, for consuming a whole topic."""

from collections.abc import AsyncIterable
from typing import Any

from aiokafka import AIOKafkaConsumer  # type: ignore[import-untyped]  # aiokafka has no type hints.
from confluent_kafka import Consumer as ConfluentConsumer
from confluent_kafka import TopicPartition

from bench.sdk.workload import PARTITION_COUNT, Workload, start_stopwatch, us_per_record
from minikafka_client import Consumer

_RECORDS_PER_CALL = 500


async def _iterate(consumer: AsyncIterable[Any], count: int) -> float:
    seen = 0
    watch = start_stopwatch()
    async for record in consumer:
        _ = record.key, record.value, record.headers
        seen += 1
        if seen == count:
            break
    return us_per_record(watch, seen)


async def async_for(load: Workload) -> float:
    """Consume the benchmark's records by iterating over minikafka's `Consumer`, and return the CPU
    time per record in microseconds.
    """
    async with Consumer(load.bootstrap, load.topic, start="earliest") as consumer:
        return await _iterate(consumer, len(load.orders))


async def batches(load: Workload, *, values_only: bool = False) -> float:
    """Consume the benchmark's records with minikafka's `Consumer.batches()`, and return the CPU
    time per record in microseconds. With `values_only`, keys and headers are not read.
    """
    count, seen = len(load.orders), 0
    async with Consumer(load.bootstrap, load.topic, start="earliest") as consumer:
        watch = start_stopwatch()
        async for batch in consumer.batches():
            if values_only:
                batch.values()
            else:
                for record in batch:
                    _ = record.key, record.value, record.headers
            seen += len(batch)
            if seen >= count:
                break
        return us_per_record(watch, seen)


async def poll(load: Workload, max_records: int) -> float:
    async with Consumer(load.bootstrap, load.topic, start="earliest") as consumer:
        count, seen, watch = len(load.orders), 0, start_stopwatch()
        while seen < count:
            records = await consumer.poll(max_records=max_records, timeout_ms=1000)
            for record in records:
                _ = record.key, record.value, record.headers
            seen += len(records)
        return us_per_record(watch, seen)


async def aiokafka(load: Workload) -> float:
    """Consume the benchmark's records by iterating over aiokafka's consumer, and return the CPU
    time per record in microseconds.
    """
    async with AIOKafkaConsumer(
        load.topic, bootstrap_servers=load.bootstrap, auto_offset_reset="earliest"
    ) as consumer:
        return await _iterate(consumer, len(load.orders))


async def confluent(load: Workload, *, defaults: bool = False) -> float:
    """Consume the benchmark's records with confluent-kafka, 500 records per call, and return the
    CPU time per record in microseconds.

    If `defaults` is true, the consumer does not check CRCs, which is librdkafka's default.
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
    # Start timing before `assign`, which makes librdkafka's threads start fetching.
    watch = start_stopwatch()
    consumer.assign([TopicPartition(load.topic, number, 0) for number in range(PARTITION_COUNT)])
    while seen < count:
        messages = consumer.consume(min(_RECORDS_PER_CALL, count - seen), timeout=1.0)
        for message in messages:
            _ = message.key(), message.value(), message.headers()
        seen += len(messages)
    cost = us_per_record(watch, seen)
    consumer.close()
    return cost

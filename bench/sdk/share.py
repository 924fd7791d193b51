"""Measures the CPU time of the SDK's share consumers, in µs per record."""

from itertools import islice
from uuid import uuid4

from bench.sdk.workload import Workload, start_stopwatch, us_per_record
from minikafka_client import ShareConsumer, blocking


async def async_for(load: Workload) -> float:
    group, count = f"bench-sdk-{uuid4().hex}", len(load.orders)
    async with ShareConsumer(load.bootstrap, load.topic, group=group, start="earliest") as consumer:
        records = aiter(consumer)
        await anext(records)
        watch = start_stopwatch()
        for _ in range(count):
            await anext(records)
        return us_per_record(watch, count)


async def blocking_for(load: Workload) -> float:
    with blocking.ShareConsumer(
        load.bootstrap,
        load.topic,
        group=f"bench-sdk-{uuid4().hex}",
        start="earliest",
        consumer_timeout_ms=30_000,
    ) as consumer:
        records = iter(consumer)
        next(records)
        watch = start_stopwatch()
        return us_per_record(watch, sum(1 for _ in islice(records, len(load.orders))))

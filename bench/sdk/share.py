"""Measures the CPU time of share consumers, in µs per record."""

from contextlib import closing
from itertools import islice
from time import monotonic
from uuid import uuid4

from confluent_kafka import ShareConsumer as ConfluentShareConsumer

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


async def blocking_for(load: Workload, *, accepts: bool = False) -> float:
    with blocking.ShareConsumer(
        load.bootstrap,
        load.topic,
        group=f"bench-sdk-{uuid4().hex}",
        start="earliest",
        acknowledgement="explicit" if accepts else "implicit",
        consumer_timeout_ms=30_000,
    ) as consumer:
        records = iter(consumer)
        next(records)
        watch = start_stopwatch()
        count = 0
        for record in islice(records, len(load.orders)):
            if accepts:
                consumer.accept(record)
            count += 1
        return us_per_record(watch, count)


async def confluent(load: Workload) -> float:
    group = f"bench-sdk-{uuid4().hex}"
    async with ShareConsumer(load.bootstrap, load.topic, group=group, start="earliest"):
        pass  # This stores the group's start, for which confluent-kafka has no option.
    consumer = ConfluentShareConsumer({"bootstrap.servers": load.bootstrap, "group.id": group})
    with closing(consumer):
        consumer.subscribe([load.topic])
        _poll(consumer)
        count, watch = 0, start_stopwatch()
        while count < len(load.orders):
            count += _poll(consumer)
        return us_per_record(watch, count)


def _poll(consumer: ConfluentShareConsumer) -> int:
    deadline = monotonic() + 30
    while monotonic() < deadline:
        if count := sum(each.error() is None for each in consumer.poll(1)):
            return count
    raise TimeoutError("confluent-kafka's share consumer received no record within 30 s")

"""The loads that services have: a backlog of one-record batches, and a group with many topics."""

import asyncio
from collections.abc import Sequence
from functools import partial

from confluent_kafka import Producer as ConfluentProducer

from bench.sdk.produce import flush
from bench.sdk.workload import Workload, start_stopwatch, us_per_record
from minikafka_client import Consumer

PARTITIONS_PER_TOPIC = 4
_REBALANCE_TIMEOUT_S = 120


async def write_singly(load: Workload) -> None:
    """Write each record as a batch of its own, as a producer with little traffic does."""
    producer = ConfluentProducer({"bootstrap.servers": load.bootstrap, "batch.num.messages": 1})
    for chunk in load.chunks():
        for key, value, sent in chunk:
            producer.produce(load.topic, value, key=key, headers=[("sent", sent)])
        flush(producer)


async def rebalance(bootstrap: str, topics: Sequence[str], group: str) -> float:
    """Let a second member take half of a group's partitions, with the default assignor.

    Return both members' CPU time per partition in microseconds.
    """
    count, changed = len(topics) * PARTITIONS_PER_TOPIC, asyncio.Event()

    async def wait_for_share(consumer: Consumer, share_count: int) -> None:
        while len(consumer.assignment) < share_count:
            await changed.wait()
            changed.clear()

    member = partial(Consumer, bootstrap, *topics, group=group, on_assigned=lambda _: changed.set())
    async with asyncio.timeout(_REBALANCE_TIMEOUT_S), member() as first:
        await wait_for_share(first, count)
        watch = start_stopwatch()
        async with member() as second:
            await wait_for_share(second, count // 2)
            return us_per_record(watch, count)

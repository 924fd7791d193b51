"""Load generators that use the SDK in real time.

Each generator returns a dictionary of measured values, which can become part of a table row.
"""

import asyncio
import statistics
from collections.abc import Sequence
from itertools import cycle
from typing import Any, Final

from minikafka.experiments.errors import ExperimentError
from minikafka.experiments.lab import machine_memory
from minikafka.experiments.lab.meters import Stopwatch, now_s
from minikafka.experiments.lab.target import Target
from minikafka_client import LATEST, Delivery, Producer, TopicPartition

THROUGHPUT: Final = {"mb_s": "throughput (MB/s)"}
BROKER_CPU: Final = {"broker_cpu": "broker CPU (s/GB)"}
LATENCY: Final = {"p50_ms": "median latency (ms)", "p99_ms": "p99 latency (ms)"}

_TICK_S: Final = 0.001
_TIMEOUT_S: Final = 60
_BUFFER_BYTES: Final = 8 << 20


async def produce_bulk(
    target: Target,
    topic: str,
    values: Sequence[bytes],
    size_mb: float,
    *,
    scatter: bool = False,
    **options: Any,
) -> dict[str, float]:
    """Produce about `size_mb` megabytes by repeating `values`, and wait until they are readable.

    If `scatter` is true, records go to the partitions in rotation, as if they had different keys.
    The result contains the throughput and the CPU time per GB (see `Usage.per_volume`). It also
    contains "size_bytes", the total size of the values, and "record_count", the number of records
    written, including one warm-up record per partition.
    """
    partitions = list((await target.admin.describe_topic(topic)).partitions)
    pass_bytes = sum(map(len, values))
    passes = max(1, round(size_mb * 1e6 / pass_bytes))
    record_count = passes * len(values) + len(partitions)
    # A new leader may not be ready yet, and with acks=0 the producer would not see the error.
    await _until_readable(target, topic, partitions, 0)
    async with target.producer(buffer_bytes=_BUFFER_BYTES, **options) as producer:
        await _warm_up(producer, topic, partitions)
        machine_memory.touch(passes * pass_bytes * len(target.pids) * 3 // 2)
        watch = Stopwatch(target.pids)
        if scatter:
            await _scatter(producer, topic, [*values] * passes, partitions)
        else:
            await producer.send_many(topic, [*values] * passes)
        if options.get("acks", "all") != "all":
            await _until_readable(target, topic, partitions, record_count)
        usage = watch.read()
    size_bytes = passes * pass_bytes
    return {**usage.per_volume(size_bytes), "size_bytes": size_bytes, "record_count": record_count}


async def consume_bulk(
    target: Target, topic: str, record_count: float, **options: Any
) -> dict[str, float]:
    """Consume and decode at least `record_count` records from the beginning of a topic.

    The consumer reads whole batches, so it may read more records than requested. Return the
    throughput and the CPU time per GB (see `Usage.per_volume`). Both are based on the total size of
    the record values that were read.
    """
    size_bytes = 0
    watch = Stopwatch(target.pids)
    async with target.consumer(topic, **options) as consumer:
        async for batch in consumer.batches(_TIMEOUT_S * 1000):
            size_bytes += sum(map(len, filter(None, batch.values())))
            record_count -= len(batch)
            if record_count <= 0:
                return watch.read().per_volume(size_bytes)
    raise ExperimentError(
        f"timed out waiting for {record_count:.0f} more records from topic {topic}"
    )


async def produce_singly(
    target: Target, topic: str, count: int, **options: Any
) -> dict[str, float]:
    """Produce `count` records of 100 bytes one at a time, and return the p50 and p99 latencies."""
    waits_s = []
    async with target.producer(**options) as producer:
        await _warm_up(producer, topic, [0])
        for _ in range(count):
            sent_s = now_s()
            await producer.send(topic, bytes(100), partition=0)
            waits_s.append(now_s() - sent_s)
    return _percentiles(waits_s)


async def produce_at_rate(
    target: Target, topic: str, value: bytes, per_s: int, duration_s: float, **options: Any
) -> dict[str, float]:
    """Produce `per_s` records a second without waiting for acknowledgements.

    The result contains the p50 and p99 latencies, for which about one record per millisecond is
    timed. It also contains "requests_s" (requests per second), "wire_bytes" (bytes sent per record)
    and "broker_percent" (broker CPU as a percentage of one core).
    """
    samples: asyncio.Queue[tuple[float, Delivery] | None] = asyncio.Queue()
    total = round(per_s * duration_s)

    async def send(producer: Producer) -> None:
        started_s, sent = now_s(), 0
        while sent < total:
            await asyncio.sleep(_TICK_S)
            due = min(total, int((now_s() - started_s) * per_s))
            if deliveries := [producer.send(topic, value) for _ in range(due - sent)]:
                samples.put_nowait((now_s(), deliveries[-1]))
            sent = due
        samples.put_nowait(None)

    async def time_samples() -> list[float]:
        waits_s = []
        while sample := await samples.get():
            await sample[1]
            waits_s.append(now_s() - sample[0])
        return waits_s

    async with target.producer(**options) as producer:
        await _warm_up(producer, topic, [0])
        before, watch = producer.metrics(), Stopwatch(target.pids)
        _, waits_s = await asyncio.gather(send(producer), time_samples())
        usage, after = watch.read(), producer.metrics()
    return {
        **_percentiles(waits_s),
        "requests_s": (after["request-total"] - before["request-total"]) / duration_s,
        "wire_bytes": (after["outgoing-byte-total"] - before["outgoing-byte-total"]) / total,
        "broker_percent": 100 * usage.broker_cpu_s / duration_s,
    }


async def _scatter(
    producer: Producer, topic: str, values: Sequence[bytes], partitions: Sequence[int]
) -> None:
    for value, partition in zip(values, cycle(partitions)):
        await producer.ready()
        producer.post(topic, value, partition=partition)
    await producer.flush()


async def _warm_up(producer: Producer, topic: str, partitions: Sequence[int]) -> None:
    """Send an empty record to each partition, so that connections and logs are open."""
    deliveries = [producer.send(topic, b"", partition=each) for each in partitions]
    await producer.flush()
    for delivery in deliveries:
        await delivery


async def _until_readable(
    target: Target, topic: str, partitions: Sequence[int], record_count: int
) -> None:
    latest = {TopicPartition(topic, each): LATEST for each in partitions}
    deadline_s = now_s() + _TIMEOUT_S
    while now_s() < deadline_s:
        ends = await target.admin.list_offsets(latest)
        if sum(end.offset for end in ends.values()) >= record_count:
            return
        await asyncio.sleep(2 * _TICK_S)
    raise ExperimentError(f"timed out waiting for the records in topic {topic} to become readable")


def _percentiles(waits_s: Sequence[float]) -> dict[str, float]:
    p99_s = sorted(waits_s)[int(0.99 * (len(waits_s) - 1))]
    return {"p50_ms": 1000 * statistics.median(waits_s), "p99_ms": 1000 * p99_s}

"""Load generators that use the SDK in real time.

Each generator returns a dictionary of measured values, which can become part of a table row.
"""

import asyncio
import math
import statistics
import struct
from collections import Counter
from collections.abc import AsyncIterator, Sequence
from itertools import cycle
from typing import Any, Final

from minikafka.experiments.errors import ExperimentError
from minikafka.experiments.lab import machine_memory
from minikafka.experiments.lab.background import in_background
from minikafka.experiments.lab.meters import Stopwatch, now_s
from minikafka.experiments.lab.payloads import random_values
from minikafka.experiments.lab.target import Target
from minikafka_client import LATEST, Consumer, Delivery, Producer, TopicPartition

THROUGHPUT: Final = {"mb_s": "throughput (MB/s)"}
BROKER_CPU: Final = {"broker_cpu": "broker CPU (s/GB)"}
LATENCY: Final = {"p50_ms": "median latency (ms)", "p99_ms": "p99 latency (ms)"}

_TICK_S: Final = 0.001
_TIMEOUT_S: Final = 60
_BUFFER: Final = {"buffer_bytes": 8 << 20}
_NUMBER: Final = struct.Struct(">Q")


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
    async with target.producer(**_BUFFER | options) as producer:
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
    async with target.consumer(topic, **options) as consumer:
        watch = Stopwatch(target.pids)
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
        async for due in _paced(now_s(), per_s, total):
            if deliveries := [producer.send(topic, value) for _ in due]:
                samples.put_nowait((now_s(), deliveries[-1]))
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


async def end_to_end_at_rate(
    target: Target, topic: str, record_bytes: int, per_s: int, duration_s: float, **options: Any
) -> dict[str, float]:
    """Produce `per_s` numbered records a second, and time each until a consumer receives it.

    The result contains the p50 and p99 latencies, "record_count", and the values of
    `Usage.per_volume`. Raises `ExperimentError` unless every record arrives exactly once.
    """
    partitions = list((await target.admin.describe_topic(topic)).partitions)
    # A new leader may not be ready yet, and with acks=0 the producer would not see the error.
    await _until_readable(target, topic, partitions, 0)
    (padding,) = random_values(1, record_bytes - _NUMBER.size)
    in_flight: dict[bytes, float] = {}
    waits_s: list[float] = []
    arrivals_s: list[float] = []
    sent = Counter[int]()

    async def send(producer: Producer) -> None:
        started_s = now_s()
        async for due in _paced(started_s, per_s, max(1, round(per_s * duration_s))):
            for number in due:
                await producer.ready()
                prefix = _NUMBER.pack(number)
                # A late record is timed from when it was due, or else a stall would hide itself.
                in_flight[prefix] = min(now_s(), started_s + (number + 1) / per_s + 2 * _TICK_S)
                sent[hash(value := prefix + padding)] += 1
                producer.post(topic, value, partition=partitions[number % len(partitions)])
                if now_s() - started_s > duration_s:
                    return

    async def receive(consumer: Consumer) -> None:
        async for batch in consumer.batches():
            arrivals_s.append(received_s := now_s())
            times_s = (in_flight.pop(each[: _NUMBER.size], None) for each in batch.values() if each)
            waits_s.extend(received_s - each for each in times_s if each is not None)

    async with (
        target.consumer(topic) as consumer,
        target.producer(**_BUFFER | options) as producer,
    ):
        await _warm_up(producer, topic, partitions)
        await _read_hashes(consumer, len(partitions))
        watch = Stopwatch(target.pids)
        async with in_background(receive(consumer)) as receiving:
            await send(producer)
            await producer.flush()
            if options.get("acks", "all") != "all":
                await _until_readable(target, topic, partitions, sent.total() + len(partitions))
            stored = await _record_count(target, topic, partitions) - len(partitions)
            deadline_s = now_s() + _TIMEOUT_S
            while in_flight and len(waits_s) < stored and not receiving.done():
                if now_s() > deadline_s:
                    raise ExperimentError(f"{len(in_flight):,} records never reached the consumer")
                await asyncio.sleep(_TICK_S)
        usage = watch.read()
    await verify_records(target, topic, sent)
    # A constant latency does not lower the rate, but a growing backlog does.
    elapsed_s = max(sent.total() / per_s, duration_s, arrivals_s[-1] - arrivals_s[0])
    volume = usage._replace(elapsed_s=elapsed_s).per_volume(sent.total() * record_bytes)
    return {**_percentiles(waits_s), **volume, "record_count": sent.total()}


async def verify_records(target: Target, topic: str, sent: Counter[int]) -> None:
    """Read a whole topic, and raise `ExperimentError` unless it holds exactly the sent values.

    `sent` counts the hashes of those values. The empty warm-up records are ignored.
    """
    partitions = list((await target.admin.describe_topic(topic)).partitions)
    async with target.consumer(topic) as consumer:
        found = await _read_hashes(consumer, await _record_count(target, topic, partitions))
    if found != sent:
        raise ExperimentError(
            f"of {sent.total():,} acknowledged records, {(sent - found).total():,} did not arrive; "
            f"{(found - sent).total():,} records were duplicated or unexpected"
        )


async def _read_hashes(consumer: Consumer, record_count: int) -> Counter[int]:
    """Count the hashes of the next `record_count` values, or of fewer if no more arrive."""
    found = Counter[int]()
    async for batch in consumer.batches(_TIMEOUT_S * 1000):
        found.update(map(hash, filter(None, batch.values())))
        record_count -= len(batch)
        if record_count <= 0:
            break
    return found


async def _paced(started_s: float, per_s: int, total: int) -> AsyncIterator[range]:
    """Yield the numbers of the records that have become due, about once per millisecond."""
    sent = 0
    while sent < total:
        await asyncio.sleep(_TICK_S)
        due = min(total, int((now_s() - started_s) * per_s))
        yield range(sent, due)
        sent = due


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
    deadline_s = now_s() + _TIMEOUT_S
    while now_s() < deadline_s:
        if await _record_count(target, topic, partitions) >= record_count:
            return
        await asyncio.sleep(2 * _TICK_S)
    raise ExperimentError(f"timed out waiting for the records in topic {topic} to become readable")


async def _record_count(target: Target, topic: str, partitions: Sequence[int]) -> int:
    latest = {TopicPartition(topic, each): LATEST for each in partitions}
    return sum(end.offset for end in (await target.admin.list_offsets(latest)).values())


def _percentiles(waits_s: Sequence[float]) -> dict[str, float]:
    p99_s = sorted(waits_s)[math.ceil(0.99 * len(waits_s)) - 1]
    return {"p50_ms": 1000 * statistics.median(waits_s), "p99_ms": 1000 * p99_s}

"""Measures `linger.ms` and `batch.size` for a stream of tiny records and for bulk writes."""

from collections.abc import AsyncIterator
from itertools import product
from typing import Final

from minikafka.experiments.answer import Answer, Bars, Claim, Lines
from minikafka.experiments.experiment import Experiment, Options, Venue, measurement
from minikafka.experiments.lab.loads import (
    BROKER_CPU,
    LATENCY,
    THROUGHPUT,
    produce_at_rate,
    produce_bulk,
)
from minikafka.experiments.lab.payloads import random_values
from minikafka.experiments.lab.target import open_target
from minikafka.experiments.table import Row, Table, ratio

_SETTINGS: Final = {"linger": "linger.ms", "batch": "batch.size (bytes)"}
_DEFAULT_BATCH: Final = 16_384
_HUGE_BATCH: Final = 1_000_000


@measurement(
    Venue.ANY_CLUSTER,
    {
        **_SETTINGS,
        "requests_s": "requests per second",
        "wire_bytes": "bytes sent per record",
        "broker_percent": "broker CPU (% of a core)",
        **LATENCY,
    },
)
async def sensors(options: Options) -> AsyncIterator[Row]:
    """10,000 readings of 20 bytes a second go to one partition, handed to the producer about once
    a millisecond. Latency is from `send` to the acknowledgement."""
    async with open_target(options) as target, target.topic() as topic:
        for linger, batch in product((0, 5, 20, 100), (_DEFAULT_BATCH, _HUGE_BATCH)):
            figures = await produce_at_rate(
                target,
                topic,
                bytes(20),
                10_000,
                0.8 * options.scale,
                linger_ms=linger,
                batch_bytes=batch,
            )
            yield {"linger": linger, "batch": batch, **figures}


@measurement(Venue.ANY_CLUSTER, {**_SETTINGS, **THROUGHPUT, **BROKER_CPU}, noisy=True)
async def bulk(options: Options) -> AsyncIterator[Row]:
    """Log records of 10 KiB go to one partition, uncompressed, as fast as one producer can. The
    last batch is flushed."""
    values = random_values(100, 10_240)
    async with open_target(options) as target:
        for linger, batch in product((0, 100), (_DEFAULT_BATCH, 65_536, 262_144, _HUGE_BATCH)):
            async with target.topic() as topic:
                figures = await produce_bulk(
                    target, topic, values, 50 * options.scale, linger_ms=linger, batch_bytes=batch
                )
            yield {"linger": linger, "batch": batch, **figures}


def explain(sensors: Table, bulk: Table) -> Answer:
    """Build the answer, which compares small, moderate and extreme values of both settings."""
    none, five, twenty, extreme = (sensors.row(ms, _HUGE_BATCH) for ms in (0, 5, 20, 100))
    small, large, huge = (bulk.row(0, size) for size in (_DEFAULT_BATCH, 262_144, _HUGE_BATCH))
    lingering = bulk.row(100, _HUGE_BATCH)
    saved = ratio(none.requests_s - twenty.requests_s, none.requests_s - extreme.requests_s)
    small_s, large_s, huge_s = (1 / each.mb_s for each in (small, large, huge))
    faster = ratio(small_s - large_s, small_s - min(large_s, huge_s))
    return Answer(
        summary="""Small records gain from `linger.ms` up to 5–20 ms; waiting 100 ms adds little but
            latency. Bulk data gains from `batch.size`, most of it by 256 KiB.""",
        finding=f"""The sensors cause {none.requests_s} requests a second without lingering,
            {five.requests_s} with 5 ms and {twenty.requests_s} with 20 ms. With 100 ms and
            1,000,000 bytes it is {extreme.requests_s}, and the median record waits
            {extreme.p50_ms} ms instead of {none.p50_ms}. Such a batch never fills: 100 ms of
            readings are {ratio(extreme.wire_bytes * 1_000, 1_024)} KiB. The log records reach
            {small.mb_s} MB/s with 16 KiB batches, which hold just one of them, {large.mb_s} MB/s
            with 256 KiB and {huge.mb_s} MB/s with 1,000,000 bytes. Adding 100 ms of lingering
            gives {lingering.mb_s} MB/s.""",
        advice="""A batch leaves when it is full or when `linger.ms` is over, so only one of the
            two settings matters at a time. Multiply the bytes per second of one partition by the
            delay that you can afford. If that is less than `batch.size`, tune `linger.ms`;
            otherwise tune `batch.size`, and keep it below the topic's `max.message.bytes`. Over a
            real network a request takes longer, and large batches keep paying for longer.""",
        charts=[
            Bars("Sensors: requests saved by lingering", sensors, "linger", "requests_s", "batch"),
            Bars("Sensors: the price in latency", sensors, "linger", "p50_ms", "batch"),
            Lines("Bulk: throughput by batch size", bulk, "batch", "mb_s", "linger", log_x=True),
        ],
        claims=[
            Claim("20 ms save most of the requests that 100 ms save (share)", saved, at_least=0.8),
            Claim("100 ms delay the median record (ms)", extreme.p50_ms - none.p50_ms, at_least=30),
            Claim("256 KiB beat 16 KiB (factor)", ratio(large.mb_s, small.mb_s), at_least=1.3),
            Claim("256 KiB save most of the time that can be saved (share)", faster, at_least=0.8),
            Claim("Bulk ignores lingering (factor)", ratio(lingering.mb_s, huge.mb_s), 0.6, 1.5),
        ],
    )


EXPERIMENT: Final = Experiment(
    name="batching",
    question="Where does the gain of `linger.ms` and `batch.size` stop?",
    expectation="""Every request has a fixed cost, so larger batches should help until that cost
        is small beside the cost of the bytes.""",
    measurements=(sensors, bulk),
    explain=explain,
    quick_s=15,
    full_s=70,
)

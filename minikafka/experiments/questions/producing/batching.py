"""Measures `linger.ms` and `batch.size` for a stream of tiny records and for bulk writes."""

from collections.abc import AsyncIterator
from itertools import product
from typing import Final

from minikafka.experiments.answer import Answer, Bars, Claim, Lines
from minikafka.experiments.experiment import Environment, Experiment, Options, measurement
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
    Environment.ANY_CLUSTER,
    {
        **_SETTINGS,
        "requests_s": "requests per second",
        "wire_bytes": "bytes sent per record",
        "broker_percent": "broker CPU (% of a core)",
        **LATENCY,
    },
)
async def sensors(options: Options) -> AsyncIterator[Row]:
    """This measurement shows how batching affects the request rate and latency of small records.

    Every second, a producer writes 10,000 sensor readings of 20 bytes each to one partition. The
    application passes readings to the producer about once per millisecond. Latency is the time from
    `send` to the acknowledgement.
    """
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


@measurement(Environment.ANY_CLUSTER, {**_SETTINGS, **THROUGHPUT, **BROKER_CPU}, noisy=True)
async def bulk(options: Options) -> AsyncIterator[Row]:
    """This measurement shows how batching affects the throughput of bulk writes.

    One producer writes uncompressed 10 KiB records to one partition as fast as it can. The last
    batch is flushed without waiting for `linger.ms`.
    """
    values = random_values(100, 10_240)
    async with open_target(options) as target:
        for linger, batch in product((0, 100), (_DEFAULT_BATCH, 65_536, 262_144, _HUGE_BATCH)):
            async with target.topic() as topic:
                figures = await produce_bulk(
                    target, topic, values, 50 * options.scale, linger_ms=linger, batch_bytes=batch
                )
            yield {"linger": linger, "batch": batch, **figures}


def _charts(sensors: Table, bulk: Table) -> list[Bars | Lines]:
    return [
        Bars("Small records: request rate by linger.ms", sensors, "linger", "requests_s", "batch"),
        Bars("Small records: latency by linger.ms", sensors, "linger", "p50_ms", "batch"),
        Lines("Bulk writes: throughput by batch size", bulk, "batch", "mb_s", "linger", log_x=True),
    ]


def explain(sensors: Table, bulk: Table) -> Answer:
    none, five, twenty, extreme = (sensors.row(ms, _HUGE_BATCH) for ms in (0, 5, 20, 100))
    small, large, huge = (bulk.row(0, size) for size in (_DEFAULT_BATCH, 262_144, _HUGE_BATCH))
    lingering = bulk.row(100, _HUGE_BATCH)
    saved = ratio(none.requests_s - twenty.requests_s, none.requests_s - extreme.requests_s)
    small_s, large_s, huge_s = (1 / each.mb_s for each in (small, large, huge))
    faster = ratio(small_s - large_s, small_s - min(large_s, huge_s))
    return Answer(
        summary="""Small records benefit from a `linger.ms` of up to 5–20 ms. Waiting 100 ms adds
            latency and saves few additional requests. Bulk writes benefit from a larger
            `batch.size`, and 256 KiB gives most of that benefit.""",
        finding=f"""A stream of small sensor readings causes {none.requests_s} requests a second
            with `linger.ms=0`, {five.requests_s} with 5 ms, and {twenty.requests_s} with 20 ms.
            With 100 ms and a batch size of 1,000,000 bytes, it causes {extreme.requests_s} requests
            a second, but the median latency is {extreme.p50_ms} ms instead of {none.p50_ms} ms. A
            batch of that size never fills, because 100 ms of readings take only
            {ratio(extreme.wire_bytes * 1_000, 1_024)} KiB.

            Bulk writes of 10 KiB records reach {small.mb_s} MB/s with 16 KiB batches, which hold
            only one record each. They reach {large.mb_s} MB/s with 256 KiB batches and {huge.mb_s}
            MB/s with batches of 1,000,000 bytes. With that largest size and `linger.ms=100`, they
            reach {lingering.mb_s} MB/s.""",
        advice="""The producer sends a batch when it is full or when `linger.ms` has passed, so only
            one of the two settings matters at a time. Multiply the bytes per second of one
            partition by the delay that you can accept. If the result is less than `batch.size`,
            tune `linger.ms`. Otherwise tune `batch.size`, and keep it below the topic's
            `max.message.bytes`. Requests take longer over a real network, so even larger batches
            are useful there.""",
        charts=_charts(sensors, bulk),
        claims=[
            Claim(
                "A linger of 20 ms saves most of the requests that a linger of 100 ms saves. The "
                "ratio of the two savings was {}",
                saved,
                at_least=0.8,
            ),
            Claim(
                "A linger of 100 ms raises the median latency. The latency was {} ms higher than "
                "with no linger",
                extreme.p50_ms - none.p50_ms,
                at_least=30,
            ),
            Claim(
                "Bulk writes are faster with 256 KiB batches than with 16 KiB batches. The "
                "throughput was {} times as high",
                ratio(large.mb_s, small.mb_s),
                at_least=1.3,
            ),
            Claim(
                "Raising the batch size from 16 KiB to 256 KiB saves most of the time that any "
                "tested batch size saves. The ratio of the two savings was {}",
                faster,
                at_least=0.8,
            ),
            Claim(
                "`linger.ms` has little effect on bulk writes. With a linger of 100 ms, the "
                "throughput was {} times that with no linger",
                ratio(lingering.mb_s, huge.mb_s),
                0.6,
                1.5,
            ),
        ],
    )


EXPERIMENT: Final = Experiment(
    name="batching",
    question="How far is it worth raising `linger.ms` and `batch.size`?",
    expectation="""Every request has a fixed cost, so larger batches should help until that cost is
        small compared with the cost of transferring the data.""",
    measurements=(sensors, bulk),
    explain=explain,
    quick_s=15,
    full_s=70,
)

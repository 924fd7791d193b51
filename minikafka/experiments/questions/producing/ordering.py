"""Measures how in-flight requests and idempotence affect throughput, ordering and duplicates."""

from collections.abc import AsyncIterator, Sequence
from itertools import accumulate, product
from typing import Final

from minikafka.experiments.answer import Answer, Bars, Claim
from minikafka.experiments.experiment import Environment, Experiment, Options, measurement
from minikafka.experiments.lab.loads import (
    THROUGHPUT,
)
from minikafka.experiments.lab.meters import Stopwatch
from minikafka.experiments.table import Row, Table, ratio
from minikafka.testing import Cluster
from minikafka_client import Producer

_SETTINGS: Final = {"in_flight": "max.in.flight", "idempotence": "idempotence"}
_CASES: Final = tuple(product((1, 5), ("off", "on")))
_BATCH_BYTES: Final = 16_384
_BURST_RECORDS: Final = 150


@measurement(
    Environment.TEST_KIT,
    {
        **_SETTINGS,
        **THROUGHPUT,
        "swaps": "records out of order",
        "duplicates": "duplicate records",
        "missing": "missing records",
    },
)
async def retries(options: Options) -> AsyncIterator[Row]:
    """This measurement counts the records that producer retries reorder, duplicate or lose.

    A producer writes numbered 1 KiB records to one partition in 16 KiB batches. The link has a
    round trip of 10 ms. Throughput is measured first, without errors. The broker then rejects three
    requests with a retriable error, and drops the responses to three other requests after writing
    their records.
    """
    async with Cluster() as kafka:
        await kafka.aio.faults.slow(latency=0.005, peers="clients")
        for in_flight, idempotence in _CASES:
            async with Producer(
                kafka.bootstrap,
                max_in_flight=in_flight,
                enable_idempotence=idempotence == "on",
                batch_bytes=_BATCH_BYTES,
                retry_backoff_ms=10,
            ) as producer:
                topic = await kafka.aio.create_topic(f"{in_flight}-{idempotence}", 1)
                figures = await _write_through_faults(kafka, producer, topic, options.scale)
            yield {"in_flight": in_flight, "idempotence": idempotence, **figures}


async def _write_through_faults(kafka: Cluster, producer: Producer, topic: str, scale: int) -> Row:
    sent = 0

    async def send(count: int) -> None:
        nonlocal sent
        await producer.send_many(topic, [b"%1024d" % n for n in range(sent, sent + count)])
        sent += count

    await send(1)
    watch = Stopwatch()
    await send(900 * scale)
    speed = watch.read().per_volume(900 * scale * 1_024)
    for _ in range(3):
        with kafka.faults.error("Produce", "NOT_ENOUGH_REPLICAS", skip=2, count=1):
            await send(_BURST_RECORDS)
        with kafka.faults.drop_response("Produce", disconnect=True, skip=2, count=1):
            await send(_BURST_RECORDS)
    stored = [int(record.value or b"") for record in await kafka.aio.records(topic)]
    return {**speed, **count_anomalies(stored, sent)}


def count_anomalies(stored: Sequence[int], sent: int) -> dict[str, int]:
    """Count the reordered, duplicated and missing records in a log of numbered records.

    A correct log contains the numbers 0 to `sent - 1` in order. A record counts as reordered if its
    first copy comes after a record that was sent later.
    """
    firsts = list(dict.fromkeys(stored))
    return {
        "swaps": sum(n < newest for n, newest in zip(firsts, accumulate(firsts, max), strict=True)),
        "duplicates": len(stored) - len(firsts),
        "missing": sent - len(firsts),
    }


def _charts(retries: Table) -> list[Bars]:
    return [
        Bars("Throughput with a round trip of 10 ms", retries, "in_flight", "mb_s", "idempotence"),
        Bars("Records out of order after retries", retries, "in_flight", "swaps", "idempotence"),
        Bars("Duplicate records after retries", retries, "in_flight", "duplicates", "idempotence"),
    ]


def explain(retries: Table) -> Answer:
    serial, unsafe, safe = retries.row(1, "off"), retries.row(5, "off"), retries.row(5, "on")
    return Answer(
        summary="""An idempotent producer preserves order and avoids duplicates at full speed.
            Allowing only one request in flight also preserves order, but it is slow and does not
            prevent duplicates.""",
        finding=f"""With five requests in flight and no idempotence, the producer reaches
            {unsafe.mb_s} MB/s. Its retries leave {unsafe.swaps} records out of order and
            {unsafe.duplicates} duplicates. With one request in flight, it reaches {serial.mb_s}
            MB/s, with {serial.swaps} records out of order and {serial.duplicates} duplicates. With
            five requests in flight and idempotence, it reaches {safe.mb_s} MB/s, with {safe.swaps}
            records out of order and {safe.duplicates} duplicates.""",
        advice="""Leave idempotence enabled and `max.in.flight.requests.per.connection` at 5. The
            advice to allow only one request in flight predates sequence numbers (KIP-98). With
            sequence numbers, the broker rejects a batch that arrives too early and recognizes a
            batch that arrives twice. This guarantee covers only one producer's retries to one
            partition. If your application sends a record again, the broker treats it as a new
            record.""",
        charts=_charts(retries),
        claims=[
            Claim(
                "Idempotence prevents reordering and duplicates. With idempotence, {} records "
                "were reordered or duplicated",
                safe.swaps + safe.duplicates,
                at_most=0,
            ),
            Claim(
                "Idempotence costs little or no throughput. The throughput was {} times that "
                "without idempotence",
                ratio(safe.mb_s, unsafe.mb_s),
                at_least=0.8,
            ),
            Claim(
                "With five requests in flight and no idempotence, retries reorder records. In "
                "this run, {} records were out of order",
                unsafe.swaps,
                at_least=1,
            ),
            Claim(
                "With one request in flight, retries do not reorder records. In this run, {} "
                "records were out of order",
                serial.swaps,
                at_most=0,
            ),
            Claim(
                "With one request in flight and no idempotence, retries write duplicates. In this "
                "run, {} records were duplicates",
                serial.duplicates,
                at_least=1,
            ),
            Claim(
                "A producer is faster with five requests in flight than with one. The throughput "
                "was {} times as high",
                ratio(safe.mb_s, serial.mb_s),
                at_least=2,
            ),
            Claim(
                "None of the tested settings loses records. The largest loss was {} records",
                retries.largest("missing"),
                at_most=0,
            ),
        ],
    )


EXPERIMENT: Final = Experiment(
    name="ordering",
    question="Does preserving order reduce throughput?",
    expectation="""With one request in flight, the producer should send one batch per round trip.
        With five requests in flight, a retried batch should be written after later batches unless
        the broker checks sequence numbers.""",
    measurements=(retries,),
    explain=explain,
    quick_s=6,
    full_s=12,
)

"""Measures how in-flight requests and idempotence affect throughput, ordering and duplicates."""

from collections.abc import AsyncIterator, Sequence
from itertools import accumulate, product
from typing import Final

from minikafka.experiments.answer import Answer, Bars, Claim
from minikafka.experiments.experiment import Experiment, Options, Venue, measurement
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
    Venue.TEST_KIT,
    {
        **_SETTINGS,
        **THROUGHPUT,
        "swaps": "records overtaken",
        "duplicates": "duplicate records",
        "missing": "missing records",
    },
)
async def retries(options: Options) -> AsyncIterator[Row]:
    """Numbered records of 1 KiB go to one partition in 16 KiB batches, over a link with a round
    trip of 10 ms. Throughput is measured without errors. Then, three times each, the broker refuses
    a request with a retriable error, and loses the response to one that it has written."""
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
    """Count the reordered, duplicated and missing records of a log that should be `range(sent)`.

    A record counts as reordered if its first copy comes after a record that was sent later.
    """
    firsts = list(dict.fromkeys(stored))
    return {
        "swaps": sum(n < newest for n, newest in zip(firsts, accumulate(firsts, max), strict=True)),
        "duplicates": len(stored) - len(firsts),
        "missing": sent - len(firsts),
    }


def explain(retries: Table) -> Answer:
    """Build the answer, which compares idempotence, one request in flight, and neither."""
    serial, unsafe, safe = retries.row(1, "off"), retries.row(5, "off"), retries.row(5, "on")
    return Answer(
        summary="""Not with idempotence: it keeps order and removes duplicates at full speed.
            `max.in.flight=1` keeps order too, but is slow and still writes duplicates.""",
        finding=f"""Five requests in flight without idempotence reach {unsafe.mb_s} MB/s, and the
            retries leave {unsafe.swaps} records out of order and {unsafe.duplicates} duplicates.
            One request in flight has {serial.swaps} out of order, but {serial.duplicates}
            duplicates, and reaches {serial.mb_s} MB/s. Five with idempotence reach {safe.mb_s}
            MB/s with {safe.swaps} out of order and {safe.duplicates} duplicates.""",
        advice="""Leave idempotence on and `max.in.flight.requests.per.connection` at 5. The advice
            to use 1 is older than sequence numbers (KIP-98), with which the broker refuses a batch
            that comes too early and recognizes one that comes twice. The guarantee covers the
            retries of one producer to one partition. A record that your application sends again
            is a new record.""",
        charts=[
            Bars(
                "Throughput at a round trip of 10 ms", retries, "in_flight", "mb_s", "idempotence"
            ),
            Bars("Out of order after retries", retries, "in_flight", "swaps", "idempotence"),
            Bars("Written twice after retries", retries, "in_flight", "duplicates", "idempotence"),
        ],
        claims=[
            Claim(
                "Idempotence has no swaps or duplicates", safe.swaps + safe.duplicates, at_most=0
            ),
            Claim("It keeps the speed (factor)", ratio(safe.mb_s, unsafe.mb_s), at_least=0.8),
            Claim("Five in flight without it swap records", unsafe.swaps, at_least=1),
            Claim("One in flight swaps no records", serial.swaps, at_most=0),
            Claim("One in flight duplicates records", serial.duplicates, at_least=1),
            Claim("Five are faster than one (factor)", ratio(safe.mb_s, serial.mb_s), at_least=2),
            Claim("No setting loses records", retries.largest("missing"), at_most=0),
        ],
    )


EXPERIMENT: Final = Experiment(
    name="ordering",
    question="Does order cost throughput?",
    expectation="""One request at a time should allow one batch per round trip. With five, a
        retried batch should fall behind the others unless the broker checks sequence numbers.""",
    measurements=(retries,),
    explain=explain,
    quick_s=6,
    full_s=12,
)

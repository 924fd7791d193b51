"""Shows what happens to in-flight batches when the broker rejects an earlier batch."""

import asyncio
from collections.abc import AsyncIterator, Iterator
from itertools import product
from typing import Final

from minikafka.experiments.answer import TRANSCRIPT, Answer, Claim, Messages
from minikafka.experiments.experiment import Experiment, Options, Venue, measurement
from minikafka.experiments.lab.raw_producer import RawProducer
from minikafka.experiments.lab.world import Transcript, World, simulate
from minikafka.experiments.table import Row, Table
from minikafka.testing import Cluster
from minikafka_client import Producer

_ERRORS: Final = {"retriable": "NOT_ENOUGH_REPLICAS", "final": "INVALID_RECORD"}


@measurement(Venue.SIMULATION, TRANSCRIPT)
def transcript(options: Options) -> Iterator[Row]:
    """A scripted idempotent producer sends batch A, then B and C together, then C again in a new
    epoch. B is larger than the topic allows. The responses are the broker's."""
    yield from simulate(_converse)


async def _converse(world: World) -> list[Row]:
    await world.create_topic(configs={"max.message.bytes": "1000"})
    producer = await RawProducer.connect(world)
    log = Transcript(world)

    async def send(name: str, epoch: int, sequence: int, size_bytes: int = 10) -> None:
        log.add("producer", "broker", f"{name}: epoch {epoch}, sequence {sequence}")
        error, offset = await producer.send(bytes(size_bytes), sequence, epoch)
        log.add("broker", "producer", f"{name}: {error.name if error else f'offset {offset}'}")

    await send("A", 0, 0)
    await asyncio.gather(send("B", 0, 1, size_bytes=2_000), send("C", 0, 2))
    await send("C", 1, 0)
    return log.rows


@measurement(
    Venue.TEST_KIT,
    {
        "error": "error for B",
        "idempotence": "idempotence",
        "log": "the log",
        "failed": "reported as failed",
    },
)
async def outcomes(options: Options) -> AsyncIterator[Row]:
    """The SDK sends batch A, then B to E together. The broker refuses B once, with
    NOT_ENOUGH_REPLICAS (retriable) or INVALID_RECORD (final)."""
    async with Cluster() as kafka:
        for (kind, code), idempotence in product(_ERRORS.items(), ("on", "off")):
            topic = await kafka.aio.create_topic(f"{kind}-{idempotence}", 1)
            async with Producer(
                kafka.bootstrap, enable_idempotence=idempotence == "on", batch_bytes=1
            ) as producer:
                await producer.send(topic, b"A")
                with kafka.faults.error("Produce", code, count=1):
                    deliveries = {name: producer.send(topic, name.encode()) for name in "BCDE"}
                    await asyncio.gather(*deliveries.values(), return_exceptions=True)
            log = b" ".join(record.value or b"" for record in await kafka.aio.records(topic))
            failed = " ".join(name for name, each in deliveries.items() if each.failure) or "none"
            yield {"error": kind, "idempotence": idempotence, "log": log.decode(), "failed": failed}


def explain(transcript: Table, outcomes: Table) -> Answer:
    """Build the answer from the order of the log after each kind of error."""
    logs = {(row["error"], row["idempotence"]): row["log"] for row in outcomes.rows}
    kept, swapped, gap = logs["retriable", "on"], logs["retriable", "off"], logs["final", "on"]
    refusals = transcript.where(message="C: OUT_OF_ORDER_SEQUENCE_NUMBER").rows
    return Answer(
        summary="""With idempotence the broker refuses them too, and the producer sends them again
            in order. If the failure is final, they are written without the failed batch.""",
        finding=f"""After B has failed, the broker still expects B's sequence number and refuses C.
            If B can be retried, the log ends up as {kept}; without idempotence nothing holds the
            others back, and it is {swapped}. If B's error is final, its number will never be used.
            The producer then starts a new epoch and numbers the rest from zero (KIP-360), and the
            log is {gap}.""",
        advice="""Idempotence (KIP-98) promises order and no duplicates, but not that there are no
            gaps. By the time your code hears that B has failed, C may be in the log. If C makes no
            sense without B, wait for B's acknowledgement before you send C, or put both into one
            transaction.""",
        charts=[Messages("B fails for good while C is in flight", transcript)],
        claims=[
            Claim("The broker refuses the batch behind a failed one", bool(refusals)),
            Claim("A retry with idempotence keeps the order", kept == "A B C D E"),
            Claim("A retry without it does not", swapped != "A B C D E"),
            Claim("A final error leaves a gap", gap == "A C D E"),
        ],
    )


EXPERIMENT: Final = Experiment(
    name="failed-batch",
    question="What becomes of the batches behind one that failed?",
    expectation="They are already on the wire, so only the broker can keep them from overtaking.",
    measurements=(transcript, outcomes),
    explain=explain,
    quick_s=1,
    full_s=1,
)

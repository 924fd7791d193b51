"""Shows what happens to in-flight batches when the broker rejects an earlier batch."""

import asyncio
from collections.abc import AsyncIterator, Iterator
from itertools import product
from typing import Final

from minikafka.experiments.answer import TRANSCRIPT, Answer, Claim, SequenceDiagram
from minikafka.experiments.experiment import Environment, Experiment, Options, measurement
from minikafka.experiments.lab.raw_producer import RawProducer
from minikafka.experiments.lab.simulated_cluster import SimulatedCluster, Transcript, simulate
from minikafka.experiments.table import Row, Table
from minikafka.testing import Cluster
from minikafka_client import Producer

_ERRORS: Final = {"retriable": "NOT_ENOUGH_REPLICAS", "final": "INVALID_RECORD"}


@measurement(Environment.SIMULATION, TRANSCRIPT)
def transcript(options: Options) -> Iterator[Row]:
    """This measurement lists a broker's responses to the batches around a rejected batch.

    A scripted idempotent producer sends batch A, and then batches B and C together. B is larger
    than the topic allows. At the end, the producer resends C in a new epoch. The responses come
    from a real broker.
    """
    yield from simulate(_send_batches)


async def _send_batches(cluster: SimulatedCluster) -> list[Row]:
    await cluster.create_topic(configs={"max.message.bytes": "1000"})
    producer = await RawProducer.connect(cluster)
    log = Transcript(cluster)

    async def send(name: str, epoch: int, sequence: int, size_bytes: int = 10) -> None:
        log.add("producer", "broker", f"{name}: epoch {epoch}, sequence {sequence}")
        error, offset = await producer.send(bytes(size_bytes), sequence, epoch)
        log.add("broker", "producer", f"{name}: {error.name if error else f'offset {offset}'}")

    await send("A", 0, 0)
    await asyncio.gather(send("B", 0, 1, size_bytes=2_000), send("C", 0, 2))
    await send("C", 1, 0)
    return log.rows


@measurement(
    Environment.ORDER,
    {
        "error": "error for B",
        "idempotence": "idempotence",
        "log": "batches in the log",
        "failed": "reported as failed",
    },
)
async def outcomes(options: Options) -> AsyncIterator[Row]:
    """This measurement shows which batches reach the log after one batch is rejected.

    The SDK sends batch A, and then batches B to E together. The broker rejects B once, with
    NOT_ENOUGH_REPLICAS (retriable) or INVALID_RECORD (non-retriable).
    """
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
    logs = {(row["error"], row["idempotence"]): row["log"] for row in outcomes.rows}
    kept, swapped, gap = logs["retriable", "on"], logs["retriable", "off"], logs["final", "on"]
    rejections = transcript.where(message="C: OUT_OF_ORDER_SEQUENCE_NUMBER").rows
    return Answer(
        summary="""With idempotence, the broker rejects the later batches too, and the producer
            resends them in order. If the error is not retriable, the later batches are written
            without the failed batch.""",
        finding=f"""After batch B has failed, the broker still expects B's sequence number, so it
            rejects batch C. If B can be retried, the log ends up as {kept}. Without idempotence,
            the broker accepts the later batches immediately, and the log is {swapped}. If B's error
            is not retriable, its sequence number will never be used. The producer then starts a new
            epoch and renumbers the remaining batches from zero (KIP-360), and the log is {gap}.""",
        advice="""Idempotence (KIP-98) guarantees order and prevents duplicates, but it does not
            prevent gaps. By the time your code learns that batch B has failed, the next batch, C,
            may already be in the log. If C depends on B, wait for B's acknowledgement before you
            send C, or send both in one transaction.""",
        charts=[SequenceDiagram("B fails permanently while C is in flight", transcript)],
        claims=[
            Claim(
                "With idempotence, the broker rejects the batch that follows a failed batch",
                bool(rejections),
            ),
            Claim(
                "A retry with idempotence preserves the order of the batches", kept == "A B C D E"
            ),
            Claim(
                "A retry without idempotence changes the order of the batches",
                swapped != "A B C D E",
            ),
            Claim(
                "After a non-retriable error, the log contains the later batches but not the "
                "failed batch",
                gap == "A C D E",
            ),
        ],
    )


EXPERIMENT: Final = Experiment(
    name="failed-batch",
    question="What happens to in-flight batches when an earlier batch fails?",
    expectation="""When a batch fails, the producer has already sent the later batches, so only the
        broker can stop them from overtaking the failed batch.""",
    measurements=(transcript, outcomes),
    explain=explain,
    quick_s=1,
    full_s=1,
    labels={"final": "non-retriable"},
)

"""Two step-by-step demonstrations for the console of what a producer's retry does to a log, with
and without idempotence.

A producer would not wait with its retry for as long as a user may read. Each failure therefore runs
to its end at once, and two steps then show the snapshots from before and after the retry.
"""

from typing import Any, Final

from minikafka.console.arguments import Json
from minikafka.console.watching.history import TimelineEvent
from minikafka.console.what_if.clients import PATIENT
from minikafka.console.what_if.script import Scene, Step, Steps
from minikafka.console.what_if.stage import Stage
from minikafka_client import Producer

_PLAIN: Final = 0
_IDEMPOTENT: Final = 1
"""Each kind of producer has its own partition, so that the diagram can compare their logs."""
_CLIENT: Final = "retrying-producer"
_PADDING: Final = {"padding": bytes(1000)}
_BATCH_BYTES: Final = 2500
"""With its padding, a third record does not fit into a batch."""
_PROLOGUE: Final = "producer, leader, offset, acknowledge"
_LINKS: Final = {
    "ordering": "Measured: does order cost throughput?",
    "batching": "Measured: how large should a batch be?",
}


async def _prepare(stage: Stage) -> Json:
    stage.captions = {
        _PLAIN: "producer without idempotence",
        _IDEMPOTENT: "producer with idempotence",
    }
    await stage.create_topic([[stage.controller]] * 2, min_in_sync=1)
    return await stage.still(0, 0)


async def _start_producer(stage: Stage, partition: int) -> Producer:
    producer = await stage.clients.producer(
        "all",
        enable_idempotence=partition == _IDEMPOTENT,
        client_id=_CLIENT,
        batch_bytes=_BATCH_BYTES,
        on_failure=lambda *_: None,  # The restart abandons a record, which needs no warning.
        **PATIENT,
    )
    # Records that have to wait for the metadata might be divided into other batches.
    await producer.partitions(stage.topic)
    return producer


async def _still(stage: Stage, batch_count: int, *logs: str) -> Json:
    """Return a snapshot after `batch_count` batches, in which the partitions hold `logs`."""

    def is_reached(picture: Json) -> bool:
        found = ("".join(r["label"] for r in each["records"]) for each in picture["partitions"])
        return tuple(found) == logs and len(picture["batches"]) == batch_count

    return await stage.still(*map(len, logs), showing=is_reached)


async def _lose_acknowledgement(
    stage: Stage, producer: Producer, partition: int, name: str
) -> None:
    await stage.faults.on_requests(
        "drop", lambda faults: faults.drop_response("Produce", client=_CLIENT, count=1)
    )
    stage.clients.burst(producer, partition, name)
    stage.note(
        TimelineEvent("bad", f"The acknowledgement of {name} in partition {partition} is lost.")
    )


async def _send_a_and_b(stage: Stage, partition: int) -> Producer:
    await stage.faults.watch_batches(_CLIENT)
    producer = await _start_producer(stage, partition)
    await stage.until("A is acknowledged", stage.clients.burst(producer, partition, "A").done)
    await _lose_acknowledgement(stage, producer, partition, "B")
    return producer


async def _lost_acknowledgement(stage: Stage) -> Steps:
    await _prepare(stage)
    await _send_a_and_b(stage, _PLAIN)
    before = await _still(stage, 2, "AB", "")
    await stage.faults.heal("drop")
    after = await _still(stage, 3, "ABB", "")
    yield Step(
        "B is stored, but its producer does not know",
        "A producer without idempotence has sent A and then B to partition 0, each in its own "
        "batch. The leader stored both, but the network lost the acknowledgement of B. To the "
        "producer, this looks the same as if B had never arrived. If it gave up, B might be "
        "missing, so it will retry.",
        "See the retry",
        before,
    )
    stage.note(TimelineEvent("warn", "The producer retries B, and the leader stores it again."))
    yield Step(
        "Without idempotence, the retry stores B twice",
        "The producer has sent B again. Nothing in the batch says that it is a retry, and the "
        "leader never compares the contents of records. The application sent B once and saw no "
        "error, but B is now at offsets 1 and 2. If B is a payment, the customer pays twice.",
        "Repeat with idempotence",
        after,
    )

    producer = await _send_a_and_b(stage, _IDEMPOTENT)
    before = await _still(stage, 2, "ABB", "AB")
    await stage.faults.heal("drop")
    after = await _still(stage, 3, "ABB", "AB")
    retry = after["batches"][-1]
    yield Step(
        "With idempotence, each batch carries two numbers",
        "A producer with idempotence has sent A and B to partition 1. It got producer id "
        f"{retry['producerId']} when it started, and it gave A sequence number 0 and B sequence "
        "number 1. The leader remembers these numbers. Again, the acknowledgement of B is lost.",
        "See the retry",
        before,
    )
    stage.note(TimelineEvent("good", "The producer retries B, and the leader recognizes it."))
    yield Step(
        "The leader recognizes the retry, and B is stored once",
        f"The retry has the same producer id, {retry['producerId']}, and the same sequence number, "
        f"{retry['sequence']}. The leader already has that batch, so it stored nothing, and "
        f"returned the offset that B got the first time: {retry['offset']}. Next, the producer "
        "will send C, get no acknowledgement, and restart before it can retry.",
        "Send C, then restart",
        after,
    )
    yield await _restart(stage, producer)


async def _restart(stage: Stage, producer: Producer) -> Step:
    await _lose_acknowledgement(stage, producer, _IDEMPOTENT, "C")
    await _still(stage, 4, "ABB", "ABC")
    await producer.close(timeout_ms=0)
    stage.note(TimelineEvent("warn", "The producer restarts, and the application sends C again."))
    stage.clients.burst(await _start_producer(stage, _IDEMPOTENT), _IDEMPOTENT, "C")
    picture = await _still(stage, 5, "ABB", "ABCC")
    old, new = (each["producerId"] for each in picture["batches"][-2:])
    return Step(
        "After a restart, C is stored twice despite idempotence",
        "The application never learned that C was stored, so it sent C again after the restart. "
        f"The restarted producer has producer id {new} instead of {old}, and its sequence numbers "
        "begin at 0 again. To the leader, this is a new record from another producer.",
        still=picture,
    )


async def _fail_second_batch(stage: Stage, partition: int) -> None:
    """Send four batches, fail the second, and hold back its retry until the fault "hold" ends.

    The SDK sends the first batch alone, and the other three as soon as that one is acknowledged. It
    retries only when it has all of their responses.
    """
    await stage.faults.watch_batches(_CLIENT)
    producer = await _start_producer(stage, partition)
    once: dict[str, Any] = {"client": _CLIENT, "count": 1}
    await stage.faults.on_requests(
        "fail", lambda faults: faults.error("Produce", "KAFKA_STORAGE_ERROR", skip=1, **once)
    )
    await stage.faults.on_requests(
        "hold", lambda faults: faults.delay_response("Produce", "1h", skip=3, **once)
    )
    stage.clients.burst(producer, partition, *"ABCDEFGH", headers=_PADDING)
    why = "The scene makes the leader respond with KAFKA_STORAGE_ERROR once."
    stage.note(TimelineEvent("bad", f"Batch CD fails in partition {partition}.", why))


async def _failed_batch(stage: Stage) -> Steps:
    yield Step(
        "Records travel in batches, several at a time",
        "An application will send the records A to H, in this order. Here, two records fill a "
        "batch, so the producer makes four: AB, CD, EF and GH. Waiting for each acknowledgement "
        "would be slow, so after AB it will have the other three in flight together. CD will "
        "fail once, as if the leader's disk were full for a moment.",
        "Send without idempotence",
        await _prepare(stage),
    )
    await _fail_second_batch(stage, _PLAIN)
    before = await _still(stage, 4, "ABEFGH", "")
    await stage.faults.heal("hold")
    after = await _still(stage, 5, "ABEFGHCD", "")
    yield Step(
        "Without idempotence, later batches overtake the failed one",
        "The leader stored AB, and CD failed. EF and GH were already in flight, so the producer "
        "could not hold them back. Nothing in them says that another batch should come first, so "
        "the leader stored them right after AB.",
        "See the retry",
        before,
    )
    stage.note(TimelineEvent("warn", "The producer retries CD, which is stored last."))
    yield Step(
        "The retry succeeds, but the order is wrong",
        "A log grows only at its end, so C and D now come after H. Every record is stored once, "
        "and the application saw no error. But if C opens an account and E closes it, every "
        "consumer sees the account closed before it is opened.",
        "Repeat with idempotence",
        after,
    )

    await _fail_second_batch(stage, _IDEMPOTENT)
    before = await _still(stage, 4, "ABEFGHCD", "AB")
    await stage.faults.heal("hold")
    after = await _still(stage, 7, "ABEFGHCD", "ABCDEFGH")
    yield Step(
        "With idempotence, the leader refuses the later batches",
        "A producer with idempotence has sent the same batches to partition 1, and CD failed "
        "again. AB had the sequence numbers 0 and 1, so the leader expects 2 next from this "
        "producer id. EF starts at 4 and GH at 6, so the leader refused both with "
        "OUT_OF_ORDER_SEQUENCE_NUMBER.",
        "See the retries",
        before,
    )
    stage.note(TimelineEvent("good", "The producer retries CD, EF and GH, in this order."))
    yield Step(
        "The retries keep the order",
        "The producer has retried CD, EF and GH with the same sequence numbers as before. This "
        "time, each batch began with the number that the leader expected. The application saw "
        "none of the errors, and partition 1 holds A to H in order.",
        still=after,
    )


LOST_ACKNOWLEDGEMENT: Final = Scene(
    "lost-acknowledgement",
    "An acknowledgement is lost",
    "A message arrives, but its confirmation does not, so it is sent again. Is it stored twice?",
    "ordering",
    _lost_acknowledgement,
    lambda _: 5,
    (
        "Idempotence prevents duplicates from a producer's own retries. The numbers are stored "
        "in the log, so this also works after a change of leader. Some clients enable it by "
        "default and others do not, so set enable.idempotence=true.",
        "Idempotence does not recognize a record that the application sends again, with or without "
        "a restart, because that record gets new numbers. Nor does it keep a consumer from "
        "processing a record twice. Where that matters, put a unique id into each record, and let "
        "consumers skip the ids that they have processed.",
    ),
    brokers=1,
    prologue=_PROLOGUE,
    answer_links=_LINKS,
)
FAILED_BATCH: Final = Scene(
    "failed-batch",
    "A retry changes the order",
    "Several messages are on their way, and an early one fails. Do the later ones overtake it?",
    "failed-batch",
    _failed_batch,
    lambda _: 5,
    (
        "Idempotence keeps the order in which one producer sends records to one partition, with "
        "up to five batches in flight. Without it, max.in.flight.requests.per.connection=1 also "
        "keeps the order, but is slower, and a retry can still store a record twice.",
        "Idempotence does not order the records of different partitions or different producers. "
        "Nor does it prevent gaps: if a batch fails permanently, the application gets an error, "
        "and the producer may renumber the later batches, so that the leader accepts them. If the "
        "application then sends the failed records again, they come last.",
    ),
    brokers=1,
    prologue=_PROLOGUE,
    answer_links=_LINKS | {"failed-batch": "Measured: what if a batch fails permanently?"},
)

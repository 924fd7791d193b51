"""Compares the batching and partitioning of records with null, empty and unique keys."""

from collections.abc import AsyncIterator, Callable, Mapping
from typing import Final

from minikafka.experiments.answer import Answer, Bars, Claim
from minikafka.experiments.experiment import Experiment, Options, Venue, measurement
from minikafka.experiments.lab.target import Target, open_target
from minikafka.experiments.table import Row, Table, ratio
from minikafka_client import BrokerError

_RECORD_COUNT: Final = 2_000
_KEYS: Final[Mapping[str, Callable[[int], bytes | None]]] = {
    "null": lambda number: None,
    "empty": lambda number: b"",
    "unique": lambda number: b"%08d" % number,
}


@measurement(
    Venue.ANY_CLUSTER,
    {
        "key": "key",
        "used": "partitions used",
        "per_batch": "records per batch",
        "stored": "bytes stored per record",
        "compacted": "a compacted topic answers",
    },
)
async def keys(options: Options) -> AsyncIterator[Row]:
    """2,000 records of 100 bytes go to 24 partitions, in bursts of 20 and batches of up to 4 KiB.
    One more goes to a topic with `cleanup.policy=compact`."""
    async with open_target(options) as target:
        for name, key_of in _KEYS.items():
            async with target.topic(24) as topic, target.producer(batch_bytes=4_096) as producer:
                used = set()
                for start in range(0, _RECORD_COUNT, 20):
                    burst = [
                        producer.send(topic, bytes(100), key=key_of(start + n)) for n in range(20)
                    ]
                    used |= {(await delivery).partition for delivery in burst}
                batch_count = producer.metrics()["batch-send-total"]
                stored_bytes = await target.stored_bytes(topic)
            yield {
                "key": name,
                "used": len(used),
                "per_batch": _RECORD_COUNT / batch_count,
                "stored": stored_bytes / _RECORD_COUNT,
                "compacted": await _write_compacted(target, key_of(0)),
            }


async def _write_compacted(target: Target, key: bytes | None) -> str:
    async with target.topic(configs={"cleanup.policy": "compact"}) as topic:
        try:
            async with target.producer() as producer:
                await producer.send(topic, b"value", key=key)
        except BrokerError as error:
            return error.code.name
    return "written"


def explain(keys: Table) -> Answer:
    """Build the answer, which compares null keys with empty and unique keys."""
    null, empty, unique = map(keys.row, _KEYS)
    refusals = len(keys.where(key="null", compacted="INVALID_RECORD").rows)
    return Answer(
        summary="""The offset identifies a record; a key only asks for order or compaction. Without
            one, the producer is free to fill its batches.""",
        finding=f"""With null keys a batch holds {null.per_batch} records, and {null.used} of 24
            partitions are used. A made-up unique key scatters each burst: {unique.per_batch}
            records per batch, and {unique.stored} instead of {null.stored} bytes on disk for each.
            An empty key is not a null key. It is hashed like any other, so all records go to
            {empty.used} partition. A compacted topic refuses null keys.""",
        advice="""Send a null key unless records must stay in order or replace each other. The
            producer then sticks to one partition until it has a batch (KIP-480, KIP-794). Watch
            for serializers that turn a missing key into an empty string or into "null": they
            create a hot partition.""",
        charts=[
            Bars("How full the batches get", keys, "key", "per_batch"),
            Bars("How many of 24 partitions get records", keys, "key", "used"),
        ],
        claims=[
            Claim(
                "Null keys fill batches better (factor)",
                ratio(null.per_batch, unique.per_batch),
                at_least=4,
            ),
            Claim("Null keys spread (partitions)", null.used, at_least=12),
            Claim("Empty keys do not (partitions)", empty.used, 1, 1),
            Claim("A compacted topic refuses a null key (refusals)", refusals, 1, 1),
        ],
    )


EXPERIMENT: Final = Experiment(
    name="null-keys",
    question="Why may a key be empty?",
    expectation="A key dictates the partition, so needless keys should make batches smaller.",
    measurements=(keys,),
    explain=explain,
    quick_s=1,
    full_s=1,
)

"""Compares the batching and partitioning of records with null, empty and unique keys."""

from collections.abc import AsyncIterator, Callable, Mapping
from typing import Final

from minikafka.experiments.answer import Answer, Bars, Claim
from minikafka.experiments.experiment import Environment, Experiment, Options, measurement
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
    Environment.ANY_CLUSTER,
    {
        "key": "key",
        "used": "partitions used",
        "per_batch": "records per batch",
        "stored": "bytes stored per record",
        "compacted": "result on a compacted topic",
    },
)
async def keys(options: Options) -> AsyncIterator[Row]:
    """This measurement compares how records with null, empty and unique keys are batched.

    A producer writes 2,000 records of 100 bytes to 24 partitions. It sends bursts of 20 records, in
    batches of up to 4 KiB. It then writes one more record to a topic with `cleanup.policy=compact`.
    """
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
    null, empty, unique = map(keys.row, _KEYS)
    rejections = len(keys.where(key="null", compacted="INVALID_RECORD").rows)
    return Answer(
        summary="""The offset identifies a record, so a key is needed only for ordering or
            compaction. Without keys, the producer can choose partitions so that its batches fill
            up.""",
        finding=f"""With null keys, a batch holds {null.per_batch} records, and {null.used} of the
            24 partitions are used. Unique keys scatter each burst of records over the partitions. A
            batch then holds {unique.per_batch} records, and each record takes {unique.stored} bytes
            on disk instead of {null.stored}. An empty key is not the same as a null key. It is
            hashed like any other key, so all records go to {empty.used} partition. A compacted
            topic rejects null keys.""",
        advice="""Use a null key unless records must stay in order or replace each other. With null
            keys, the producer sticks to one partition until it has filled a batch (KIP-480,
            KIP-794). Watch out for serializers that turn a missing key into an empty string or into
            "null", because they create a hot partition.""",
        charts=[
            Bars("Records per batch by kind of key", keys, "key", "per_batch"),
            Bars("Partitions used, out of 24", keys, "key", "used"),
        ],
        claims=[
            Claim(
                "Null keys give larger batches than unique keys. The batches held {} times as "
                "many records",
                ratio(null.per_batch, unique.per_batch),
                at_least=4,
            ),
            Claim(
                "Records with null keys spread over the partitions. The number of partitions used "
                "was {}",
                null.used,
                at_least=12,
            ),
            Claim(
                "Records with empty keys all go to one partition. The number of partitions used "
                "was {}",
                empty.used,
                1,
                1,
            ),
            Claim(
                "A compacted topic rejects a record with a null key. The number of rejected "
                "records was {}",
                rejections,
                1,
                1,
            ),
        ],
    )


EXPERIMENT: Final = Experiment(
    name="null-keys",
    question="Why is a record's key optional?",
    expectation="""A key determines the partition, so unnecessary keys should make batches
        smaller.""",
    measurements=(keys,),
    explain=explain,
    quick_s=1,
    full_s=1,
)

"""Measures how keys spread over partitions, and how adding partitions affects their order."""

from collections import Counter
from collections.abc import AsyncIterator, Sequence
from itertools import pairwise, product
from random import Random
from typing import Final

from minikafka.experiments.answer import Answer, Bars, Claim
from minikafka.experiments.errors import ExperimentError
from minikafka.experiments.experiment import Experiment, Options, Venue, measurement
from minikafka.experiments.lab.target import Target, open_target
from minikafka.experiments.table import Row, Table

_KEYS: Final = tuple(b"customer-%d" % number for number in range(2_000))
_RECORD_COUNT: Final = 30_000


async def _partitions_of(target: Target, topic: str, keys: Sequence[bytes | None]) -> list[int]:
    async with target.producer(batch_bytes=4_096) as producer:
        deliveries = [producer.send(topic, bytes(100), key=key) for key in keys]
        return [(await delivery).partition for delivery in deliveries]


@measurement(
    Venue.ANY_CLUSTER,
    {
        "keys": "keys",
        "partitions": "partitions",
        "busiest": "busiest partition (% of records)",
        "skew": "busiest over average",
        "run": "records in a row to one partition",
    },
)
async def skew(options: Options) -> AsyncIterator[Row]:
    """30,000 records in 4 KiB batches have one of 2,000 keys, or none. The keys are equally
    frequent, or follow Zipf's law: the k-th is 1/k as frequent as the first."""
    random = Random(0)
    weights = [1 / rank for rank in range(1, len(_KEYS) + 1)]
    workloads: dict[str, Sequence[bytes | None]] = {
        "Zipf": random.choices(_KEYS, weights, k=_RECORD_COUNT),
        "uniform": random.choices(_KEYS, k=_RECORD_COUNT),
        "null": [None] * _RECORD_COUNT,
    }
    async with open_target(options) as target:
        for (name, keys), count in product(workloads.items(), (3, 12, 48)):
            async with target.topic(count) as topic:
                chosen = await _partitions_of(target, topic, keys)
            share = max(Counter(chosen).values()) / len(chosen)
            switches = sum(one != other for one, other in pairwise(chosen))
            yield {
                "keys": name,
                "partitions": count,
                "busiest": 100 * share,
                "skew": share * count,
                "run": len(chosen) / (switches + 1),
            }


@measurement(
    Venue.ANY_CLUSTER,
    {
        "growth": "partitions",
        "moved": "keys in another partition (%)",
        "swapped": "keys read out of order (%)",
    },
)
async def growth(options: Options) -> AsyncIterator[Row]:
    """Each of 2,000 keys is written once before and once after the topic gets more partitions.
    Then one consumer reads the backlog, 4 KiB per partition and fetch."""
    async with open_target(options) as target:
        for count in (13, 18, 24):
            async with target.topic(12) as topic:
                before = await _partitions_of(target, topic, _KEYS)
                await target.admin.create_partitions(topic, count)
                after = await _partitions_of(target, topic, _KEYS)
                first_read = await _first_partitions_read(target, topic)
            yield {
                "growth": f"12 to {count}",
                "moved": _percent_different(before, after),
                "swapped": _percent_different(before, first_read),
            }


async def _first_partitions_read(target: Target, topic: str) -> list[int]:
    found: dict[bytes | None, int] = {}
    async with target.consumer(topic, partition_max_bytes=4_096) as consumer:
        async for record in consumer.records(30_000):
            found.setdefault(record.key, record.partition)
            if len(found) == len(_KEYS):
                return [found[key] for key in _KEYS]
    raise ExperimentError(f"not all records of {topic} arrived")


def _percent_different(one: Sequence[int], other: Sequence[int]) -> float:
    return 100 * sum(a != b for a, b in zip(one, other, strict=True)) / len(one)


def explain(skew: Table, growth: Table) -> Answer:
    """Build the answer, which shows the skew of hot keys and the risk of adding partitions."""
    hot, even, null = (skew.row(keys, 48) for keys in ("Zipf", "uniform", "null"))
    one_more, doubled = growth.row("12 to 13"), growth.row("12 to 24")
    return Answer(
        summary="""A hot key stays on one partition however many there are, and adding partitions
            moves other keys and breaks their order.""",
        finding=f"""With equally frequent keys, the busiest of 48 partitions has {even.skew} times
            the average load. With Zipf's law it has {hot.skew} times: {hot.busiest}% of all
            records, after {skew.row("Zipf", 12).busiest}% with 12 partitions. Records without a key
            stay with a partition for one batch ({null.run} records) and even out over time
            ({null.skew} times). Growing from 12 to 13 partitions moves {one_more.moved}% of the
            keys. Doubling moves {doubled.moved}%, and a consumer with a backlog then reads the
            newer record first for {doubled.swapped}% of all keys.""",
        advice="""The partition is murmur2(key) mod N, which spreads keys, not traffic. Choose the
            finest key that still gives the order you need, such as the order instead of the
            customer, or add a suffix to the few hot keys and give up their order. Old records do
            not move when a topic grows. So create keyed topics with room to spare, or stop the
            producers and let the consumers catch up before you add partitions.""",
        charts=[
            Bars("The load on the busiest partition", skew, "partitions", "busiest", "keys"),
            Bars("Keys that move when a topic grows", growth, "growth", "moved"),
        ],
        claims=[
            Claim("A hot key overloads one of 48 partitions (factor)", hot.skew, at_least=4),
            Claim("Uniform and null keys spread (factor)", max(even.skew, null.skew), at_most=2.5),
            Claim("Null keys stick to a partition (records)", null.run, at_least=10),
            Claim("One more partition moves most keys (%)", one_more.moved, at_least=85),
            Claim("Moved keys are read out of order (%)", doubled.swapped, at_least=1),
        ],
    )


EXPERIMENT: Final = Experiment(
    name="hot-keys",
    question="What do hot keys do, and do more partitions help?",
    expectation="""The busiest partition cannot have less than the most frequent key, here 12% of
        the records. Going from N to N + 1 partitions should leave one key in N + 1 in place.""",
    measurements=(skew, growth),
    explain=explain,
    quick_s=5,
    full_s=5,
)

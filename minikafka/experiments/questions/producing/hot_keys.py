"""Measures how keys spread over partitions, and how adding partitions affects their order."""

from collections import Counter
from collections.abc import AsyncIterator, Sequence
from itertools import pairwise, product
from random import Random
from typing import Final

from minikafka.experiments.answer import Answer, Bars, Claim
from minikafka.experiments.errors import ExperimentError
from minikafka.experiments.experiment import Environment, Experiment, Options, measurement
from minikafka.experiments.lab.target import Target, open_target
from minikafka.experiments.table import Row, Table

_KEYS: Final = tuple(b"customer-%d" % number for number in range(2_000))
_RECORD_COUNT: Final = 30_000


async def _partitions_of(target: Target, topic: str, keys: Sequence[bytes | None]) -> list[int]:
    async with target.producer(batch_bytes=4_096) as producer:
        deliveries = [producer.send(topic, bytes(100), key=key) for key in keys]
        return [(await delivery).partition for delivery in deliveries]


@measurement(
    Environment.ANY_CLUSTER,
    {
        "keys": "keys",
        "partitions": "partitions",
        "busiest": "busiest partition (% of records)",
        "skew": "busiest load / average load",
        "run": "consecutive records per partition",
    },
)
async def skew(options: Options) -> AsyncIterator[Row]:
    """This measurement shows how evenly record keys spread the load over partitions.

    A producer writes 30,000 records in 4 KiB batches. Each record has one of 2,000 keys, or no key.
    The keys are either equally frequent or follow Zipf's law, in which the k-th key is 1/k as
    frequent as the first.
    """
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
    Environment.ANY_CLUSTER,
    {
        "growth": "partitions",
        "moved": "keys moved (%)",
        "swapped": "keys read out of order (%)",
    },
)
async def growth(options: Options) -> AsyncIterator[Row]:
    """This measurement counts the keys that move or are reordered when partitions are added.

    Each of 2,000 keys is written once before and once after partitions are added to the topic. One
    consumer then reads the backlog, fetching up to 4 KiB per partition at a time.
    """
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
    raise ExperimentError(f"the consumer did not receive all records of topic {topic}")


def _percent_different(one: Sequence[int], other: Sequence[int]) -> float:
    return 100 * sum(a != b for a, b in zip(one, other, strict=True)) / len(one)


def explain(skew: Table, growth: Table) -> Answer:
    hot, even, null = (skew.row(keys, 48) for keys in ("Zipf", "uniform", "null"))
    one_more, doubled = growth.row("12 to 13"), growth.row("12 to 24")
    return Answer(
        summary="""All records of a hot key go to one partition, no matter how many partitions there
            are. Adding partitions moves keys to other partitions and breaks the order of their
            records.""",
        finding=f"""With equally frequent keys, the busiest of 48 partitions gets {even.skew} times
            the average load. With a Zipf distribution, it gets {hot.skew} times the average. That
            is {hot.busiest}% of all records, whereas the busiest of 12 partitions gets
            {skew.row("Zipf", 12).busiest}%. Records without a key stay on one partition for one
            batch ({null.run} records). Their load evens out over time, so the ratio of the busiest
            partition's load to the average is {null.skew}.

            Growing the topic from 12 to 13 partitions moves {one_more.moved}% of the keys. Doubling
            the partition count moves {doubled.moved}%. After the doubling, a consumer with a
            backlog reads a key's newer record before its older record. This happens for
            {doubled.swapped}% of all keys.""",
        advice="""The producer chooses the partition as murmur2(key) mod N, where N is the number of
            partitions. This spreads the keys evenly, but not the traffic. Choose the most specific
            key that still gives you the ordering you need, such as an order id instead of a
            customer id. Alternatively, add a suffix to the few hot keys and give up their ordering.

            Existing records do not move when a topic grows. Create keyed topics with spare
            partitions, or stop the producers and let the consumers catch up before you add
            partitions.""",
        charts=[
            Bars("Load on the busiest partition", skew, "partitions", "busiest", "keys"),
            Bars("Keys that move when a topic grows", growth, "growth", "moved"),
        ],
        claims=[
            Claim(
                "A hot key overloads one of 48 partitions. That partition received {} times the "
                "average load",
                hot.skew,
                at_least=4,
            ),
            Claim(
                "Equally frequent keys and null keys spread the records evenly. The busiest "
                "partition received {} times the average load",
                max(even.skew, null.skew),
                at_most=2.5,
            ),
            Claim(
                "Records with null keys stay on one partition for a while. On average, {} "
                "consecutive records went to the same partition",
                null.run,
                at_least=10,
            ),
            Claim(
                "Adding one partition moves most keys to another partition. In this run, {}% of "
                "the keys moved",
                one_more.moved,
                at_least=85,
            ),
            Claim(
                "After partitions are added, the records of some keys are read out of order. "
                "Doubling the partition count affected {}% of the keys",
                doubled.swapped,
                at_least=1,
            ),
        ],
    )


EXPERIMENT: Final = Experiment(
    name="hot-keys",
    question="How do hot keys affect partitions, and does adding partitions help?",
    expectation="""The busiest partition must receive at least the records of the most frequent key,
        which are 12% of all records here. Growing a topic from N to N + 1 partitions should leave
        only one in N + 1 keys on the same partition.""",
    measurements=(skew, growth),
    explain=explain,
    quick_s=5,
    full_s=5,
)

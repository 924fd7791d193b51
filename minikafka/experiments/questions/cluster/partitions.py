"""Measures the cost of many partitions, and how many consumers a topic can keep busy."""

import asyncio
from collections.abc import AsyncIterator, Iterator
from contextlib import AsyncExitStack
from typing import Final

from minikafka.experiments.answer import Answer, Bars, Claim, Lines
from minikafka.experiments.experiment import Experiment, Options, Venue, measurement
from minikafka.experiments.lab.loads import (
    BROKER_CPU,
    LATENCY,
    THROUGHPUT,
    produce_bulk,
    produce_singly,
)
from minikafka.experiments.lab.meters import now_s, resident_mb
from minikafka.experiments.lab.payloads import random_values
from minikafka.experiments.lab.target import Target, open_target
from minikafka.experiments.lab.world import TOPIC, World, simulate
from minikafka.experiments.table import Row, Table, ratio
from minikafka.testing import Cluster
from minikafka_client import Admin, Consumer, NewTopic, Producer, TopicPartition

_COUNTS: Final = (1, 10, 100, 1_000, 10_000)
_TIMEOUT_S: Final = 120
_PER_TOPIC: Final = 1_000
"""The most partitions per topic. A controller rejects a topic that needs over 10,000 records."""


@measurement(
    Venue.ANY_CLUSTER,
    {
        "partitions": "partitions",
        **THROUGHPUT,
        **BROKER_CPU,
        **LATENCY,
        "memory": "broker memory (MB)",
        "rebalance_ms": "rebalance (ms)",
    },
)
async def cost(options: Options) -> AsyncIterator[Row]:
    """One producer spreads 1 KiB records evenly over a topic with one replica. Latency is of
    single records afterwards. The rebalance lasts from the start of a second consumer until it has
    its partitions (range assignor, heartbeats every 20 ms). A cluster given by address gets 10,000
    partitions in the full form only."""
    values = random_values(1_000, 1_024)
    for count in _COUNTS if options.full or not options.bootstrap else _COUNTS[:-1]:
        async with open_target(options) as target, target.topic(count) as topic:
            bulk = await produce_bulk(target, topic, values, 30 * options.scale, scatter=True)
            latency = await produce_singly(target, topic, 300 * options.scale)
            memory = resident_mb(target.pids)
            rebalance_ms = 1000 * await _rebalance_s(target, topic)
        yield {
            "partitions": count,
            **bulk,
            **latency,
            "memory": memory,
            "rebalance_ms": rebalance_ms,
        }


async def _rebalance_s(target: Target, topic: str) -> float:
    async def join(client_id: str) -> float:
        started_s, has_partitions = now_s(), asyncio.Event()

        async def assigned(partitions: list[TopicPartition]) -> None:
            if partitions:
                has_partitions.set()

        consumer = target.consumer(
            topic,
            group=group,
            client_id=client_id,
            start="latest",
            assignors=["range"],
            heartbeat_interval_ms=20,
            auto_commit_ms=None,
            on_assigned=assigned,
        )
        await members.enter_async_context(consumer)
        await has_partitions.wait()
        return now_s() - started_s

    async with target.group() as group, AsyncExitStack() as members, asyncio.timeout(_TIMEOUT_S):
        await join("b")
        # "a" sorts first, so it gets a partition even if the topic has only one.
        return await join("a")


@measurement(Venue.TEST_KIT, {"partitions": "partitions", "failover_s": "failover (s)"})
async def failover(options: Options) -> AsyncIterator[Row]:
    """Three brokers, three replicas. One that is not the active controller and leads a third of
    the partitions is killed; failover lasts until each of those has taken a write again. The full
    form goes up to 10,000 partitions, for which it creates 30,000 directories."""
    for count in _COUNTS if options.full else _COUNTS[:-1]:
        async with (
            Cluster(3) as kafka,
            Admin(kafka.bootstrap) as admin,
            Producer(kafka.bootstrap, retry_backoff_max_ms=100) as producer,
        ):
            victim = await kafka.aio.controller() % 3 + 1
            for first in range(0, count, _PER_TOPIC):
                numbers = range(first, min(first + _PER_TOPIC, count))
                replicas = {
                    n - first: [(victim - 1 + n + rank) % 3 + 1 for rank in range(3)]
                    for n in numbers
                }
                name = f"{TOPIC}-{first // _PER_TOPIC}"
                await admin.create_topic(NewTopic(name, assignments=replicas))
                await _write_to_each(producer, numbers)
            started_s = now_s()
            await kafka.aio.faults.kill(victim)
            await _write_to_each(producer, range(0, count, 3))
            failover_s = now_s() - started_s
        yield {"partitions": count, "failover_s": failover_s}


async def _write_to_each(producer: Producer, partitions: range) -> None:
    places = (divmod(number, _PER_TOPIC) for number in partitions)
    for delivery in [producer.send(f"{TOPIC}-{t}", b"probe", partition=n) for t, n in places]:
        await delivery


@measurement(
    Venue.SIMULATION,
    {"consumers": "consumers", "per_s": "records per second", "idle": "consumers without work"},
)
def consumers(options: Options) -> Iterator[Row]:
    """A group works off 100 records in each of six partitions. A record takes 10 ms."""
    for count in (1, 2, 3, 4, 5, 6, 8, 12):
        yield {"consumers": count, **simulate(_work_off, count)}


async def _work_off(world: World, count: int) -> Row:
    await world.create_topic(partitions=6)
    async with Producer(world.bootstrap) as producer:
        for index in range(6):
            await producer.send_many(TOPIC, [b"job"] * 100, partition=index)

    async def work() -> list[float]:
        finished_s = []
        async with Consumer(world.bootstrap, TOPIC, group="workers", start="earliest") as consumer:
            async for _ in consumer.records(15_000):
                await asyncio.sleep(0.01)
                finished_s.append(world.loop.now)
        return finished_s

    shares = await asyncio.gather(*(work() for _ in range(count)))
    moments = sorted(moment for share in shares for moment in share)
    return {"per_s": len(moments) / (moments[-1] - moments[0] + 0.01), "idle": shares.count([])}


def explain(cost: Table, failover: Table, consumers: Table) -> Answer:
    """Build the answer, which weighs consumer parallelism against the cost of many partitions."""
    most, most_failed = cost.largest("partitions"), failover.largest("partitions")
    few, many = cost.row(10), cost.row(most)
    fast, slow = failover.row(10).failover_s, failover.row(most_failed).failover_s
    one, three, five, six, twelve = (consumers.row(count).per_s for count in (1, 3, 5, 6, 12))
    each_kb = ratio(1000 * (many.memory - few.memory), most - 10)
    return Answer(
        summary="""One partition for each consumer that must work in parallel, with room to grow.
            Extra consumers idle; extra partitions cost throughput, memory and recovery time.""",
        finding=f"""On six partitions, one consumer handles {one} records a second, six handle {six}
            and twelve {twelve}. Five ({five}) finish no sooner than three ({three}), because one of
            them still has two partitions. From 10 to {most} partitions, a producer goes from
            {few.mb_s} to {many.mb_s} MB/s as its batches shrink, a single write from {few.p50_ms}
            to {many.p50_ms} ms, and a rebalance from {few.rebalance_ms} to {many.rebalance_ms} ms.
            Each partition takes {each_kb} kB of the broker's memory. Failover takes {fast} s with
            10 partitions and {slow} s with {most_failed}.""",
        advice=f"""Divide the peak rate by what one consumer can handle, and round up to a number
            with many divisors, such as 12, 24 or 60. More partitions raise the write rate only
            while they bring in more brokers or disks. No single application needs millions: order
            per customer takes a key, not a partition. They add up on platforms with thousands of
            tenants, spread over many brokers. Extrapolated from this run, a million take
            {each_kb} GB of memory before replication.""",
        charts=[
            Lines("Consumers on six partitions", consumers, "consumers", "per_s"),
            Lines("One producer, more partitions", cost, "partitions", "mb_s", log_x=True),
            Bars("Memory of the broker", cost, "partitions", "memory"),
            Bars("Writable again after a broker is killed", failover, "partitions", "failover_s"),
        ],
        claims=[
            Claim("Six consumers beat one (factor)", ratio(six, one), at_least=5),
            Claim("Twelve do not beat six (factor)", ratio(twelve, six), at_most=1.05),
            Claim("Five do not beat three (factor)", ratio(five, three), at_most=1.05),
            Claim(
                "Many partitions cost throughput (factor)", ratio(many.mb_s, few.mb_s), at_most=0.8
            ),
            Claim("They cost memory (kB each)", each_kb, at_least=1),
            Claim("They prolong failover (factor)", ratio(slow, fast), at_least=1),
        ],
    )


EXPERIMENT: Final = Experiment(
    name="partitions",
    question="How many partitions, and how many consumers?",
    expectation="""A partition has one consumer in a group, so the gain should stop there, while
        the costs keep growing with every partition.""",
    measurements=(cost, failover, consumers),
    explain=explain,
    quick_s=40,
    full_s=90,
)

"""Measures the cost of many partitions, and how many consumers a topic can keep busy."""

import asyncio
from collections.abc import AsyncIterator, Iterator
from contextlib import AsyncExitStack
from typing import Final

from minikafka.experiments.answer import Answer, Bars, Claim, Lines
from minikafka.experiments.experiment import Environment, Experiment, Options, measurement
from minikafka.experiments.lab.loads import (
    BROKER_CPU,
    LATENCY,
    THROUGHPUT,
    produce_bulk,
    produce_singly,
)
from minikafka.experiments.lab.meters import now_s, resident_mb
from minikafka.experiments.lab.payloads import random_values
from minikafka.experiments.lab.simulated_cluster import TOPIC, SimulatedCluster, simulate
from minikafka.experiments.lab.target import Target, open_target
from minikafka.experiments.table import Row, Table, ratio
from minikafka.testing import Cluster
from minikafka_client import Admin, Consumer, NewTopic, Producer, TopicPartition

_COUNTS: Final = (1, 10, 100, 1_000, 10_000)
_TIMEOUT_S: Final = 120
_PER_TOPIC: Final = 1_000
"""The maximum number of partitions that the failover measurement puts into one topic.

A controller rejects a topic whose creation needs more than 10,000 metadata records.
"""


@measurement(
    Environment.ANY_CLUSTER,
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
    """This measurement shows how the partition count affects speed and broker memory.

    One producer spreads 1 KiB records evenly over a topic with one replica. Latency is measured
    afterwards, with one record at a time. The rebalance time runs from the start of a second
    consumer until that consumer has its partitions. The group uses the range assignor and sends
    heartbeats every 20 ms. On an existing cluster, the row for 10,000 partitions is measured only
    with `--full`.
    """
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


@measurement(Environment.TEST_KIT, {"partitions": "partitions", "failover_s": "failover (s)"})
async def failover(options: Options) -> AsyncIterator[Row]:
    """This measurement shows how the partition count affects the failover time.

    The cluster has three brokers, and each partition has three replicas. The experiment kills a
    broker that leads a third of the partitions and is not the active controller. The failover time
    runs until each of those partitions has accepted a write again. With `--full`, the experiment
    goes up to 10,000 partitions, which creates 30,000 directories.
    """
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
    partition_ids = (divmod(number, _PER_TOPIC) for number in partitions)
    for delivery in [
        producer.send(f"{TOPIC}-{t}", b"probe", partition=n) for t, n in partition_ids
    ]:
        await delivery


@measurement(
    Environment.SIMULATION,
    {"consumers": "consumers", "per_s": "records per second", "idle": "idle consumers"},
)
def consumers(options: Options) -> Iterator[Row]:
    """This measurement shows how a group's throughput depends on the number of consumers.

    A consumer group processes 100 records in each of six partitions, at 10 ms per record.
    """
    for count in (1, 2, 3, 4, 5, 6, 8, 12):
        yield {"consumers": count, **simulate(_consume_backlog, count)}


async def _consume_backlog(cluster: SimulatedCluster, count: int) -> Row:
    await cluster.create_topic(partitions=6)
    async with Producer(cluster.bootstrap) as producer:
        for index in range(6):
            await producer.send_many(TOPIC, [b"job"] * 100, partition=index)

    async def work() -> list[float]:
        finished_s = []
        async with Consumer(
            cluster.bootstrap,
            TOPIC,
            group="workers",
            start="earliest",
            isolation_level="read_uncommitted",
        ) as consumer:
            async for _ in consumer.records(15_000):
                await asyncio.sleep(0.01)
                finished_s.append(cluster.loop.now)
        return finished_s

    shares = await asyncio.gather(*(work() for _ in range(count)))
    moments = sorted(moment for share in shares for moment in share)
    return {"per_s": len(moments) / (moments[-1] - moments[0] + 0.01), "idle": shares.count([])}


def _charts(cost: Table, failover: Table, consumers: Table) -> list[Bars | Lines]:
    return [
        Lines("Throughput of a group on six partitions", consumers, "consumers", "per_s"),
        Lines(
            "Throughput of one producer by partition count",
            cost,
            "partitions",
            "mb_s",
            log_x=True,
        ),
        Bars("Broker memory by partition count", cost, "partitions", "memory"),
        Bars("Failover time after a broker is killed", failover, "partitions", "failover_s"),
    ]


_CONTROLLER_CEILING: Final = """The controller sets the ceiling for a whole cluster. While it
    collects a snapshot or fences a broker, a controller answers nothing, and after two seconds the
    other voters replace it. The `controller` experiment measures at how many partitions that
    happens."""


def explain(cost: Table, failover: Table, consumers: Table) -> Answer:
    most, most_failed = cost.largest("partitions"), failover.largest("partitions")
    few, many = cost.row(10), cost.row(most)
    fast, slow = failover.row(10).failover_s, failover.row(most_failed).failover_s
    one, three, five, six, twelve = (consumers.row(count).per_s for count in (1, 3, 5, 6, 12))
    each_kb = ratio(1000 * (many.memory - few.memory), most - 10)
    return Answer(
        summary="""Create one partition for each consumer that must work in parallel, plus some
            spare partitions for growth. If a group has more consumers than partitions, the extra
            consumers stay idle. Extra partitions reduce throughput, use memory and slow down
            failover.""",
        finding=f"""On a topic with six partitions, one consumer processes {one} records a second,
            six consumers process {six}, and twelve process {twelve}. Five consumers ({five} records
            a second) are no faster than three ({three}), because one of the five still has two
            partitions.

            Going from 10 to {most} partitions changes a producer's throughput from {few.mb_s} to
            {many.mb_s} MB/s, because its batches get smaller. The latency of a single write goes
            from {few.p50_ms} to {many.p50_ms} ms, and the duration of a rebalance from
            {few.rebalance_ms} to {many.rebalance_ms} ms. Each partition uses {each_kb} kB of broker
            memory. Failover takes {fast} s with 10 partitions and {slow} s with {most_failed}.""",
        advice=f"""To choose a partition count, divide the peak record rate by the rate that one
            consumer can process. Round the result up to a number with many divisors, such as 12, 24
            or 60. More partitions raise the write throughput only if they spread the load over more
            brokers or disks.

            A single application does not need millions of partitions. To keep each customer's
            records in order, use the customer as the key instead of creating a partition per
            customer. Millions of partitions arise only on platforms with thousands of tenants and
            many brokers. Extrapolating from this run, a million partitions would use {each_kb} GB
            of broker memory before replication.

            {_CONTROLLER_CEILING}""",
        charts=_charts(cost, failover, consumers),
        claims=[
            Claim(
                "Six consumers are faster than one. Their throughput was {} times that of one "
                "consumer",
                ratio(six, one),
                at_least=5,
            ),
            Claim(
                "On six partitions, twelve consumers are no faster than six. The ratio of their "
                "throughputs was {}",
                ratio(twelve, six),
                at_most=1.05,
            ),
            Claim(
                "On six partitions, five consumers are no faster than three. The ratio of their "
                "throughputs was {}",
                ratio(five, three),
                at_most=1.05,
            ),
            Claim(
                "Many partitions reduce a producer's throughput. With the most partitions, the "
                "throughput was {} times that with 10 partitions",
                ratio(many.mb_s, few.mb_s),
                at_most=0.8,
            ),
            Claim("Partitions use broker memory. Each partition used {} kB", each_kb, at_least=1),
            Claim(
                "Many partitions slow down failover. With the most partitions, failover took {} "
                "times as long as with 10 partitions",
                ratio(slow, fast),
                at_least=1,
            ),
        ],
    )


EXPERIMENT: Final = Experiment(
    name="partitions",
    question="How many partitions and consumers does a topic need?",
    expectation="""A group assigns each partition to one consumer, so adding consumers should stop
        helping once there are as many consumers as partitions. The cost of partitions should keep
        growing with their number.""",
    measurements=(cost, failover, consumers),
    explain=explain,
    quick_s=40,
    full_s=90,
)

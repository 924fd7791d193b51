"""Tests the commonly recommended replica counts, in-flight limit and heartbeat interval."""

import asyncio
from collections.abc import Iterator
from contextlib import suppress
from random import Random
from typing import Final

from minikafka.experiments.answer import Answer, Bars, Claim
from minikafka.experiments.experiment import Environment, Experiment, Options, measurement
from minikafka.experiments.lab.group import Group
from minikafka.experiments.lab.raw_producer import RawProducer
from minikafka.experiments.lab.simulated_cluster import TOPIC, SimulatedCluster, simulate
from minikafka.experiments.table import Row, Table
from minikafka_client import (
    DeliveryTimeout,
    Producer,
)


@measurement(
    Environment.SIMULATION,
    {
        "setup": "replicas / minimum ISR",
        "tolerated": "broker failures tolerated",
        "copies": "copies of the last acknowledged write",
    },
)
def replicas(options: Options) -> Iterator[Row]:
    """This measurement counts the broker failures that each replication setup tolerates.

    The brokers that host a partition are killed one at a time, until acks=all writes stop.
    """
    for count, min_isr in ((2, 1), (2, 2), (3, 1), (3, 2), (3, 3)):
        yield {
            "setup": f"{count} / {min_isr}",
            **simulate(_kill_one_by_one, count, min_isr, topology="1+3"),
        }


async def _kill_one_by_one(cluster: SimulatedCluster, count: int, min_isr: int) -> Row:
    await cluster.create_topic(replicas=count, configs={"min.insync.replicas": str(min_isr)})
    isr_sizes = []
    async with Producer(cluster.bootstrap, delivery_timeout_ms=3_000) as producer:
        with suppress(DeliveryTimeout):  # The measurement ends at the first write that times out.
            for victim in range(count, 0, -1):
                await producer.send(TOPIC, b"probe")
                isr_sizes.append(len(cluster.led_by(1)[0].isr))
                cluster.nodes[victim].crash(power=False)
                await asyncio.sleep(1)
    return {"tolerated": len(isr_sizes) - 1, "copies": isr_sizes[-1]}


@measurement(
    Environment.SIMULATION, {"age": "batch (1 is the newest)", "response": "response to the retry"}
)
def in_flight(options: Options) -> Iterator[Row]:
    """This measurement shows which retried batches a broker recognizes as duplicates.

    An idempotent producer writes seven batches, and then sends each batch again.
    """
    yield from simulate(_retry_old_batches)


async def _retry_old_batches(cluster: SimulatedCluster) -> list[Row]:
    await cluster.create_topic()
    producer = await RawProducer.connect(cluster)
    originals = [await producer.send(b"value", sequence) for sequence in range(7)]
    rows: list[Row] = []
    for age in range(1, 8):
        retry = await producer.send(b"value", 7 - age)
        rows.append(
            {"age": age, "response": "recognized" if retry == originals[-age] else retry[0].name}
        )
    return rows


@measurement(
    Environment.SIMULATION,
    {"heartbeat": "heartbeat.interval.ms", "expelled": "removals from the group in 10 pauses"},
)
def heartbeats(options: Options) -> Iterator[Row]:
    """This measurement counts how often a pause removes a consumer from its group.

    A group member with a session timeout of 9 s is paused ten times for 5 s, at random times.
    """
    for interval_ms in (1_000, 3_000, 6_000, 8_000):
        yield {"heartbeat": interval_ms, "expelled": simulate(_freeze_repeatedly, interval_ms)}


async def _freeze_repeatedly(cluster: SimulatedCluster, interval_ms: int) -> int:
    group, random = Group(cluster, {TOPIC: 1}), Random(0)
    await group.form({"A": {"session_timeout_ms": 9_000, "heartbeat_interval_ms": interval_ms}})
    for _ in range(10):
        await asyncio.sleep(random.random() * interval_ms / 1000)
        await group.freeze("A", 5)
        await group.settle()
    return group.members["A"].removal_count


def explain(replicas: Table, in_flight: Table, heartbeats: Table) -> Answer:
    usual = replicas.row("3 / 2")
    safe = [row["setup"] for row in replicas.rows if row["tolerated"] and float(row["copies"]) > 1]
    window = in_flight.where(response="recognized").largest("age")
    third, late = heartbeats.row(3_000).expelled, heartbeats.row(8_000).expelled
    return Answer(
        summary="""Three replicas with a minimum ISR of two is the smallest setup that tolerates a
            failure and still stores two copies. The limit of five in-flight requests matches the
            number of batches that the broker remembers for each producer. A heartbeat interval of a
            third of the session timeout is a safety margin. The measurements support all three
            recommendations.""",
        finding=f"""With three replicas and a minimum ISR of two, writes continue while
            {usual.tolerated} broker is down, and each write still has {usual.copies} copies. Every
            other setup with up to three replicas loses one of these two properties.

            The broker recognizes a retry of a producer's last {window} batches in a partition, but
            not of older batches. This is why idempotence limits the number of requests in flight
            (KIP-98, enabled by default since KIP-679).

            A group member survives a pause of up to the session timeout minus one heartbeat
            interval. With a session timeout of 9 s, {third} of ten 5 s pauses remove the member
            from its group if it sends a heartbeat every 3 s. With a heartbeat every 8 s, {late} of
            the ten pauses remove it.""",
        advice="""The recommendations for replicas, in-flight requests and heartbeats follow from
            the protocol, so they apply on any hardware. Other defaults are judgments about typical
            workloads, and Kafka has changed them over time: `linger.ms` from 0 to 5 (KIP-1030), the
            consumer's session timeout from 10 to 45 s (KIP-735), and `replica.lag.time.max.ms` from
            10 to 30 s (KIP-537). The experiments `batching`, `rebalances` and `replica-lag` measure
            the old and the new value of each setting.""",
        charts=[
            Bars(
                "Availability: broker failures that writes survive", replicas, "setup", "tolerated"
            ),
            Bars("Durability: copies of a write in the worst case", replicas, "setup", "copies"),
            Bars(
                "Effect of 5 s pauses with a session timeout of 9 s",
                heartbeats,
                "heartbeat",
                "expelled",
            ),
        ],
        claims=[
            Claim(
                "Of the setups tested, only three replicas with a minimum ISR of 2 survive a "
                "broker failure and still keep two copies of each write",
                safe == ["3 / 2"],
            ),
            Claim(
                "The broker recognizes retries of a producer's last five batches. It recognized "
                "the last {} batches",
                window,
                5,
                5,
            ),
            Claim(
                "With a heartbeat every 3 s, the member stays in the group during its pauses. The "
                "number of removals was {}",
                third,
                at_most=0,
            ),
            Claim(
                "With a heartbeat every 8 s, a pause can remove the member from the group. The "
                "number of removals was {}",
                late,
                at_least=1,
            ),
        ],
    )


EXPERIMENT: Final = Experiment(
    name="usual-values",
    question="Where do the commonly recommended settings come from, and are they right?",
    expectation="""If there is a reason for a recommended value, a slightly higher or lower value
        should cause a measurable problem.""",
    measurements=(replicas, in_flight, heartbeats),
    explain=explain,
    quick_s=3,
    full_s=3,
    labels={"recognized": "recognized as a duplicate"},
)

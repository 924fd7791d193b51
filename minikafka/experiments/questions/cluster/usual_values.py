"""Tests the commonly recommended replica counts, in-flight limit and heartbeat interval."""

import asyncio
from collections.abc import Iterator
from contextlib import suppress
from random import Random
from typing import Final

from minikafka.experiments.answer import Answer, Bars, Claim
from minikafka.experiments.experiment import Experiment, Options, Venue, measurement
from minikafka.experiments.lab.group import Group
from minikafka.experiments.lab.raw_producer import RawProducer
from minikafka.experiments.lab.world import TOPIC, World, simulate
from minikafka.experiments.table import Row, Table
from minikafka_client import (
    DeliveryTimeout,
    Producer,
)


@measurement(
    Venue.SIMULATION,
    {
        "setup": "replicas / minimum ISR",
        "tolerated": "brokers that may fail while writes go on",
        "copies": "copies of the last acknowledged write",
    },
)
def replicas(options: Options) -> Iterator[Row]:
    """The brokers of a partition are killed one by one, until acks=all writes stop."""
    for count, min_isr in ((2, 1), (2, 2), (3, 1), (3, 2), (3, 3)):
        yield {
            "setup": f"{count} / {min_isr}",
            **simulate(_kill_in_turn, count, min_isr, topology="1+3"),
        }


async def _kill_in_turn(world: World, count: int, min_isr: int) -> Row:
    await world.create_topic(replicas=count, configs={"min.insync.replicas": str(min_isr)})
    isr_sizes = []
    async with Producer(world.bootstrap, delivery_timeout_ms=3_000) as producer:
        with suppress(DeliveryTimeout):  # The measurement ends at the first write that times out.
            for victim in range(count, 0, -1):
                await producer.send(TOPIC, b"probe")
                isr_sizes.append(len(world.led_by(1)[0].isr))
                world.nodes[victim].crash(power=False)
                await asyncio.sleep(1)
    return {"tolerated": len(isr_sizes) - 1, "copies": isr_sizes[-1]}


@measurement(Venue.SIMULATION, {"age": "n-th newest batch", "response": "response to its retry"})
def in_flight(options: Options) -> Iterator[Row]:
    """An idempotent producer writes seven batches, and then sends each of them again."""
    yield from simulate(_retry_old_batches)


async def _retry_old_batches(world: World) -> list[Row]:
    await world.create_topic()
    producer = await RawProducer.connect(world)
    originals = [await producer.send(b"value", sequence) for sequence in range(7)]
    rows: list[Row] = []
    for age in range(1, 8):
        retry = await producer.send(b"value", 7 - age)
        rows.append(
            {"age": age, "response": "recognized" if retry == originals[-age] else retry[0].name}
        )
    return rows


@measurement(
    Venue.SIMULATION,
    {"heartbeat": "heartbeat.interval.ms", "expelled": "pauses that cost the membership (of 10)"},
)
def heartbeats(options: Options) -> Iterator[Row]:
    """A group member with a session timeout of 9 s freezes ten times for 5 s, at random moments."""
    for interval_ms in (1_000, 3_000, 6_000, 8_000):
        yield {"heartbeat": interval_ms, "expelled": simulate(_freeze_repeatedly, interval_ms)}


async def _freeze_repeatedly(world: World, interval_ms: int) -> int:
    group, random = Group(world, {TOPIC: 1}), Random(0)
    await group.form({"A": {"session_timeout_ms": 9_000, "heartbeat_interval_ms": interval_ms}})
    for _ in range(10):
        await asyncio.sleep(random.random() * interval_ms / 1000)
        await group.freeze("A", 5)
        await group.settle()
    return group.members["A"].expulsions


def explain(replicas: Table, in_flight: Table, heartbeats: Table) -> Answer:
    """Build the answer, which compares each recommended value with nearby values."""
    usual = replicas.row("3 / 2")
    safe = [row["setup"] for row in replicas.rows if row["tolerated"] and float(row["copies"]) > 1]
    window = in_flight.where(response="recognized").largest("age")
    third, late = heartbeats.row(3_000).expelled, heartbeats.row(8_000).expelled
    return Answer(
        summary="""Three replicas with a minimum of two is arithmetic, five requests in flight is a
            constant in the broker, and a heartbeat at a third of the session is a safety margin.
            All three hold here.""",
        finding=f"""Three replicas with a minimum ISR of two keep writing with {usual.tolerated}
            broker down and still make {usual.copies} copies; every other setup of up to three gives
            up one or the other. The broker recognizes a retry of a producer's last {window} batches
            in a partition and no older one, hence the limit on requests in flight with idempotence
            (KIP-98, the default since KIP-679). A member survives a pause of the session timeout
            minus one heartbeat interval: of ten pauses of 5 s in a session of 9 s, {third} expel it
            with a heartbeat every 3 s, and {late} with one every 8 s.""",
        advice="""These three follow from the protocol, so they hold on any hardware. Other defaults
            are judgments about typical workloads, and have been revised: `linger.ms` from 0 to 5
            (KIP-1030), the consumer's session timeout from 10 to 45 s (KIP-735), and
            `replica.lag.time.max.ms` from 10 to 30 s (KIP-537). The experiments `batching`,
            `rebalances` and `replica-lag` measure the old and the new value of each.""",
        charts=[
            Bars("Availability: failures that writes survive", replicas, "setup", "tolerated"),
            Bars("Durability: copies in the worst case", replicas, "setup", "copies"),
            Bars("Pauses of 5 s in a session of 9 s", heartbeats, "heartbeat", "expelled"),
        ],
        claims=[
            Claim("Only 3 / 2 survives a failure with two copies", safe == ["3 / 2"]),
            Claim("The broker remembers five batches", window, 5, 5),
            Claim("Heartbeats at a third ride out the pauses (expulsions)", third, at_most=0),
            Claim("Rare heartbeats do not (expulsions)", late, at_least=1),
        ],
    )


EXPERIMENT: Final = Experiment(
    name="usual-values",
    question="Where do the usual recommended values come from, and do they hold?",
    expectation="If a value has a reason, something should break just beyond it.",
    measurements=(replicas, in_flight, heartbeats),
    explain=explain,
    quick_s=3,
    full_s=3,
)

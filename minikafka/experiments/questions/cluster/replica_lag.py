"""Measures the effect of `replica.lag.time.max.ms` under bursts and with a slow follower."""

import asyncio
from collections.abc import Iterator
from itertools import pairwise, product
from typing import Final

from minikafka.experiments.answer import Answer, Bars, Claim
from minikafka.experiments.experiment import Experiment, Options, Venue, measurement
from minikafka.experiments.lab.probes import Writer
from minikafka.experiments.lab.world import TOPIC, World, simulate
from minikafka.experiments.table import Row, Table
from minikafka_client import Producer

_LIMITS_MS: Final = (1_000, 10_000, 30_000)
_SAMPLE_S: Final = 0.25


async def _bursts(world: World, producer: Producer) -> None:
    for follower in (2, 3):
        world.loop.network.link(world.host(1), world.host(follower)).bandwidth = 250_000
    for _ in range(3):
        await producer.send_many(TOPIC, [bytes(10_000)] * 100)
        await asyncio.sleep(10)


async def _slow_follower(world: World, producer: Producer) -> None:
    world.loop.network.link(world.host(1), world.host(3)).bandwidth = 10_000
    for _ in range(60):
        await producer.send_many(TOPIC, [bytes(10_000)] * 10)
        await asyncio.sleep(1)


_LOADS: Final = {"bursts": _bursts, "slow follower": _slow_follower}


@measurement(
    Venue.SIMULATION,
    {
        "load": "case",
        "limit": "replica.lag.time.max.ms",
        "removals": "followers removed from the ISR",
        "below_min_s": "time below the minimum ISR (s)",
        "gap_s": "longest gap in acks=all writes (s)",
    },
)
def lag(options: Options) -> Iterator[Row]:
    """A partition has three replicas and a minimum ISR of 2; a probe writes twice a second with
    acks=all. Bursts: three times, another producer writes with acks=1 what the followers need 4 s
    to copy. Slow follower: for a minute, one follower's link carries a tenth of what is written."""
    for load, limit_ms in product(_LOADS, _LIMITS_MS):
        settings = {"replica.lag.time.max.ms": str(limit_ms)}
        yield {
            "load": load,
            "limit": limit_ms,
            **simulate(_watch_isr, load, topology="1+3", settings=settings),
        }


async def _watch_isr(world: World, load: str) -> Row:
    async def produce() -> None:
        async with Producer(world.bootstrap, acks=1) as producer:
            await _LOADS[load](world, producer)

    await world.create_topic(configs={"min.insync.replicas": "2"})
    probe = Writer(world, "probe", 2)
    await asyncio.sleep(2)
    producing = world.loop.machine("load").start(produce)
    sizes = []
    while not producing.done():
        sizes.append(len(world.led_by(1)[0].isr))
        await asyncio.sleep(_SAMPLE_S)
    return {
        "removals": sum(max(0, before - after) for before, after in pairwise(sizes)),
        "below_min_s": _SAMPLE_S * sizes.count(1),
        "gap_s": probe.stop(),
    }


def explain(lag: Table) -> Answer:
    """Build the answer, which shows the drawbacks of a short limit and of a long limit."""
    nervous, calm, _ = (lag.row("bursts", limit) for limit in _LIMITS_MS)
    short, medium, long = (lag.row("slow follower", limit).gap_s for limit in _LIMITS_MS)
    return Answer(
        summary="""Longer than followers need to copy your largest burst, and no longer than you
            can let one slow follower stall `acks=all`.""",
        finding=f"""With a limit of 1 s, three bursts remove healthy followers from the ISR
            {nervous.removals} times, and for {nervous.below_min_s} s the partition has too few
            replicas to accept acks=all. With 10 s there are {calm.removals} removals. A follower
            that really is too slow holds up every acks=all write until it is removed: the longest
            gap is {short} s with a limit of 1 s, {medium} s with 10 s and {long} s with the default
            of 30 s.""",
        advice="""A follower is in sync if it has caught up with the leader at some moment within
            the limit, however many records it is behind now. The leader checks twice per limit, so
            removal can take one and a half times as long. Lower the default only if such a stall
            hurts more than a flapping ISR. The limit does not govern dead brokers, which the
            controller removes when their session ends.""",
        charts=[
            Bars("Bursts: false alarms", lag.where(load="bursts"), "limit", "removals"),
            Bars(
                "A slow follower: stalled writes", lag.where(load="slow follower"), "limit", "gap_s"
            ),
        ],
        claims=[
            Claim("A limit below the burst removes followers", nervous.removals, at_least=3),
            Claim("A limit above it removes none", calm.removals, at_most=0),
            Claim("The stall grows with the limit", short < medium < long),
            Claim("It ends within 1.5 times the limit of 30 s", long, at_most=46),
        ],
    )


EXPERIMENT: Final = Experiment(
    name="replica-lag",
    question="How long should `replica.lag.time.max.ms` be?",
    expectation="A short limit should mistake bursts for failures, a long one stall writers.",
    measurements=(lag,),
    explain=explain,
    quick_s=4,
    full_s=4,
)

"""Measures the effect of `replica.lag.time.max.ms` under bursts and with a slow follower."""

import asyncio
from collections.abc import Iterator
from itertools import pairwise, product
from typing import Final

from minikafka.experiments.answer import Answer, Bars, Claim
from minikafka.experiments.experiment import Environment, Experiment, Options, measurement
from minikafka.experiments.lab.probes import Writer
from minikafka.experiments.lab.simulated_cluster import TOPIC, SimulatedCluster, simulate
from minikafka.experiments.table import Row, Table
from minikafka_client import Producer

_LIMITS_MS: Final = (1_000, 10_000, 30_000)
_SAMPLE_S: Final = 0.25


async def _bursts(cluster: SimulatedCluster, producer: Producer) -> None:
    for follower in (2, 3):
        cluster.loop.network.link(cluster.host(1), cluster.host(follower)).bandwidth = 250_000
    for _ in range(3):
        await producer.send_many(TOPIC, [bytes(10_000)] * 100)
        await asyncio.sleep(10)


async def _slow_follower(cluster: SimulatedCluster, producer: Producer) -> None:
    cluster.loop.network.link(cluster.host(1), cluster.host(3)).bandwidth = 10_000
    for _ in range(60):
        await producer.send_many(TOPIC, [bytes(10_000)] * 10)
        await asyncio.sleep(1)


_LOADS: Final = {"bursts": _bursts, "slow follower": _slow_follower}


@measurement(
    Environment.SIMULATION,
    {
        "load": "case",
        "limit": "replica.lag.time.max.ms",
        "removals": "followers removed from the ISR",
        "below_min_s": "time below the minimum ISR (s)",
        "gap_s": "longest gap in acks=all writes (s)",
    },
)
def lag(options: Options) -> Iterator[Row]:
    """This measurement counts ISR removals and times write stalls for several replica lag limits.

    A partition has three replicas and a minimum ISR of 2. A producer writes to it twice a second
    with acks=all. In the case "bursts", another producer writes three bursts with acks=1, and the
    followers need 4 s to copy each burst. In the case "slow follower", one follower's network link
    carries only a tenth of the write rate for one minute.
    """
    for load, limit_ms in product(_LOADS, _LIMITS_MS):
        settings = {"replica.lag.time.max.ms": str(limit_ms)}
        yield {
            "load": load,
            "limit": limit_ms,
            **simulate(_watch_isr, load, topology="1+3", settings=settings),
        }


async def _watch_isr(cluster: SimulatedCluster, load: str) -> Row:
    async def produce() -> None:
        async with Producer(cluster.bootstrap, acks=1) as producer:
            await _LOADS[load](cluster, producer)

    await cluster.create_topic(configs={"min.insync.replicas": "2"})
    probe = Writer(cluster, "probe", 2)
    await asyncio.sleep(2)
    producing = cluster.loop.machine("load").start(produce)
    sizes = []
    while not producing.done():
        sizes.append(len(cluster.led_by(1)[0].isr))
        await asyncio.sleep(_SAMPLE_S)
    return {
        "removals": sum(max(0, before - after) for before, after in pairwise(sizes)),
        "below_min_s": _SAMPLE_S * sizes.count(1),
        "gap_s": probe.stop(),
    }


def explain(lag: Table) -> Answer:
    short_limit, medium_limit, _ = (lag.row("bursts", limit) for limit in _LIMITS_MS)
    short, medium, long = (lag.row("slow follower", limit).gap_s for limit in _LIMITS_MS)
    return Answer(
        summary="""Set this limit higher than the time that followers need to copy your largest
            burst of writes. However, one slow follower can stall `acks=all` writes for up to about
            1.5 times the limit, so keep the limit low enough that you can accept such a stall.""",
        finding=f"""With a limit of 1 s, three bursts cause {short_limit.removals} removals of
            healthy followers from the ISR. For {short_limit.below_min_s} s, the partition then has
            too few in-sync replicas to accept acks=all writes. With a limit of 10 s, there are
            {medium_limit.removals} removals.

            A follower that really is too slow delays every acks=all write until it is removed from
            the ISR. The longest gap between writes is {short} s with a limit of 1 s, {medium} s
            with 10 s, and {long} s with the default of 30 s.""",
        advice="""A follower is in sync if it has caught up with the leader at any time within the
            limit, no matter how many records it is behind now. The leader checks its followers at
            intervals of half the limit, so a removal can take 1.5 times the limit. Lower the
            default only if stalled writes hurt you more than frequent ISR changes. The limit does
            not apply to dead brokers, which the controller removes when their session expires.""",
        charts=[
            Bars(
                "Healthy followers removed during bursts",
                lag.where(load="bursts"),
                "limit",
                "removals",
            ),
            Bars(
                "Write stall caused by a slow follower",
                lag.where(load="slow follower"),
                "limit",
                "gap_s",
            ),
        ],
        claims=[
            Claim(
                "If the limit is shorter than the time needed to copy a burst, healthy followers "
                "are removed from the ISR. With a limit of 1 s, there were {} removals",
                short_limit.removals,
                at_least=3,
            ),
            Claim(
                "If the limit is longer than the time needed to copy a burst, no followers are "
                "removed from the ISR. With a limit of 10 s, there were {} removals",
                medium_limit.removals,
                at_most=0,
            ),
            Claim(
                "A slow follower stalls writes for longer when the limit is higher",
                short < medium < long,
            ),
            Claim(
                "With a limit of 30 s, a slow follower stalls writes for at most about 1.5 times "
                "the limit. The stall lasted {} s",
                long,
                at_most=46,
            ),
        ],
    )


EXPERIMENT: Final = Experiment(
    name="replica-lag",
    question="How should I set `replica.lag.time.max.ms`?",
    expectation="""With a short limit, the leader should mistake bursts of writes for follower
        failures. A long limit should let a slow follower stall producers.""",
    measurements=(lag,),
    explain=explain,
    quick_s=4,
    full_s=4,
)

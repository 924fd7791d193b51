"""Measures the latency, throughput and data loss for values of `acks` and `min.insync.replicas`."""

import asyncio
from collections.abc import AsyncIterator, Iterator, Mapping
from itertools import product
from typing import Final

from minikafka.experiments.answer import Answer, Bars, Claim
from minikafka.experiments.experiment import Experiment, Options, Venue, measurement
from minikafka.experiments.lab.loads import (
    LATENCY,
    THROUGHPUT,
    produce_bulk,
    produce_singly,
)
from minikafka.experiments.lab.payloads import random_values
from minikafka.experiments.lab.probes import Writer
from minikafka.experiments.lab.target import open_target
from minikafka.experiments.lab.world import World, simulate
from minikafka.experiments.table import Row, Table, ratio

_ACKS: Final[Mapping[str, int | str]] = {"0": 0, "1": 1, "all": "all"}
_SETTINGS: Final = {"acks": "acks", "min_isr": "min.insync.replicas"}
_IN_SYNC: Final = "in sync"
_CUT_OFF: Final = "cut off"


@measurement(Venue.ANY_CLUSTER, {**_SETTINGS, **THROUGHPUT, **LATENCY}, noisy=True)
async def speed(options: Options) -> AsyncIterator[Row]:
    """One partition with three replicas (fewer on a smaller cluster). Throughput is of 1 KiB
    records, until consumers can read the last one. Latency is of one record at a time; with acks=0
    it ends at the producer's socket."""
    values = random_values(1_000, 1_024)
    async with open_target(options, brokers=3) as target:
        replicas = min(3, len(target.broker_ids))
        for (name, acks), min_isr in product(_ACKS.items(), (1, 2)[:replicas]):
            async with target.topic(1, replicas, {"min.insync.replicas": str(min_isr)}) as topic:
                bulk = await produce_bulk(target, topic, values, 20 * options.scale, acks=acks)
                latency = await produce_singly(target, topic, 200 * options.scale, acks=acks)
            yield {"acks": name, "min_isr": min_isr, **bulk, **latency}


@measurement(
    Venue.SIMULATION,
    {
        "followers": "followers",
        **_SETTINGS,
        "acknowledged": "records reported as written",
        "lost": "records reported as written, but lost",
    },
)
def loss(options: Options) -> Iterator[Row]:
    """Three producers write 100 records a second each until after the leader has been killed for
    good; then the log is read. The followers are either in sync over links of 50 ms, or cut off
    from the leader for its last 4 s. `replica.lag.time.max.ms` is 1,000, and unclean election is
    on, since the partition could otherwise stay offline."""
    for followers, min_isr in product((_IN_SYNC, _CUT_OFF), (1, 2)):
        settings = {"replica.lag.time.max.ms": "1000"}
        yield from simulate(_kill_leader, followers, min_isr, topology="1+3", settings=settings)


async def _kill_leader(world: World, followers: str, min_isr: int) -> list[Row]:
    await world.create_topic(
        configs={"min.insync.replicas": str(min_isr), "unclean.leader.election.enable": "true"}
    )
    leader, *others = map(world.host, world.broker_ids)
    for other in others:
        world.loop.network.link(other, leader).latency_s = 0.05
        world.loop.network.link(leader, other).latency_s = 0.05
    writers = {name: Writer(world, f"acks-{name}", 100, acks=acks) for name, acks in _ACKS.items()}
    await asyncio.sleep(1)
    with world.split([leader], others if followers == _CUT_OFF else []):
        await asyncio.sleep(4)
        world.nodes[1].crash(power=False)
        await asyncio.sleep(3)
        for writer in writers.values():
            writer.stop()
        stored = await world.stored_values()
    return [
        {
            "followers": followers,
            "acks": name,
            "min_isr": min_isr,
            "acknowledged": len(writer.acknowledged),
            "lost": writer.lost(stored),
        }
        for name, writer in writers.items()
    ]


def explain(speed: Table, loss: Table) -> Answer:
    """Build the answer, which weighs lost records against latency and throughput."""
    one, everyone = speed.row("1", 2), speed.row("all", 2)
    lost = {acks: loss.row(_IN_SYNC, acks, 2).lost for acks in _ACKS}
    alone, guarded = (loss.row(_CUT_OFF, "all", min_isr).lost for min_isr in (1, 2))
    unguarded = loss.row(_CUT_OFF, "1", 2).lost
    return Answer(
        summary="""Only `acks=all` together with `min.insync.replicas=2` is sure to lose nothing
            when the leader dies. The price is a round trip to the followers.""",
        finding=f"""With healthy followers, killing the leader loses {lost["0"]} records at acks=0,
            {lost["1"]} at acks=1 and {lost["all"]} at acks=all. But "all" means all replicas that
            are in sync, and that can be the leader alone. With the followers cut off, acks=all
            loses {alone} records at `min.insync.replicas=1` and {guarded} at 2, where the
            producer gets errors and retries until there is a new leader. The minimum does
            not protect acks=1, which still loses {unguarded}. An acknowledgement takes
            {one.p50_ms} ms at acks=1 and {everyone.p50_ms} ms at acks=all; throughput is
            {one.mb_s} and {everyone.mb_s} MB/s.""",
        advice="""Use acks=all, three replicas and `min.insync.replicas=2` for anything that you
            cannot send again. The minimum is not a quorum size: the leader waits for every in-sync
            replica either way, and the minimum only makes it refuse writes when too few are left.
            Weaker acks do not get records to consumers sooner, because consumers only see what has
            been replicated.""",
        charts=[
            Bars(
                "Leader killed, followers cut off before",
                loss.where(followers=_CUT_OFF),
                "acks",
                "lost",
                "min_isr",
            ),
            Bars(
                "Leader killed, followers in sync",
                loss.where(followers=_IN_SYNC),
                "acks",
                "lost",
                "min_isr",
            ),
            Bars("The wait for an acknowledgement", speed, "acks", "p50_ms", "min_isr"),
        ],
        claims=[
            Claim(
                "acks=all with a minimum of 2 loses no records", lost["all"] + guarded, at_most=0
            ),
            Claim("acks=all with a minimum of 1 loses records", alone, at_least=1),
            Claim(
                "acks=0 and acks=1 lose records", min(lost["0"], lost["1"], unguarded), at_least=1
            ),
            Claim(
                "acks=all waits longer (factor)", ratio(everyone.p50_ms, one.p50_ms), at_least=1.1
            ),
        ],
    )


EXPERIMENT: Final = Experiment(
    name="acks",
    question="What do `acks` and `min.insync.replicas` cost, and what is lost without them?",
    expectation="acks=0 and acks=1 should be faster, and lose what the followers have not fetched.",
    measurements=(speed, loss),
    explain=explain,
    quick_s=14,
    full_s=55,
)

"""Measures the outage after a leader or controller fails, and the effect of a network partition."""

import asyncio
from collections.abc import Callable, Iterator, Mapping
from typing import Final

from minikafka.experiments.answer import Answer, Bars, Claim
from minikafka.experiments.experiment import Experiment, Options, Venue, measurement
from minikafka.experiments.lab.probes import IMPATIENT, Operator, Writer
from minikafka.experiments.lab.world import World, simulate
from minikafka.experiments.table import Row, Table

_SAFE: Final = {"min.insync.replicas": "2"}
_OUTAGE_S: Final = 20
_SAMPLE_S: Final = 0.1


def _lose_quorum(world: World) -> None:
    for node_id in world.controller_ids[:2]:
        world.nodes[node_id].crash(power=True)


_FAULTS: Final[Mapping[str, Callable[[World], None]]] = {
    "leader shut down": lambda world: world.nodes[1].stop(),
    "leader killed": lambda world: world.nodes[1].crash(power=False),
    "leader loses power": lambda world: world.nodes[1].crash(power=True),
    "controller killed": lambda world: world.nodes[world.active_controller()].crash(power=False),
    "controller loses power": lambda world: world.nodes[world.active_controller()].crash(
        power=True
    ),
    "two controllers lose power": _lose_quorum,
}


@measurement(
    Venue.SIMULATION,
    {
        "fault": "fault",
        "writes_s": "longest gap in writes (s)",
        "changes_s": "longest gap in metadata changes (s)",
        "leader": "leader afterwards",
        "lost": "acknowledged records lost",
    },
)
def outages(options: Options) -> Iterator[Row]:
    """Three controllers and three brokers with default timeouts; a partition has the replicas 1,
    2, 3. One client writes every 0.1 s with acks=all, another changes a topic setting every 0.2 s;
    their request timeout is 2 s. Each fault is watched for 20 s. A gap of one such interval
    means that the client noticed nothing."""
    for fault in _FAULTS:
        yield {"fault": fault, **simulate(_suffer, fault, topology="3+3")}


async def _suffer(world: World, fault: str) -> Row:
    await world.create_topic(configs=_SAFE)
    writer, operator = Writer(world, "writer", 10, **IMPATIENT), Operator(world, "operator")
    await asyncio.sleep(2)
    _FAULTS[fault](world)
    await asyncio.sleep(_OUTAGE_S)
    return {
        "writes_s": writer.stop(),
        "changes_s": operator.stop(),
        "leader": next(filter(world.led_by, world.broker_ids), -1),
        "lost": writer.lost(await world.stored_values()),
    }


@measurement(
    Venue.SIMULATION,
    {
        "client": "client",
        "writes_s": "longest gap in writes (s)",
        "during": "acknowledged during the split",
        "lost": "acknowledged records lost",
        "two_leaders_s": "time with two leaders (s)",
    },
)
def split(options: Options) -> Iterator[Row]:
    """The network splits for 20 s. The leader and two clients are on one side, all other nodes and
    a third client on the other. The log is read after the network has healed."""
    yield from simulate(_split, topology="3+3")


async def _split(world: World) -> list[Row]:
    await world.create_topic(configs=_SAFE)
    acks = {"old side, acks=1": 1, "old side, acks=all": "all", "new side, acks=all": "all"}
    writers = [Writer(world, host, 10, acks=each, **IMPATIENT) for host, each in acks.items()]
    old_side = [world.host(1), writers[0].host, writers[1].host]
    await asyncio.sleep(2)
    two_leaders_s = 0.0
    with world.split(old_side, [host for host in world.loop.machines if host not in old_side]):
        # Let the writers record the acknowledgements that arrived before the split.
        await asyncio.sleep(_SAMPLE_S)
        before = [len(writer.acknowledged) for writer in writers]
        for _ in range(round(_OUTAGE_S / _SAMPLE_S) - 1):
            await asyncio.sleep(_SAMPLE_S)
            two_leaders_s += _SAMPLE_S * (len(list(filter(world.led_by, world.broker_ids))) > 1)
        during = [len(each.acknowledged) - n for each, n in zip(writers, before, strict=True)]
    await asyncio.sleep(10)
    gaps_s = [writer.stop() for writer in writers]
    stored = await world.stored_values()
    return [
        {
            "client": writer.host,
            "writes_s": gap_s,
            "during": count,
            "lost": writer.lost(stored),
            "two_leaders_s": two_leaders_s,
        }
        for writer, gap_s, count in zip(writers, gaps_s, during, strict=True)
    ]


def explain(outages: Table, split: Table) -> Answer:
    """Build the answer, which compares the effects on writes and on metadata changes."""
    stopped, killed, silent, *controllers = map(outages.row, _FAULTS)
    controller_killed, controller_silent, no_quorum = controllers
    careless, careful = split.row("old side, acks=1"), split.row("old side, acks=all")
    lost = outages.largest("lost") + careful.lost + split.row("new side, acks=all").lost
    return Answer(
        summary="""A lost leader stops its partitions until the controller notices; a lost
            controller stops only metadata changes. Two brokers can both believe they lead, but
            only one can commit.""",
        finding=f"""Writes pause for {stopped.writes_s} s when the leader shuts down,
            {killed.writes_s} s when it is killed, and {silent.writes_s} s when it goes silent and
            its session of 9 s must expire. (minikafka notices a killed process by its refused
            connections; Apache Kafka waits for the session then, too.) Broker {silent.leader} takes
            over: the first in the replica list that is alive and in sync. Without the active
            controller writes go on, and metadata changes pause for {controller_killed.changes_s} s
            after a kill or {controller_silent.changes_s} s after a power loss, until a majority
            has elected one whose log is as recent as theirs. Without a majority they stop.""",
        advice=f"""In the split, two brokers acted as leader for {careless.two_leaders_s} s. The old
            one acknowledged {careful.during} records with acks=all: its followers were gone, and it
            cannot shrink the ISR without the controller. It acknowledged {careless.during} with
            acks=1. When the network healed, it learned of the newer leader epoch and truncated its
            log (KIP-101), which lost those and the last ones before the split, {careless.lost}
            in all. Use acks=all, and keep `delivery.timeout.ms` well above the session plus
            `request.timeout.ms`.""",
        charts=[
            Bars("How long writes stand still", outages, "fault", "writes_s"),
            Bars("How long metadata stands still, of 20 s", outages, "fault", "changes_s"),
            Bars("What a split of 20 s loses", split, "client", "lost"),
        ],
        claims=[
            Claim("A silent leader costs about its session (s)", silent.writes_s, 7, 15),
            Claim("The next replica in the list leads (broker)", silent.leader, 2, 2),
            Claim(
                "Writes go on without controllers (gap in s)",
                max(each.writes_s for each in controllers),
                at_most=0.3,
            ),
            Claim("Metadata needs a majority (gap in s)", no_quorum.changes_s, at_least=19),
            Claim("Two brokers act as leader (s)", careless.two_leaders_s, at_least=1),
            Claim("The old one commits no records", careful.during, at_most=0),
            Claim("acks=1 loses records", careless.lost, at_least=1),
            Claim("acks=all loses none", lost, at_most=0),
        ],
    )


EXPERIMENT: Final = Experiment(
    name="failures",
    question="What happens when a leader or the controller dies, or the network splits?",
    expectation="""Detecting a failure should take far longer than the election. An isolated leader
        cannot know that it was replaced, so it should keep taking writes.""",
    measurements=(outages, split),
    explain=explain,
    quick_s=8,
    full_s=8,
)

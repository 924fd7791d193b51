"""Measures leader distribution after a broker restart, with and without automatic rebalancing."""

import asyncio
import math
from collections.abc import Iterator
from typing import Final

from minikafka.experiments.answer import Answer, Claim, Lines
from minikafka.experiments.experiment import Experiment, Options, Venue, measurement
from minikafka.experiments.lab.world import TOPIC, World, simulate
from minikafka.experiments.table import Figure, Row, Table
from minikafka_client import Admin, NewTopic

_CHECK_S: Final = 60
_RESTART_AT_S: Final = 10
_END_S: Final = 90


@measurement(
    Venue.SIMULATION,
    {
        "automatic": "auto.leader.rebalance.enable",
        "s": "time (s)",
        "restarted": "partitions led by the restarted broker",
        "busiest": "led by the busiest broker",
        "in_sync": "partitions with all replicas in sync",
    },
)
def leaders(options: Options) -> Iterator[Row]:
    """Three brokers in three racks share 30 partitions. Broker 1 shuts down after 10 s
    and starts 5 s later. `leader.imbalance.check.interval.seconds` is 60 instead of 300. There is a
    row for every change."""
    for automatic in ("true", "false"):
        settings = {
            "auto.leader.rebalance.enable": automatic,
            "leader.imbalance.check.interval.seconds": str(_CHECK_S),
        }
        for row in simulate(_restart, topology="1+3", settings=settings):
            yield {"automatic": automatic, **row}


async def _restart(world: World) -> list[Row]:
    async with Admin(world.bootstrap) as admin:
        await admin.create_topic(NewTopic(TOPIC, 30, 3))
    rows: list[Row] = []
    previous = None
    for second in range(_END_S + 1):
        await asyncio.sleep(1)
        led = [world.led_by(broker_id) for broker_id in world.broker_ids]
        state = {
            "restarted": len(led[0]),
            "busiest": max(map(len, led)),
            "in_sync": sum(len(each.isr) == 3 for partitions in led for each in partitions),
        }
        if state != previous or second == _END_S:
            rows.append({"s": second, **state})
        previous = state
        if second == _RESTART_AT_S:
            world.nodes[1].stop()
        elif second == _RESTART_AT_S + 5:
            world.nodes[1].start()
    return rows


def explain(leaders: Table) -> Answer:
    """Build the answer from the times at which the restarted broker is in sync and leads again."""
    automatic, manual = leaders.row("true", _END_S), leaders.row("false", _END_S)

    def first_s(**state: float) -> Figure:
        moments = map(float, leaders.where(automatic="true", **state).distinct("s"))
        return Figure(next((each for each in moments if each > _RESTART_AT_S), math.nan))

    in_sync_s, leads_s = first_s(in_sync=30), first_s(restarted=10)
    return Answer(
        summary="""A restarted broker comes back as a follower of everything. Automatic rebalancing
            returns its partitions at the next check, by default within five minutes.""",
        finding=f"""The broker hands over its {leaders.row("true", 0).restarted} partitions when it
            shuts down. It is back in sync at {in_sync_s} s, but leads nothing, while the busiest
            broker leads {manual.busiest} of 30. With automatic rebalancing the controller gives
            them back at {leads_s} s. Without it, the broker has {manual.restarted} at the end.""",
        advice="""Leaders serve the clients, so the other brokers carry the extra load meanwhile.
            Leave `auto.leader.rebalance.enable` on, or end each restart with a preferred election
            (`Admin.elect_leaders`, KIP-183). Either makes the first replica in each partition's
            list its leader again. No data moves and load is not considered: if the lists themselves
            are uneven, as after adding a broker, you need a reassignment.""",
        charts=[
            Lines(
                "A broker restarts after 10 s", leaders, "s", "restarted", "automatic", steps=True
            )
        ],
        claims=[
            Claim("Without rebalancing it leads no partitions", manual.restarted, at_most=0),
            Claim("With it, no broker leads more than its share", automatic.busiest, 10, 10),
            Claim("That waits for the next check (s)", leads_s - in_sync_s, 1, _CHECK_S),
        ],
    )


EXPERIMENT: Final = Experiment(
    name="leader-balance",
    question="Why are leaders unbalanced after a restart, and what fixes it?",
    expectation="Nothing forces a healthy leader to step down, so the imbalance should persist.",
    measurements=(leaders,),
    explain=explain,
    quick_s=2,
    full_s=2,
)

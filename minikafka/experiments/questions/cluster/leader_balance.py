"""Measures leader distribution after a broker restart, with and without automatic rebalancing."""

import asyncio
import math
from collections.abc import Iterator
from typing import Final

from minikafka.experiments.answer import Answer, Claim, Lines
from minikafka.experiments.experiment import Environment, Experiment, Options, measurement
from minikafka.experiments.lab.simulated_cluster import TOPIC, SimulatedCluster, simulate
from minikafka.experiments.table import Figure, Row, Table
from minikafka_client import Admin, NewTopic

_CHECK_S: Final = 60
_RESTART_AT_S: Final = 10
_END_S: Final = 90


@measurement(
    Environment.SIMULATION,
    {
        "automatic": "auto.leader.rebalance.enable",
        "s": "time (s)",
        "restarted": "partitions led by the restarted broker",
        "busiest": "partitions led by the busiest broker",
        "in_sync": "partitions with all replicas in sync",
    },
)
def leaders(options: Options) -> Iterator[Row]:
    """This measurement tracks how many partitions a broker leads after its restart.

    Three brokers in three racks share 30 partitions. Broker 1 shuts down after 10 s and restarts 5
    s later. `leader.imbalance.check.interval.seconds` is 60 instead of the default of 300. The
    table has one row for each change of state.
    """
    for automatic in ("true", "false"):
        settings = {
            "auto.leader.rebalance.enable": automatic,
            "leader.imbalance.check.interval.seconds": str(_CHECK_S),
        }
        for row in simulate(_restart, topology="1+3", settings=settings):
            yield {"automatic": automatic, **row}


async def _restart(cluster: SimulatedCluster) -> list[Row]:
    async with Admin(cluster.bootstrap) as admin:
        await admin.create_topic(NewTopic(TOPIC, 30, 3))
    rows: list[Row] = []
    previous = None
    for second in range(_END_S + 1):
        await asyncio.sleep(1)
        led = [cluster.led_by(broker_id) for broker_id in cluster.broker_ids]
        state = {
            "restarted": len(led[0]),
            "busiest": max(map(len, led)),
            "in_sync": sum(len(each.isr) == 3 for partitions in led for each in partitions),
        }
        if state != previous or second == _END_S:
            rows.append({"s": second, **state})
        previous = state
        if second == _RESTART_AT_S:
            cluster.nodes[1].stop()
        elif second == _RESTART_AT_S + 5:
            cluster.nodes[1].start()
    return rows


def explain(leaders: Table) -> Answer:
    automatic, manual = leaders.row("true", _END_S), leaders.row("false", _END_S)

    def first_s(**state: float) -> Figure:
        moments = map(float, leaders.where(automatic="true", **state).distinct("s"))
        return Figure(next((each for each in moments if each > _RESTART_AT_S), math.nan))

    in_sync_s, leads_s = first_s(in_sync=30), first_s(restarted=10)
    return Answer(
        summary="""A restarted broker rejoins as a follower of all its partitions. Automatic leader
            rebalancing gives the broker its leaderships back when the controller next checks the
            balance, by default within five minutes.""",
        finding=f"""When the broker shuts down, it hands the leadership of its
            {leaders.row("true", 0).restarted} partitions to the other brokers. The broker is back
            in sync {in_sync_s} s after the start of the run, but it leads no partitions, while the
            busiest broker leads {manual.busiest} of the 30 partitions. With automatic rebalancing,
            the controller moves the leadership back {leads_s} s after the start of the run. Without
            automatic rebalancing, the restarted broker still leads {manual.restarted} partitions at
            the end of the run.""",
        advice="""Leaders handle the client requests, so the other brokers carry extra load until
            the leadership moves back. Leave `auto.leader.rebalance.enable` on, or run a preferred
            leader election after each restart (`Admin.elect_leaders`, KIP-183). Both methods move
            the leadership of each partition back to the first replica in its replica list. Neither
            method moves data or takes load into account. If the replica lists themselves are
            unbalanced, for example after you add a broker, you need a partition reassignment.""",
        charts=[
            Lines(
                "Leadership of a broker that restarts after 10 s",
                leaders,
                "s",
                "restarted",
                "automatic",
                steps=True,
            )
        ],
        claims=[
            Claim(
                "Without automatic rebalancing, the restarted broker does not become a leader "
                "again. At the end of the run, it led {} partitions",
                manual.restarted,
                at_most=0,
            ),
            Claim(
                "With automatic rebalancing, the busiest broker leads a third of the partitions. "
                "At the end of the run, it led {} partitions",
                automatic.busiest,
                10,
                10,
            ),
            Claim(
                "Leadership moves back only at the next imbalance check. It moved {} s after the "
                "restarted broker was in sync",
                leads_s - in_sync_s,
                1,
                _CHECK_S,
            ),
        ],
    )


EXPERIMENT: Final = Experiment(
    name="leader-balance",
    question="Why are partition leaders unbalanced after a restart, and how do I fix that?",
    expectation="""Nothing forces a healthy leader to step down, so leadership should stay unevenly
        distributed after a broker restarts.""",
    measurements=(leaders,),
    explain=explain,
    quick_s=2,
    full_s=2,
)

"""Compares static membership, session timeouts and rebalance protocols in four disruptions."""

import asyncio
from collections.abc import Iterator, Mapping
from itertools import product
from typing import Any, Final

from minikafka.experiments.answer import Answer, Bars, Claim
from minikafka.experiments.experiment import Environment, Experiment, Options, measurement
from minikafka.experiments.lab.group import DISRUPTION, PROTOCOLS, Group
from minikafka.experiments.lab.simulated_cluster import TOPIC, SimulatedCluster, simulate
from minikafka.experiments.table import Row, Table, ratio

_COOPERATIVE: Final = PROTOCOLS["cooperative-sticky"]
_SETUPS: Final[Mapping[str, Mapping[str, Any]]] = {
    "eager": PROTOCOLS["range"],
    "cooperative": _COOPERATIVE,
    "cooperative, 10 s session": {**_COOPERATIVE, "session_timeout_ms": 10_000},
    "cooperative, static": _COOPERATIVE,
    "KIP-848": PROTOCOLS["KIP-848"],
    "KIP-848, static": PROTOCOLS["KIP-848"],
}
_NAMES: Final = tuple(f"member-{number}" for number in range(6))


def _options(setup: str, name: str) -> Mapping[str, Any]:
    return {**_SETUPS[setup], "group_instance_id": name if setup.endswith("static") else None}


async def _rolling_restart(group: Group, setup: str) -> None:
    for name in _NAMES:
        await group.leave(name)
        await asyncio.sleep(8)
        group.join(name, _options(setup, name))
        await asyncio.sleep(12)


async def _slow_member(group: Group, setup: str) -> None:
    group.members[_NAMES[0]].revoke_s = 20
    group.join("newcomer", _options(setup, "newcomer"))


async def _flapping_member(group: Group, setup: str) -> None:
    for _ in range(3):
        await group.freeze(_NAMES[0], 15)
        await asyncio.sleep(15)


async def _crash(group: Group, setup: str) -> None:
    group.kill(_NAMES[0])


_DISRUPTIONS: Final = {
    "rolling restart": _rolling_restart,
    "slow member": _slow_member,
    "flapping member": _flapping_member,
    "crash": _crash,
}


@measurement(Environment.SIMULATION, {"trouble": "disruption", "setup": "setup", **DISRUPTION})
def troubles(options: Options) -> Iterator[Row]:
    """This measurement shows how restarts, pauses and crashes disrupt a consumer group.

    Six members share 42 partitions, and each needs 1 s to give up revoked partitions. In the
    rolling restart, each member in turn is down for 8 s. In the case "slow member", a seventh
    member joins while one member needs 20 s to give up its partitions. In the case "flapping
    member", one member pauses three times for 15 s. In the case "crash", one member is killed and
    does not return. The eager setup uses the range assignor. The session timeout is 45 s unless the
    table says otherwise.
    """
    for disruption, setup in product(_DISRUPTIONS, _SETUPS):
        yield {"trouble": disruption, "setup": setup, **simulate(_disturb, disruption, setup)}


async def _disturb(cluster: SimulatedCluster, disruption: str, setup: str) -> Row:
    group = Group(cluster, {TOPIC: 42})
    await group.form({name: _options(setup, name) for name in _NAMES})
    await _DISRUPTIONS[disruption](group, setup)
    return await group.settle()


def explain(troubles: Table) -> Answer:
    restart, slow, flapping, crash = (
        {setup: troubles.row(disruption, setup) for setup in _SETUPS} for disruption in _DISRUPTIONS
    )
    usual, short, static = "cooperative", "cooperative, 10 s session", "cooperative, static"

    def chart(disruption: str, column: str) -> Bars:
        return Bars(disruption.capitalize(), troubles.where(trouble=disruption), "setup", column)

    return Answer(
        summary="""Static members can restart without a rebalance, and a long session timeout
            lets a member pause without causing a rebalance. Cooperative rebalancing and KIP-848
            make the remaining rebalances cheap.""",
        finding=f"""A rolling restart moves {restart["eager"].moved} partitions in a group that uses
            eager rebalancing, {restart[usual].moved} in a group that uses cooperative rebalancing,
            and {restart[static].moved} with static members. One slow member blocks a whole eager
            group: processing stops for {slow["eager"].idle_s} s, summed over all partitions. That
            sum is {slow[usual].idle_s} s in a cooperative group and {slow["KIP-848"].idle_s} s with
            KIP-848. A member that pauses repeatedly causes {flapping[short].moved} partition moves
            with a session timeout of 10 s, and {flapping[usual].moved} with 45 s.""",
        advice=f"""Use KIP-848 or cooperative-sticky. Set `group.instance.id` (KIP-345) if moving a
            partition means rebuilding state. Keep the session timeout above your longest restart or
            pause.

            When a group avoids a rebalance, an absent member's partitions are not consumed until
            that member returns or its session times out. Even with static members, the rolling
            restart leaves partitions without a consumer for {restart[static].idle_s} s in total.
            After a real crash, that total is {crash[usual].idle_s} s with a session timeout of 45 s
            and {crash[short].idle_s} s with a timeout of 10 s.""",
        charts=[
            chart("rolling restart", "moved"),
            chart("slow member", "idle_s"),
            chart("flapping member", "moved"),
            chart("crash", "idle_s"),
        ],
        claims=[
            Claim(
                "Static members restart without moving partitions. The rolling restart moved {} "
                "partitions",
                restart[static].moved + restart["KIP-848, static"].moved,
                at_most=0,
            ),
            Claim(
                "A slow member pauses a group for longer with eager rebalancing than with "
                "incremental rebalancing. Summed over all partitions, the pause was {} times as "
                "long",
                ratio(slow["eager"].idle_s, max(slow[usual].idle_s, slow["KIP-848"].idle_s)),
                at_least=3,
            ),
            Claim(
                "With a session timeout of 45 s, a member can pause for 15 s without losing its "
                "partitions. The pauses caused {} partition moves",
                flapping[usual].moved,
                at_most=0,
            ),
            Claim(
                "With a session timeout of 10 s, a member that pauses for 15 s loses its "
                "partitions. The pauses caused {} partition moves",
                flapping[short].moved,
                at_least=1,
            ),
            Claim(
                "A long session timeout prolongs the outage after a crash. The outage was {} "
                "times as long with a timeout of 45 s as with 10 s",
                ratio(crash[usual].idle_s, crash[short].idle_s),
                at_least=2,
            ),
        ],
    )


EXPERIMENT: Final = Experiment(
    name="rebalances",
    question="How do I avoid rebalances?",
    expectation="""Static membership should help with restarts, and incremental protocols should
        help with slow members. A longer session timeout should cause fewer unnecessary rebalances,
        but should delay the detection of crashes.""",
    measurements=(troubles,),
    explain=explain,
    quick_s=8,
    full_s=8,
)

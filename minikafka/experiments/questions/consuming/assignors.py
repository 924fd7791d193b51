"""Compares the built-in assignors and KIP-848 when a member leaves, and tests custom assignors."""

import inspect
import math
from collections.abc import Iterator, Mapping
from itertools import product
from typing import Any, Final

from minikafka.experiments.answer import Answer, Bars, Claim
from minikafka.experiments.experiment import Environment, Experiment, Options, measurement
from minikafka.experiments.lab.group import DISRUPTION, PROTOCOLS, Group
from minikafka.experiments.lab.simulated_cluster import TOPIC, SimulatedCluster, simulate
from minikafka.experiments.table import Row, Table, ratio
from minikafka_client import TopicPartition
from minikafka_client.assignors import Assignment, Assignor, Counts, Members

_CAPACITIES: Final = {"small-1": 1, "small-2": 1, "large": 4}
_TRAFFIC: Final = (10, 1, 1, 6, 1, 1, 4, 1, 1, 2, 1, 1)
_MACHINES: Final = "unequal machines"
_PARTITIONS: Final = "unequal partitions"


# The report page prints the source of these two example assignors. Both assume that all members
# subscribe to the same topics.
def by_capacity(capacity: int) -> Assignor:
    """Return an assignor that gives each member partitions in proportion to its capacity."""

    def assign(members: Members, counts: Counts) -> Assignment:
        capacities = {name: int(each.user_data or 1) for name, each in members.items()}
        shares: Assignment = {name: [] for name in sorted(members)}
        for topic, count in sorted(counts.items()):
            for index in range(count):
                owner = min(shares, key=lambda name: (len(shares[name]) + 1) / capacities[name])
                shares[owner].append(TopicPartition(topic, index))
        return shares

    return Assignor("by-capacity", assign, user_data=lambda: b"%d" % capacity)


def by_traffic(traffic: Mapping[TopicPartition, float]) -> Assignor:
    """Return an assignor that gives the busiest partitions to the least loaded members first."""

    def assign(members: Members, counts: Counts) -> Assignment:
        partitions = [TopicPartition(topic, n) for topic in counts for n in range(counts[topic])]
        shares: Assignment = {name: [] for name in members}
        loads = dict.fromkeys(sorted(members), 0.0)
        for partition in sorted(partitions, key=lambda each: -traffic.get(each, 1)):
            owner = min(loads, key=lambda name: loads[name])
            shares[owner].append(partition)
            loads[owner] += traffic.get(partition, 1)
        return shares

    return Assignor("by-traffic", assign)


@measurement(
    Environment.SIMULATION,
    {
        "members": "members",
        "assignor": "assignor",
        **DISRUPTION,
        "moved_percent": "partitions moved (%)",
        "pause_s": "average pause of a partition (s)",
        "spread": "largest difference in partitions per member",
    },
)
def departure(options: Options) -> Iterator[Row]:
    """This measurement compares how many partitions each assignor moves and pauses.

    One member leaves a group that reads two topics, each with 1.5 partitions per member. A member
    needs 1 s to finish its work when partitions are revoked. All timeouts have their defaults. The
    member that leaves is a third of the way through the sorted member ids. With the range assignor,
    the number of partitions that move depends on that position.
    """
    for size, name in product((3, 10, 20, 50, 200) if options.full else (3, 20, 200), PROTOCOLS):
        yield {"members": size, "assignor": name, **simulate(_leave, size, PROTOCOLS[name])}


async def _leave(cluster: SimulatedCluster, size: int, protocol: Mapping[str, Any]) -> Row:
    topics = dict.fromkeys(("orders", "payments"), math.ceil(1.5 * size))
    group = Group(cluster, topics)
    # A member id starts with the client id, so these names determine the order of the members.
    names = [f"member-{number:03}" for number in range(size)]
    await group.form({name: {**protocol, "client_id": name} for name in names})
    await group.leave(names[size // 3])
    disruption = await group.settle()
    shares = [len(member.partitions) for member in group.members.values()]
    return {
        **disruption,
        "moved_percent": 100 * disruption["moved"] / sum(shares),
        "pause_s": disruption["idle_s"] / sum(shares),
        "spread": max(shares) - min(shares),
    }


@measurement(
    Environment.SIMULATION,
    {
        "case": "case",
        "assignor": "assignor",
        "overload": "busiest member's load / fair share",
    },
)
def custom(options: Options) -> Iterator[Row]:
    """This measurement compares how evenly built-in and custom assignors spread the load.

    Three members share 12 partitions. In the case "unequal machines", one machine is four times as
    fast as each of the others. In the case "unequal partitions", four partitions have 10, 6, 4 and
    2 times the traffic of the others.
    """
    for case, name in product((_MACHINES, _PARTITIONS), ("range", "cooperative-sticky", "custom")):
        yield {"case": case, "assignor": name, "overload": simulate(_overload, case, name)}


async def _overload(cluster: SimulatedCluster, case: str, name: str) -> float:
    capacities = _CAPACITIES if case == _MACHINES else dict.fromkeys(_CAPACITIES, 1)
    traffic = {
        TopicPartition(TOPIC, index): rate if case == _PARTITIONS else 1
        for index, rate in enumerate(_TRAFFIC)
    }

    def options(capacity: int) -> Mapping[str, Any]:
        own = by_capacity(capacity) if case == _MACHINES else by_traffic(traffic)
        return PROTOCOLS.get(name, {"assignors": [own]})

    group = Group(cluster, {TOPIC: len(traffic)})
    await group.form({host: options(capacity) for host, capacity in capacities.items()})
    loads = [
        sum(traffic[each] for each in member.partitions) / capacities[host]
        for host, member in group.members.items()
    ]
    return max(loads) * sum(capacities.values()) / sum(traffic.values())


def _charts(departure: Table, custom: Table) -> list[Bars]:
    return [
        Bars(
            "Partitions moved when one member leaves",
            departure,
            "assignor",
            "moved_percent",
            "members",
        ),
        Bars(
            "Processing pause when one member leaves",
            departure,
            "assignor",
            "pause_s",
            "members",
        ),
        Bars(
            "Load imbalance with built-in and custom assignors",
            custom,
            "case",
            "overload",
            "assignor",
        ),
    ]


def explain(departure: Table, custom: Table) -> Answer:
    ranged, robin, sticky, cooperative, modern = (departure.row(200, name) for name in PROTOCOLS)
    usual = [custom.row(case, "cooperative-sticky").overload for case in (_MACHINES, _PARTITIONS)]
    own = [custom.row(case, "custom").overload for case in (_MACHINES, _PARTITIONS)]
    incremental_s = max(cooperative.idle_s, modern.idle_s)
    return Answer(
        summary="""Use the KIP-848 protocol, or cooperative-sticky with the classic protocol. Both
            move only the partitions that have to move, and the members keep consuming the other
            partitions. The benefit grows with the size of the group.""",
        finding=f"""When one of 200 members leaves, the range assignor moves {ranged.moved} of 600
            partitions, round-robin moves {robin.moved}, sticky moves {sticky.moved},
            cooperative-sticky moves {cooperative.moved}, and the broker's assignor (KIP-848) moves
            {modern.moved}.

            The sticky assignor (KIP-54) still revokes all partitions first, so processing stops for
            {sticky.idle_s} s, summed over all partitions. That sum is {cooperative.idle_s} s with
            cooperative-sticky (KIP-429). It is {modern.idle_s} s with KIP-848, whose members send
            heartbeats less often and so learn of changes later.

            If a topic's partitions cannot be divided evenly, the range assignor gives the leftover
            partitions to the same members for every topic. The members' partition counts therefore
            differ by up to {ranged.spread}, compared with {cooperative.spread} for
            cooperative-sticky.""",
        advice=f"""Use the range assignor for joins, where one member needs the same partition
            number of several topics. Write a custom assignor only if equal partition counts do not
            mean equal work. With cooperative-sticky, the busiest member gets {usual[0]} times its
            fair share of the load when the machines differ in speed, and {usual[1]} times when the
            partitions differ in traffic. The two assignors below reduce those factors to
            {own[0]:.1f} and {own[1]:.1f}. To use one, pass it to the consumer, as in
            `Consumer(assignors=[by_capacity(4)])`. Both require the classic protocol, and neither
            is sticky.""",
        charts=_charts(departure, custom),
        claims=[
            Claim(
                "The sticky assignors and KIP-848 move only the partitions of the member that "
                "left. None of them moved more than {} partitions",
                max(sticky.moved, cooperative.moved, modern.moved),
                at_most=5,
            ),
            Claim(
                "The range and round-robin assignors move many more partitions than the sticky "
                "assignors. The better of range and round-robin moved {} partitions",
                min(ranged.moved, robin.moved),
                at_least=20,
            ),
            Claim(
                "An eager rebalance pauses processing for longer than an incremental rebalance. "
                "Summed over all partitions, the pause was {} times as long",
                ratio(sticky.idle_s, incremental_s),
                at_least=10,
            ),
            Claim(
                "The range assignor balances partitions less evenly than the cooperative-sticky "
                "assignor",
                ranged.spread > cooperative.spread,
            ),
            Claim(
                "The custom assignors balance the load. The ratio of the busiest member's load to "
                "its fair share was {}",
                max(own),
                at_most=1.1,
            ),
        ],
        example=f"{inspect.getsource(by_capacity)}\n\n{inspect.getsource(by_traffic)}",
    )


EXPERIMENT: Final = Experiment(
    name="assignors",
    question="Which assignor should a consumer group use?",
    expectation="""The range and round-robin assignors ignore the previous owner of a partition, so
        they should move many partitions. The sticky assignor should move few partitions but pause
        every partition. The incremental protocols (cooperative-sticky and KIP-848) should pause
        only the partitions that move.""",
    measurements=(departure, custom),
    explain=explain,
    quick_s=28,
    full_s=35,
)

"""Measures the outage after a leader or controller fails, and the effect of a network partition."""

import asyncio
from collections.abc import Callable, Iterator, Mapping
from typing import Final

from minikafka.experiments.answer import Answer, Bars, Claim
from minikafka.experiments.experiment import Environment, Experiment, Options, measurement
from minikafka.experiments.lab.probes import SHORT_TIMEOUT, Operator, Writer
from minikafka.experiments.lab.simulated_cluster import SimulatedCluster, simulate
from minikafka.experiments.table import Row, Table

_SAFE: Final = {"min.insync.replicas": "2"}
_OUTAGE_S: Final = 20
_SAMPLE_S: Final = 0.1


def _lose_quorum(cluster: SimulatedCluster) -> None:
    for node_id in cluster.controller_ids[:2]:
        cluster.nodes[node_id].crash(power=True)


_FAULTS: Final[Mapping[str, Callable[[SimulatedCluster], None]]] = {
    "leader shut down": lambda cluster: cluster.nodes[1].stop(),
    "leader killed": lambda cluster: cluster.nodes[1].crash(power=False),
    "leader loses power": lambda cluster: cluster.nodes[1].crash(power=True),
    "controller killed": lambda cluster: cluster.nodes[cluster.active_controller()].crash(
        power=False
    ),
    "controller loses power": lambda cluster: cluster.nodes[cluster.active_controller()].crash(
        power=True
    ),
    "two controllers lose power": _lose_quorum,
}


@measurement(
    Environment.SIMULATION,
    {
        "fault": "fault",
        "writes_s": "longest gap in writes (s)",
        "changes_s": "longest gap in metadata changes (s)",
        "leader": "leader afterwards (broker id)",
        "lost": "acknowledged records lost",
    },
)
def outages(options: Options) -> Iterator[Row]:
    """This measurement shows how long writes and metadata changes pause after a node fails.

    The cluster has three controllers and three brokers with default timeouts. One partition has
    replicas on brokers 1, 2 and 3. One client writes to it every 0.1 s with acks=all, and another
    client changes a topic setting every 0.2 s. Both have a request timeout of 2 s. Each fault is
    observed for 20 s. If the longest gap equals the interval at which a client sends requests, the
    fault did not affect that client.
    """
    for fault in _FAULTS:
        yield {"fault": fault, **simulate(_inject_fault, fault, topology="3+3")}


async def _inject_fault(cluster: SimulatedCluster, fault: str) -> Row:
    await cluster.create_topic(configs=_SAFE)
    writer, operator = Writer(cluster, "writer", 10, **SHORT_TIMEOUT), Operator(cluster, "operator")
    await asyncio.sleep(2)
    _FAULTS[fault](cluster)
    await asyncio.sleep(_OUTAGE_S)
    return {
        "writes_s": writer.stop(),
        "changes_s": operator.stop(),
        "leader": next(filter(cluster.led_by, cluster.broker_ids), -1),
        "lost": writer.lost(await cluster.stored_values()),
    }


@measurement(
    Environment.SIMULATION,
    {
        "client": "client",
        "writes_s": "longest gap in writes (s)",
        "during": "records acknowledged during the split",
        "lost": "acknowledged records lost",
        "two_leaders_s": "time with two leaders (s)",
    },
)
def split(options: Options) -> Iterator[Row]:
    """This measurement shows which writes are acknowledged and lost in a network split.

    The network is split into two parts for 20 s. The leader and two clients are on one side. All
    other nodes and a third client are on the other side. The log is read after the network has
    recovered.
    """
    yield from simulate(_split, topology="3+3")


async def _split(cluster: SimulatedCluster) -> list[Row]:
    await cluster.create_topic(configs=_SAFE)
    acks = {"old side, acks=1": 1, "old side, acks=all": "all", "new side, acks=all": "all"}
    writers = [Writer(cluster, host, 10, acks=each, **SHORT_TIMEOUT) for host, each in acks.items()]
    old_side = [cluster.host(1), writers[0].host, writers[1].host]
    await asyncio.sleep(2)
    two_leaders_s = 0.0
    with cluster.split(old_side, [host for host in cluster.loop.machines if host not in old_side]):
        # Let the writers record the acknowledgements that arrived before the split.
        await asyncio.sleep(_SAMPLE_S)
        before = [len(writer.acknowledged) for writer in writers]
        for _ in range(round(_OUTAGE_S / _SAMPLE_S) - 1):
            await asyncio.sleep(_SAMPLE_S)
            two_leaders_s += _SAMPLE_S * (len(list(filter(cluster.led_by, cluster.broker_ids))) > 1)
        during = [len(each.acknowledged) - n for each, n in zip(writers, before, strict=True)]
    await asyncio.sleep(10)
    gaps_s = [writer.stop() for writer in writers]
    stored = await cluster.stored_values()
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


def _charts(outages: Table, split: Table) -> list[Bars]:
    return [
        Bars("Longest pause in writes after a fault", outages, "fault", "writes_s"),
        Bars(
            "Longest pause in metadata changes during a 20 s fault",
            outages,
            "fault",
            "changes_s",
        ),
        Bars("Records lost in a network split of 20 s", split, "client", "lost"),
    ]


def _claims(outages: Table, split: Table) -> list[Claim]:
    _, _, silent, *controllers = map(outages.row, _FAULTS)
    no_quorum = controllers[-1]
    acks_one, acks_all = split.row("old side, acks=1"), split.row("old side, acks=all")
    lost = outages.largest("lost") + acks_all.lost + split.row("new side, acks=all").lost
    return [
        Claim(
            "When the leader loses power, writes pause for about one broker session timeout. "
            "The pause lasted {} s",
            silent.writes_s,
            7,
            15,
        ),
        Claim(
            "The next replica in the partition's replica list becomes the leader. The new "
            "leader's broker id was {}",
            silent.leader,
            2,
            2,
        ),
        Claim(
            "Writes continue when controllers fail. The longest gap between writes was {} s",
            max(each.writes_s for each in controllers),
            at_most=0.3,
        ),
        Claim(
            "Metadata changes stop when a majority of the controllers is down. The pause "
            "lasted {} s",
            no_quorum.changes_s,
            at_least=19,
        ),
        Claim(
            "Two brokers act as leader during the network split. This state lasted {} s",
            acks_one.two_leaders_s,
            at_least=1,
        ),
        Claim(
            "The old leader acknowledges no acks=all writes during the network split. It "
            "acknowledged {} records",
            acks_all.during,
            at_most=0,
        ),
        Claim(
            "A producer with acks=1 loses records in the network split. It lost {} records",
            acks_one.lost,
            at_least=1,
        ),
        Claim(
            "Producers with acks=all lose no records in any of these faults. They lost {} records",
            lost,
            at_most=0,
        ),
    ]


def explain(outages: Table, split: Table) -> Answer:
    stopped, killed, silent, controller_killed, controller_silent, _ = map(outages.row, _FAULTS)
    acks_one, acks_all = split.row("old side, acks=1"), split.row("old side, acks=all")
    return Answer(
        summary="""When a leader fails, writes to its partitions pause until the controller detects
            the failure. When the controller fails, only metadata changes pause. After a network
            split, two brokers can both act as leader, but only one of them can commit records.""",
        finding=f"""Writes pause for {stopped.writes_s} s when the leader shuts down gracefully, and
            for {killed.writes_s} s when it is killed. They pause for {silent.writes_s} s when the
            leader loses power, because the controller must wait for the broker's session to time
            out after 9 s. minikafka detects a killed process early because its port refuses
            connections, whereas Apache Kafka waits for the session timeout in that case too. The
            new leader is broker {silent.leader}, the first replica in the partition's list that is
            alive and in sync.

            Writes continue when the active controller fails. Metadata changes pause for
            {controller_killed.changes_s} s after a kill and for {controller_silent.changes_s} s
            after a power loss. They resume when a majority of the controllers has elected a new
            leader, whose log must be at least as recent as the logs of the controllers that vote
            for it. If a majority of the controllers is down, metadata changes stop.""",
        advice=f"""During the network split, two brokers acted as leader for
            {acks_one.two_leaders_s} s. The old leader acknowledged {acks_all.during} records with
            acks=all, because it could not reach its followers and cannot shrink the ISR without the
            controller. It did acknowledge {acks_one.during} records with acks=1. When the network
            recovered, the old leader learned of the newer leader epoch and truncated its log
            (KIP-101). The truncation removed those acks=1 records and the last few records from
            before the split, {acks_one.lost} records in total.

            Use acks=all, and keep `delivery.timeout.ms` well above the sum of the broker session
            timeout and `request.timeout.ms`.""",
        charts=_charts(outages, split),
        claims=_claims(outages, split),
    )


EXPERIMENT: Final = Experiment(
    name="failures",
    question="What happens when a leader or the controller fails, or the network splits?",
    expectation="""Detecting a failure should take much longer than electing a new leader. An
        isolated leader cannot know that it has been replaced, so it should keep accepting
        writes.""",
    measurements=(outages, split),
    explain=explain,
    quick_s=8,
    full_s=8,
    labels={"old side": "with the old leader", "new side": "with the new leader"},
)

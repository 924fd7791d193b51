"""Measures the latency, throughput and data loss for values of `acks` and `min.insync.replicas`."""

import asyncio
from collections.abc import AsyncIterator, Iterator, Mapping
from itertools import product
from typing import Final

from minikafka.experiments.answer import Answer, Bars, Claim
from minikafka.experiments.experiment import Environment, Experiment, Options, measurement
from minikafka.experiments.lab.loads import (
    LATENCY,
    THROUGHPUT,
    produce_bulk,
    produce_singly,
)
from minikafka.experiments.lab.payloads import random_values
from minikafka.experiments.lab.probes import Writer
from minikafka.experiments.lab.simulated_cluster import SimulatedCluster, simulate
from minikafka.experiments.lab.target import open_target
from minikafka.experiments.table import Row, Table, ratio

_ACKS: Final[Mapping[str, int | str]] = {"0": 0, "1": 1, "all": "all"}
_SETTINGS: Final = {"acks": "acks", "min_isr": "min.insync.replicas"}
_IN_SYNC: Final = "in sync"
_CUT_OFF: Final = "cut off"
_CUT_OFF_CASES: Final = (("all", 1), ("all", 2), ("1", 2))
"""The values of `acks` and `min.insync.replicas` that the answer compares."""


@measurement(Environment.ANY_CLUSTER, {**_SETTINGS, **THROUGHPUT, **LATENCY}, noisy=True)
async def speed(options: Options) -> AsyncIterator[Row]:
    """This measurement compares the throughput and latency of each `acks` value.

    A producer writes to one partition with three replicas (fewer if the cluster is smaller).
    Throughput is measured with 1 KiB records, until consumers can read the last record. Latency is
    measured with one record at a time. With acks=0, the latency ends when the record is written to
    the producer's socket.
    """
    values = random_values(1_000, 1_024)
    async with open_target(options, brokers=3) as target:
        replicas = min(3, len(target.broker_ids))
        for (name, acks), min_isr in product(_ACKS.items(), (1, 2)[:replicas]):
            async with target.topic(1, replicas, {"min.insync.replicas": str(min_isr)}) as topic:
                bulk = await produce_bulk(target, topic, values, 20 * options.scale, acks=acks)
                latency = await produce_singly(target, topic, 200 * options.scale, acks=acks)
            yield {"acks": name, "min_isr": min_isr, **bulk, **latency}


@measurement(
    Environment.SIMULATION,
    {
        "followers": "followers",
        **_SETTINGS,
        "acknowledged": "records reported as written",
        "lost": "records reported as written, but lost",
    },
)
def loss(options: Options) -> Iterator[Row]:
    """This measurement counts the records that each `acks` value loses when a leader fails.

    Three producers each write 100 records a second while the leader is killed. The leader is not
    restarted, and the log is read afterwards. In one case, the followers are in sync over links
    with a latency of 50 ms. In the other case, they are cut off from the leader for the last 4 s
    before the kill. `replica.lag.time.max.ms` is 1,000. Unclean leader election is enabled, because
    the partition could otherwise stay offline.
    """
    for followers, min_isr in product((_IN_SYNC, _CUT_OFF), (1, 2)):
        settings = {"replica.lag.time.max.ms": "1000"}
        yield from simulate(_kill_leader, followers, min_isr, topology="1+3", settings=settings)


async def _kill_leader(cluster: SimulatedCluster, followers: str, min_isr: int) -> list[Row]:
    await cluster.create_topic(
        configs={"min.insync.replicas": str(min_isr), "unclean.leader.election.enable": "true"}
    )
    leader, *others = map(cluster.host, cluster.broker_ids)
    for other in others:
        cluster.loop.network.link(other, leader).latency_s = 0.05
        cluster.loop.network.link(leader, other).latency_s = 0.05
    writers = {
        name: Writer(cluster, f"acks-{name}", 100, acks=acks) for name, acks in _ACKS.items()
    }
    await asyncio.sleep(1)
    with cluster.split([leader], others if followers == _CUT_OFF else []):
        await asyncio.sleep(4)
        cluster.nodes[1].crash(power=False)
        await asyncio.sleep(3)
        for writer in writers.values():
            writer.stop()
        stored = await cluster.stored_values()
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
    one, acks_all = speed.row("1", 2), speed.row("all", 2)
    lost = {acks: loss.row(_IN_SYNC, acks, 2).lost for acks in _ACKS}
    alone, guarded, unguarded = (loss.row(_CUT_OFF, *case).lost for case in _CUT_OFF_CASES)
    return Answer(
        summary="""Only `acks=all` together with a `min.insync.replicas` of at least 2 guarantees
            that no acknowledged record is lost when the leader fails. The cost is one round trip to
            the followers.""",
        finding=f"""With healthy followers, killing the leader loses {lost["0"]} records with
            acks=0, {lost["1"]} with acks=1, and {lost["all"]} with acks=all. However, "all" means
            all in-sync replicas, which can be the leader alone. When the followers are cut off from
            the leader, acks=all loses {alone} records with `min.insync.replicas=1`. It loses
            {guarded} with `min.insync.replicas=2`, because the producer receives errors and retries
            until there is a new leader. That setting does not protect a producer with acks=1, which
            still loses {unguarded} records.

            An acknowledgement takes {one.p50_ms} ms with acks=1 and {acks_all.p50_ms} ms with
            acks=all. Throughput is {one.mb_s} MB/s with acks=1 and {acks_all.mb_s} MB/s with
            acks=all. Both are measured until consumers can read the records, so both include the
            time for replication, and a small difference between them is noise.""",
        advice="""Use acks=all, three replicas and `min.insync.replicas=2` for any data that you
            cannot send again. `min.insync.replicas` is not a quorum size. The leader always waits
            for every in-sync replica, and the setting only makes it reject writes when too few
            replicas are in sync. Using acks=0 or acks=1 does not deliver records to consumers any
            sooner, because consumers see only replicated records. These are Kafka's rules. With
            minikafka's own defaults, acks=1 also waits up to a second for the followers.""",
        charts=[
            Bars(
                "Records lost when the leader is killed while its followers are cut off",
                loss.where(followers=_CUT_OFF),
                "acks",
                "lost",
                "min_isr",
            ),
            Bars(
                "Records lost when the leader is killed while its followers are in sync",
                loss.where(followers=_IN_SYNC),
                "acks",
                "lost",
                "min_isr",
            ),
            Bars("Acknowledgement latency", speed, "acks", "p50_ms", "min_isr"),
        ],
        claims=[
            Claim(
                "With acks=all and a minimum ISR of 2, no acknowledged records are lost. This run "
                "lost {} records",
                lost["all"] + guarded,
                at_most=0,
            ),
            Claim(
                "With acks=all and a minimum ISR of 1, acknowledged records can be lost. This run "
                "lost {} records",
                alone,
                at_least=1,
            ),
            Claim(
                "With acks=0 or acks=1, records can be lost even if the minimum ISR is 2. The "
                "smallest loss was {} records",
                min(lost["0"], lost["1"], unguarded),
                at_least=1,
            ),
            Claim(
                "Writes take longer with acks=all than with acks=1. The median latency was {} "
                "times as high",
                ratio(acks_all.p50_ms, one.p50_ms),
                at_least=1.1,
            ),
        ],
    )


EXPERIMENT: Final = Experiment(
    name="acks",
    question="How do `acks` and `min.insync.replicas` affect speed and data loss?",
    expectation="""acks=0 and acks=1 should be faster than acks=all, but should lose the records
        that the followers have not fetched yet.""",
    measurements=(speed, loss),
    explain=explain,
    quick_s=14,
    full_s=55,
)

"""Measures the cost of replicas, and the savings from batching, compression and follower reads."""

from collections.abc import AsyncIterator, Iterator
from typing import Final, Literal, NamedTuple

from minikafka.experiments.answer import Answer, Bars, Claim
from minikafka.experiments.experiment import Environment, Experiment, Options, measurement
from minikafka.experiments.lab.loads import (
    BROKER_CPU,
    LATENCY,
    THROUGHPUT,
    produce_bulk,
    produce_singly,
)
from minikafka.experiments.lab.payloads import json_events, random_values
from minikafka.experiments.lab.simulated_cluster import TOPIC, SimulatedCluster, observing, simulate
from minikafka.experiments.lab.target import open_target
from minikafka.experiments.table import Row, Table, ratio
from minikafka.runtime.link import Link
from minikafka.sim.cluster.topologies import rack_of
from minikafka_client import Consumer, Producer


class _Setup(NamedTuple):
    replicas: int
    batch_bytes: int = 1
    compression: Literal["gzip"] | None = None
    consumer_rack: str | None = None


_SETUPS: Final = {
    "1 replica": _Setup(1),
    "2 replicas": _Setup(2),
    "3 replicas": _Setup(3),
    "+ batching": _Setup(3, 65_536),
    "+ gzip": _Setup(3, 65_536, "gzip"),
    "+ follower reads": _Setup(3, 65_536, "gzip", rack_of(2)),
}


@measurement(
    Environment.ANY_CLUSTER,
    {
        "replicas": "replicas",
        "disk": "bytes on disk per byte of data",
        **BROKER_CPU,
        **THROUGHPUT,
        **LATENCY,
    },
    noisy=True,
)
async def cost(options: Options) -> AsyncIterator[Row]:
    """This measurement compares the disk use, CPU time and speed of one to three replicas.

    A producer writes 1 KiB records to one partition with acks=all. Disk space and CPU time are
    totals over all brokers. Latency is measured with one record at a time.
    """
    values = random_values(1_000, 1_024)
    async with open_target(options, brokers=3) as target:
        for replicas in (1, 2, 3)[: len(target.broker_ids)]:
            async with target.topic(1, replicas) as topic:
                bulk = await produce_bulk(target, topic, values, 40 * options.scale)
                disk = await target.stored_bytes(topic) / bulk["size_bytes"]
                latency = await produce_singly(target, topic, 300 * options.scale)
            yield {"replicas": replicas, "disk": disk, **bulk, **latency}


@measurement(
    Environment.SIMULATION,
    {
        "setup": "setup",
        "total": "network bytes per byte of data",
        "cross_rack": "bytes between racks per byte of data",
    },
)
def network(options: Options) -> Iterator[Row]:
    """This measurement counts the network bytes that replication and its optimizations cause.

    A producer writes 1,000 JSON events, and a consumer reads them once. In the first three rows,
    each batch holds one event. Each row that starts with "+" adds one optimization to the row
    above. Every broker is in a different rack. The producer is in the leader's rack, and the
    consumer is in a follower's rack. The byte counts include requests and packet headers, and are
    divided by the size of the events.
    """
    for name, setup in _SETUPS.items():
        yield {"setup": name, **simulate(_count_bytes, setup, topology="1+3")}


async def _count_bytes(cluster: SimulatedCluster, setup: _Setup) -> Row:
    await cluster.create_topic(replicas=setup.replicas)
    values = json_events(1_000)
    racks = {"producer": 1, "consumer": 2} | {
        cluster.host(each): each for each in cluster.broker_ids
    }
    sizes = {"total": 0, "cross_rack": 0}

    def sent(_result: None, link: Link, size: int, *_: object) -> None:
        source, target = link.name.split(">")
        if source in racks and target in racks:
            sizes["total"] += size
            sizes["cross_rack"] += size if racks[source] != racks[target] else 0

    async def produce() -> None:
        async with Producer(
            cluster.bootstrap, batch_bytes=setup.batch_bytes, compression=setup.compression
        ) as producer:
            await producer.send_many(TOPIC, values)

    async def consume() -> None:
        async with Consumer(
            cluster.bootstrap,
            TOPIC,
            start="earliest",
            isolation_level="read_uncommitted",
            client_rack=setup.consumer_rack,
        ) as consumer:
            async for record in consumer:
                if record.offset == len(values) - 1:
                    return

    with observing(Link, "send", sent):
        await cluster.loop.machine("producer").start(produce)
        await cluster.loop.machine("consumer").start(consume)
    return {key: size / sum(map(len, values)) for key, size in sizes.items()}


def explain(cost: Table, network: Table) -> Answer:
    one, three = cost.row(1), cost.row(3)
    single, _, triple, batched, compressed, nearby = map(network.row, _SETUPS)
    return Answer(
        summary="""Three replicas use three times the disk space, and add network traffic, CPU time
            and latency. For text data, batching and compression save more traffic than replication
            adds.""",
        finding=f"""With three replicas instead of one, each byte of data uses {three.disk} bytes of
            disk instead of {one.disk}. The brokers spend {three.broker_cpu} CPU-seconds per GB
            instead of {one.broker_cpu}, and an acknowledgement takes {three.p50_ms} ms instead of
            {one.p50_ms}.

            When records are written one per batch and read once, each byte of JSON causes
            {single.total} bytes of network traffic with one replica and {triple.total} with three.
            Batching reduces that to {batched.total} bytes, and adding gzip reduces it to
            {compressed.total}. If the consumer reads from the follower in its own rack, the traffic
            between racks falls from {compressed.cross_rack} to {nearby.cross_rack} bytes per byte
            of JSON.""",
        advice="""Reduce the size of the data before you reduce the number of replicas. Every byte
            that the producer saves is saved again for each replica and each consumer. Fetching from
            followers (KIP-392: `client.rack`, `broker.rack` and `replica.selector.class`) does not
            reduce the total traffic, but it helps if you pay for traffic between zones.

            In this experiment, local brokers share the cores of one machine, so replication reduces
            their throughput more than it would on three machines.""",
        charts=[
            Bars("Total network traffic per byte of JSON", network, "setup", "total"),
            Bars("Traffic between racks per byte of JSON", network, "setup", "cross_rack"),
            Bars("Total CPU time of all brokers", cost, "replicas", "broker_cpu"),
        ],
        claims=[
            Claim(
                "Three replicas use three times the disk space of one replica. The measured ratio "
                "was {}",
                ratio(three.disk, one.disk),
                2.9,
                3.1,
            ),
            Claim(
                "Three replicas use more CPU than one replica. They used {} times as much",
                ratio(three.broker_cpu, one.broker_cpu),
                at_least=1.5,
            ),
            Claim(
                "Writes to three replicas take longer than writes to one replica. The median "
                "latency was {} times as high",
                ratio(three.p50_ms, one.p50_ms),
                at_least=1.2,
            ),
            Claim(
                "Three replicas with batching and gzip cause less network traffic than one "
                "replica with neither. They caused {} times as much traffic",
                ratio(compressed.total, single.total),
                at_most=1,
            ),
            Claim(
                "Fetching from a follower reduces the traffic between racks. That traffic was {} "
                "times as high as when the consumer fetched from the leader",
                ratio(nearby.cross_rack, compressed.cross_rack),
                at_most=0.8,
            ),
        ],
    )


EXPERIMENT: Final = Experiment(
    name="replication",
    question="What does replication cost, and how can I reduce that cost?",
    expectation="""Each replica should add one copy of the data on disk and one copy on the
        network.""",
    measurements=(cost, network),
    explain=explain,
    quick_s=10,
    full_s=45,
)

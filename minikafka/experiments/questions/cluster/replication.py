"""Measures the cost of replicas, and the savings from batching, compression and follower reads."""

from collections.abc import AsyncIterator, Iterator
from typing import Final, Literal, NamedTuple

from minikafka.experiments.answer import Answer, Bars, Claim
from minikafka.experiments.experiment import Experiment, Options, Venue, measurement
from minikafka.experiments.lab.loads import (
    BROKER_CPU,
    LATENCY,
    THROUGHPUT,
    produce_bulk,
    produce_singly,
)
from minikafka.experiments.lab.payloads import json_events, random_values
from minikafka.experiments.lab.target import open_target
from minikafka.experiments.lab.world import TOPIC, World, observing, simulate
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
    Venue.ANY_CLUSTER,
    {
        "replicas": "replicas",
        "disk": "bytes on disk per byte",
        **BROKER_CPU,
        **THROUGHPUT,
        **LATENCY,
    },
    noisy=True,
)
async def cost(options: Options) -> AsyncIterator[Row]:
    """Records of 1 KiB go to one partition with acks=all. Disk and CPU are sums over the brokers.
    Latency is of one record at a time."""
    values = random_values(1_000, 1_024)
    async with open_target(options, brokers=3) as target:
        for replicas in (1, 2, 3)[: len(target.broker_ids)]:
            async with target.topic(1, replicas) as topic:
                bulk = await produce_bulk(target, topic, values, 40 * options.scale)
                disk = await target.stored_bytes(topic) / bulk["size_bytes"]
                latency = await produce_singly(target, topic, 300 * options.scale)
            yield {"replicas": replicas, "disk": disk, **bulk, **latency}


@measurement(
    Venue.SIMULATION,
    {
        "setup": "setup",
        "total": "network bytes per byte",
        "cross_rack": "bytes between racks per byte",
    },
)
def network(options: Options) -> Iterator[Row]:
    """1,000 JSON events are written and read once, at first one to a batch; each "+" adds to the
    row above. Every broker has its own rack. The producer is in the leader's, the consumer in a
    follower's. Bytes include requests and packet headers, per byte of the events."""
    for name, setup in _SETUPS.items():
        yield {"setup": name, **simulate(_count_bytes, setup, topology="1+3")}


async def _count_bytes(world: World, setup: _Setup) -> Row:
    await world.create_topic(replicas=setup.replicas)
    values = json_events(1_000)
    racks = {"producer": 1, "consumer": 2} | {world.host(each): each for each in world.broker_ids}
    sizes = {"total": 0, "cross_rack": 0}

    def sent(_result: None, link: Link, size: int, *_: object) -> None:
        source, target = link.name.split(">")
        if source in racks and target in racks:
            sizes["total"] += size
            sizes["cross_rack"] += size if racks[source] != racks[target] else 0

    async def produce() -> None:
        async with Producer(
            world.bootstrap, batch_bytes=setup.batch_bytes, compression=setup.compression
        ) as producer:
            await producer.send_many(TOPIC, values)

    async def consume() -> None:
        async with Consumer(
            world.bootstrap, TOPIC, start="earliest", client_rack=setup.consumer_rack
        ) as consumer:
            async for record in consumer:
                if record.offset == len(values) - 1:
                    return

    with observing(Link, "send", sent):
        await world.loop.machine("producer").start(produce)
        await world.loop.machine("consumer").start(consume)
    return {key: size / sum(map(len, values)) for key, size in sizes.items()}


def explain(cost: Table, network: Table) -> Answer:
    """Build the answer, which compares three replicas with one and then adds each optimization."""
    one, three = cost.row(1), cost.row(3)
    single, _, triple, batched, compressed, nearby = map(network.row, _SETUPS)
    return Answer(
        summary="""Three replicas take three times the disk, and more network, CPU and latency.
            On text, batching and compression save more traffic than replication adds.""",
        finding=f"""From one replica to three, a byte takes {three.disk} bytes of disk instead of
            {one.disk}, a GB {three.broker_cpu} CPU-seconds instead of {one.broker_cpu}, and an
            acknowledgement {three.p50_ms} ms instead of {one.p50_ms}. Written singly and read once,
            a byte of JSON causes {single.total} bytes of traffic with one replica and
            {triple.total} with three. Batching brings that to {batched.total} and gzip to
            {compressed.total}. Reading from the follower in the consumer's rack cuts the part that
            crosses racks from {compressed.cross_rack} to {nearby.cross_rack}.""",
        advice="""Save on bytes before you save on replicas: what the producer saves is saved again
            on every replica and for every consumer. Reading from followers (KIP-392: `client.rack`,
            `broker.rack` and `replica.selector.class`) moves traffic without reducing it, which
            pays where traffic between zones is billed. Local brokers share the same cores, so
            their throughput drops more than it would on three machines.""",
        charts=[
            Bars("All traffic for one byte of JSON", network, "setup", "total"),
            Bars("The part that crosses racks", network, "setup", "cross_rack"),
            Bars("CPU of all brokers", cost, "replicas", "broker_cpu"),
        ],
        claims=[
            Claim("Three replicas triple the disk (factor)", ratio(three.disk, one.disk), 2.9, 3.1),
            Claim("They cost CPU (factor)", ratio(three.broker_cpu, one.broker_cpu), at_least=1.5),
            Claim("They cost latency (factor)", ratio(three.p50_ms, one.p50_ms), at_least=1.2),
            Claim(
                "Batched and compressed, three cause less traffic than one (factor)",
                ratio(compressed.total, single.total),
                at_most=1,
            ),
            Claim(
                "Follower reads save traffic between racks (factor)",
                ratio(nearby.cross_rack, compressed.cross_rack),
                at_most=0.8,
            ),
        ],
    )


EXPERIMENT: Final = Experiment(
    name="replication",
    question="What does replication cost, and how do I get some of it back?",
    expectation="Every replica should add one copy on disk and one on the network.",
    measurements=(cost, network),
    explain=explain,
    quick_s=10,
    full_s=45,
)

"""Runs scenarios for the SDK's consumer that involve session timeouts, rebalances and outages.

The scenarios run against simulated brokers in virtual time. With MINIKAFKA_INTEROP_TARGET=kafka,
those that inject no faults run against Apache Kafka in real time instead.
"""

import asyncio
import inspect
import zlib
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import AsyncExitStack
from functools import wraps
from typing import Any

import pytest

from harness.brokers.broker import target
from harness.waiting import eventually
from minikafka.sim.cluster.topologies import TOPOLOGIES, make_nodes
from minikafka.sim.loop import simulation
from minikafka.sim.node import BrokerNode
from minikafka_client import Admin, Consumer, NewTopic, Producer, TopicPartition

SETTINGS = {
    "default.replication.factor": "1",
    "min.insync.replicas": "1",
    "offsets.topic.num.partitions": "1",
    "offsets.topic.replication.factor": "1",
    "transaction.state.log.num.partitions": "1",
    "transaction.state.log.replication.factor": "1",
    "transaction.state.log.min.isr": "1",
    "group.initial.rebalance.delay.ms": "0",
    "group.min.session.timeout.ms": "1000",
    "group.consumer.min.heartbeat.interval.ms": "100",
    "group.consumer.heartbeat.interval.ms": "300",
    "group.consumer.min.session.timeout.ms": "1000",
    "group.consumer.session.timeout.ms": "4000",
}
_CLASSIC = {"session_timeout_ms": 4000, "heartbeat_interval_ms": 300}
PROTOCOLS: dict[str, dict[str, Any]] = {
    "eager": {**_CLASSIC, "assignors": ["range"]},
    "cooperative": _CLASSIC,
    "consumer": {"group_protocol": "consumer"},
}
every_protocol = pytest.mark.parametrize("protocol", PROTOCOLS)
Body = Callable[..., Awaitable[None]]


class World:
    """The cluster of one scenario. `name` is the name of both its topic and its group.

    Consumers that are created here are closed when the scenario ends.
    """

    def __init__(self, bootstrap: str, name: str, nodes: Sequence[BrokerNode] = ()) -> None:
        self.bootstrap = bootstrap
        self.name = name
        self.nodes = nodes
        self.first = TopicPartition(name, 0)
        self.admin = Admin(bootstrap)
        self._open = AsyncExitStack()

    async def play(self, body: Body, arguments: Mapping[str, object]) -> None:
        async with asyncio.timeout(300), self.admin, self._open:
            await body(self, **arguments)
        left = [task.get_name() for task in asyncio.all_tasks()]
        assert not [name for name in left if name.startswith("minikafka-consumer")]

    async def create(self, partitions: int = 1, records: int = 0, topic: str = "") -> None:
        """Create a topic, and write the values 0 to `records - 1` to each partition."""
        await self.admin.create_topic(NewTopic(topic or self.name, partitions))
        await self.write(*range(records), partitions=range(partitions), topic=topic)

    async def write(
        self, *values: object, partitions: Sequence[int] = (0,), topic: str = ""
    ) -> None:
        async with Producer(self.bootstrap) as producer:
            await producer.partitions(topic or self.name)
            for partition in partitions if values else ():
                encoded = [str(value).encode() for value in values]
                await producer.send_many(topic or self.name, encoded, partition=partition)

    async def consumer(self, **options: Any) -> Consumer[Any, Any]:
        topics = options.pop("topics", [] if "pattern" in options else [self.name])
        defaults: dict[str, Any] = {"start": "earliest"}
        consumer = Consumer(self.bootstrap, *topics, **(defaults | options))
        return await self._open.enter_async_context(consumer)

    async def member(self, protocol: str = "cooperative", **options: Any) -> Consumer[Any, Any]:
        return await self.consumer(group=self.name, **(PROTOCOLS[protocol] | options))

    async def committed(self) -> dict[int, int]:
        offsets = await self.admin.list_group_offsets(self.name)
        return {topic_partition.partition: offset for topic_partition, offset in offsets.items()}

    async def member_count(self) -> int:
        return len((await self.admin.describe_group(self.name)).members)

    async def cut_off(self, seconds: float) -> None:
        """Cut the network between the clients and all brokers for `seconds`."""
        network = self.nodes[0].loop.network
        for node in self.nodes:
            network.cut("client", node.machine.name)
        await asyncio.sleep(seconds)
        for node in self.nodes:
            network.heal("client", node.machine.name)


async def take(consumer: Consumer[Any, Any], count: int) -> list[int]:
    """Return the next `count` values as integers. The last record is not marked as processed."""
    values = []
    async for record in consumer.records(30_000):
        values.append(int(record.value or 0))
        if len(values) == count:
            break
    return values


def scenario(
    *, simulated: str | None = None, settings: Mapping[str, str] | None = None
) -> Callable[[Body], Callable[..., None]]:
    """Turn `async def body(world, ...)` into a test.

    `simulated` names a simulated topology, for scenarios that inject faults.
    """

    def decorate(body: Body) -> Callable[..., None]:
        @wraps(body)
        def test(request: pytest.FixtureRequest, **arguments: object) -> None:
            name = f"s{zlib.crc32(request.node.name.encode()):08x}"
            if simulated is None and target().value == "kafka":
                broker = request.getfixturevalue("scenario_broker")
                asyncio.run(World(broker.bootstrap, name).play(body, arguments))
            else:
                _simulate(body, arguments, name, simulated or "1", {**SETTINGS, **(settings or {})})

        world, *others = inspect.signature(body).parameters.values()
        vars(test)["__signature__"] = inspect.Signature([world.replace(name="request"), *others])
        del vars(test)["__wrapped__"]  # Otherwise pytest would treat the test as async.
        return test

    return decorate


def _simulate(
    body: Body, arguments: Mapping[str, object], name: str, topology: str, settings: dict[str, str]
) -> None:
    with simulation(name) as loop:
        nodes = make_nodes(loop, TOPOLOGIES[topology], settings, dynamic_voters=False)
        plans = zip(TOPOLOGIES[topology], nodes, strict=True)
        brokers = [node for plan, node in plans if plan.is_broker]
        world = World(",".join(node.address for node in brokers), name, brokers)

        async def main() -> None:
            for node in nodes:
                node.start()
            await eventually(lambda: all(node.is_serving for node in nodes))
            await loop.machine("client").start(lambda: world.play(body, arguments))

        loop.run_until_complete(main())
        assert not loop.errors

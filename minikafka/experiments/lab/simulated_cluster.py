"""A simulated cluster with Kafka's default timeouts, for measuring counts and protocol delays."""

import asyncio
import gc
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from itertools import product
from typing import Any, Final

from minikafka.experiments.errors import ExperimentError
from minikafka.experiments.table import Row
from minikafka.server.replication.partition import Partition
from minikafka.server.settings.presets import TEMPORARY
from minikafka.sim.cluster.topologies import TOPOLOGIES, make_nodes
from minikafka.sim.cluster.watcher import partitions_of, quorum_of
from minikafka.sim.errors import SimulationError
from minikafka.sim.loop import SimLoop, simulation
from minikafka_client import Admin, Consumer, NewTopic

TOPIC: Final = "events"
_LIMIT_S: Final = 2_000
_FLUSH_S: Final = 0.001


class SimulatedCluster:
    """The simulated brokers and controllers on which an experiment runs.

    `nodes` is keyed by node id, and broker ids start at 1.
    """

    def __init__(self, loop: SimLoop, topology: str, settings: Mapping[str, str]) -> None:
        plans = TOPOLOGIES[topology]
        shared = {"offsets.topic.num.partitions": "1", "offsets.topic.replication.factor": "1"}
        settings = {**TEMPORARY, **shared, **settings}
        nodes = make_nodes(loop, plans, settings, dynamic_voters=False, racks=True)
        self.loop = loop
        self.nodes = {plan.node_id: node for plan, node in zip(plans, nodes, strict=True)}
        self.broker_ids = [plan.node_id for plan in plans if plan.is_broker]
        self.controller_ids = [plan.node_id for plan in plans if plan.is_controller]
        self.bootstrap = ",".join(self.nodes[each].address for each in self.broker_ids)

    async def start(self) -> None:
        """Start all nodes and wait until the cluster lists all brokers."""
        for node in self.nodes.values():
            node.disk.flush_s = _FLUSH_S
            node.start()
        async with Admin(self.bootstrap) as admin:
            while True:
                await asyncio.sleep(0.5)
                if len((await admin.describe_cluster()).nodes) == len(self.broker_ids):
                    return

    async def create_topic(
        self,
        name: str = TOPIC,
        partitions: int = 1,
        replicas: int | None = None,
        configs: Mapping[str, str] | None = None,
    ) -> None:
        """Create a topic in which broker 1 leads partition 0, broker 2 partition 1, and so on.

        By default, every broker has a replica of each partition.
        """
        ids = self.broker_ids
        assignments = {
            index: [ids[(index + rank) % len(ids)] for rank in range(replicas or len(ids))]
            for index in range(partitions)
        }
        async with Admin(self.bootstrap) as admin:
            await admin.create_topic(NewTopic(name, configs=configs or {}, assignments=assignments))
        await asyncio.sleep(1)

    async def stored_values(self) -> list[bytes | None]:
        """Consume the experiment's topic from the beginning and return the values of its
        records.
        """
        async with Consumer(
            self.bootstrap, TOPIC, start="earliest", isolation_level="read_uncommitted"
        ) as consumer:
            return [record.value async for record in consumer.records(3_000)]

    def led_by(self, broker_id: int) -> list[Partition]:
        """Return the partitions of the experiment's topic for which a broker considers itself the
        leader.
        """
        broker = self.nodes[broker_id].broker
        replicas = () if broker is None else partitions_of(broker)
        return [each for each in replicas if each.topic == TOPIC and each.is_leader]

    def active_controller(self) -> int:
        """Return the node id of the active controller. Raises `ExperimentError` if there is
        none.
        """
        for node_id, node in self.nodes.items():
            quorum = None if node.broker is None else quorum_of(node.broker)
            if quorum is not None and quorum.node.is_leader:
                return node_id
        raise ExperimentError("the simulated quorum has no leader")

    def host(self, node_id: int) -> str:
        """Return the name of the simulated machine on which a node runs."""
        return self.nodes[node_id].machine.name

    @contextmanager
    def split(self, side: Iterable[str], other_side: Iterable[str]) -> Iterator[None]:
        """Cut all network links between two sets of simulated machines while the `with` block
        runs.
        """
        pairs = list(product(side, other_side))
        for pair in pairs:
            self.loop.network.cut(*pair)
        yield
        for pair in pairs:
            self.loop.network.heal(*pair)


class Transcript:
    """A log of the messages exchanged in a simulation, as rows with the `TRANSCRIPT` columns.

    The time in each row is relative to the first row.
    """

    def __init__(self, cluster: SimulatedCluster) -> None:
        self.rows: list[Row] = []
        self._loop = cluster.loop
        self._started_s = 0.0

    def add(self, sender: str, receiver: str, message: str) -> None:
        """Add a row for a message from `sender` to `receiver` to the log of exchanged messages.

        If `receiver` is empty, the row is a note about the sender. An empty `message` adds no row.
        """
        if not self.rows:
            self._started_s = self._loop.now
        if message:
            ms = 1000 * (self._loop.now - self._started_s)
            self.rows.append({"ms": ms, "sender": sender, "receiver": receiver, "message": message})


def simulate[T](
    scenario: Callable[..., Awaitable[T]],
    *arguments: object,
    topology: str = "1",
    settings: Mapping[str, str] | None = None,
) -> T:
    """Start a new simulated cluster, run `scenario(cluster, *arguments)` and return its result.

    The simulation is deterministic, so every run returns the same result. Raises `ExperimentError`
    if a simulated process fails or the simulation does not finish.
    """

    async def run_scenario(cluster: SimulatedCluster) -> T:
        await cluster.start()
        return await scenario(cluster, *arguments)

    # Free the previous cluster now, because garbage collection is off during a simulation.
    gc.collect()
    with simulation("experiment", limit_s=_LIMIT_S) as loop:
        try:
            result: T = loop.run_until_complete(
                run_scenario(SimulatedCluster(loop, topology, settings or {}))
            )
        except SimulationError as error:
            raise ExperimentError(
                f"the simulation did not finish: {loop.errors or error}"
            ) from error
        if loop.errors:
            raise ExperimentError(f"a simulated process failed: {loop.errors[0]}")
        return result


@contextmanager
def observing(owner: type, method: str, observer: Callable[..., None]) -> Iterator[None]:
    """Patch a method for the duration of the block, so that `observer` sees each of its calls.

    After the method returns, `observer` receives the return value, the instance and the positional
    arguments.
    """
    original = getattr(owner, method)

    def observed(*arguments: Any, **keywords: Any) -> Any:
        result = original(*arguments, **keywords)
        observer(result, *arguments)
        return result

    setattr(owner, method, observed)
    try:
        yield
    finally:
        setattr(owner, method, original)

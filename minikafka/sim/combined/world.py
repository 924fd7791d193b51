"""The state that all parts of a combined run share, and the part that keeps clients running."""

import asyncio
from collections import Counter, defaultdict
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping
from contextlib import suppress
from functools import partial
from itertools import combinations
from typing import Any, Final

from minikafka.server.metadata.directory_ids import is_online_directory
from minikafka.server.metadata.image import MetadataImage, PartitionImage
from minikafka.server.settings.safeguards import EMULATE_KAFKA
from minikafka.sim.cluster.cluster import RECOVERY_TIMEOUT_S, SimCluster
from minikafka.sim.cluster.deployment import Deployment
from minikafka.sim.cluster.metadata_checker import TopicIdPartition
from minikafka.sim.cluster.parameters import Random, pick
from minikafka.sim.cluster.quorum_health import describe_unhealthy_quorum
from minikafka.sim.cluster.topologies import TOPOLOGIES, format_data_directory
from minikafka.sim.cluster.watcher import partitions_of
from minikafka.sim.combined.ledger import COPIES, MAIN, SECOND, Entry, Ledger, Log
from minikafka.sim.runner import Part
from minikafka_client import Admin, NewTopic
from minikafka_client.errors import BrokerError, ClientError, CorruptData
from minikafka_client.fetched import TopicPartition

ENDED_EARLY: Final = "run ended by a loss that Kafka allows"
INTACT: Final = "an intact log can be read"
NO_FALSE_ALARM: Final = "no damage is reported unless a file was damaged"
POWER_LOSSES: Final = ("power", "power at an operation", "failing fsync")
_TAKE_A_COPY: Final = ("reassign", "cancel reassignment", *POWER_LOSSES)
"""The faults that can take records from one more replica than those that were harmed."""
TIMEOUTS: Final[dict[str, Any]] = {
    "request_timeout_ms": 1_000,
    "close_timeout_ms": 1_000,
    "metadata_max_age_ms": 3_000,
}
API_TIMEOUT_MS: Final = 3_000
_RETRY_DELAY_S: Final = 0.2

Settings = Mapping[str, object]
"""Broker or topic settings. The seed chooses one of the values in a tuple."""
ClientMain = Callable[["World", str, Random], Awaitable[None]]
Action = Callable[["World", Random], Awaitable[None]]


def choose_values(settings: Settings, random_for: Callable[[str], Random]) -> dict[str, str]:
    return {
        key: str(pick(random_for(key), value) if isinstance(value, tuple) else value)
        for key, value in settings.items()
    }


class World(Part):
    """The first part of every combined run, which owns the topics and the ledger.

    Attributes:
        parts: The names of the parts and faults that the seed has drawn.
        topics: The topics that clients write and read.
        partition_count, replica_count: The size with which these topics are created.
        goals: For each reader or group, a function that returns the entries that it still lacks.
        seen: The entries that each group has processed.
        restarts: For each client's machine, a function that kills the client and starts it again.
        final_faults: The faults that run one at a time, after the recovery from all others.
        redeploying: The lock that the operator holds during a change of `deployment`.
        is_calm: Whether the faults are over.
        is_idle: Whether the writers must wait before they write new records.
        is_damaged: Whether a fault has damaged or deleted a file.
        harmed: The brokers whose logs a fault may have damaged or removed.
        unreadable: The broker, partition and base offset of each segment in which a read failed.
        damaged_checkpoints: For each broker, the names of the checkpoints that a fault has damaged.
    """

    def __init__(self, cluster: SimCluster, parts: Collection[str], configs: Settings) -> None:
        self.cluster, self.loop, self.parts = cluster, cluster.loop, parts
        self.image, self.findings = cluster.metadata.image, cluster.findings
        self.log_event = cluster.findings.log_event
        self.ledger = Ledger(cluster, tombstones_expire="tombstones expire" in parts)
        plans = TOPOLOGIES[cluster.parameters.topology]
        self.brokers = [plan.node_id for plan in plans if plan.is_broker]
        self.topics = [MAIN, SECOND] if "second topic" in parts else [MAIN]
        self.partition_count = 3 if "three partitions" in parts else 1
        wanted_count = 1 if "one replica" in parts else 2 if "two replicas" in parts else 3
        self.replica_count = min(wanted_count, len(self.brokers))
        self.pause_s = 0.15 + 0.3 * self.loop.stream("pace").random()
        self.goals: dict[str, Callable[[], Iterable[Entry]]] = {}
        self.seen: defaultdict[str, set[Entry]] = defaultdict(set)
        self.restarts: dict[str, Callable[[], None]] = {}
        self.preparations: list[Callable[[World], Awaitable[None]]] = []
        self.final_faults: list[Callable[[], Awaitable[None]]] = []
        self.is_calm = self.is_idle = self.is_damaged = False
        self.deployment = Deployment(cluster.nodes, dynamic_voters="dynamic voters" in parts)
        self.redeploying = asyncio.Lock()
        self.harmed: set[int] = set()
        self.wrongly_compacted: set[int] = set()
        """These nodes were restored with a cleaner's checkpoint that is newer than their segments.

        They may keep superseded values (docs/reference/failures.md#files-that-are-restored).
        """
        self.unreadable: set[tuple[int, tuple[str, int], int]] = set()
        self.damaged_checkpoints: defaultdict[int, set[str]] = defaultdict(set)
        self._configs = configs
        self._counts: Counter[str] = Counter()
        for node_id in self.brokers:
            for path in cluster.nodes[node_id].log_dirs:
                format_data_directory(cluster.nodes[node_id], node_id, path)
        cluster.fault_injector.reboots_after_failure = False
        cluster.unclean_shutdowns.at_risk = self._end_if_records_are_at_risk
        cluster.partitions.on_loss = cluster.changes.on_needless_wait = self._end_early
        cluster.metadata.after.append(lambda image, _: self._end_if_last_leader_is_empty(image))
        # The ledger is meaningless after a violation, and waiting for the time limits is slow.
        cluster.findings.on_violation = self.loop.interrupt

    @property
    def emulates_kafka(self) -> bool:
        """Whether the nodes have Kafka's defaults, and may therefore lose what Kafka loses."""
        return self.cluster.parameters.settings.get(EMULATE_KAFKA) == "true"

    def judge_safeguard(self, subject: str, guarantee: str, *, is_kept: bool) -> None:
        """Require a guarantee that only nodes which emulate Kafka may break."""
        self.findings.reach(f"{subject} {'kept' if is_kept else 'lost'}")
        self.findings.require(is_kept or self.emulates_kafka, guarantee, f"a {subject} is lost")

    @property
    def suspects(self) -> set[int]:
        """The brokers that have a reason to report damage."""
        return self.harmed | {node_id for node_id, _, _ in self.unreadable}

    async def set_up(self) -> None:
        await self.cluster.until(RECOVERY_TIMEOUT_S, self.cluster.describe_down_nodes)
        for prepare in self.preparations:
            await prepare(self)
        for name in self.topics:
            await self.create_topic(name)

    async def finish(self) -> None:
        for fault in self.final_faults:
            await self.cluster.until(3 * RECOVERY_TIMEOUT_S, self.describe_unrecovered)
            await fault()
            await self.loop.network.wait_until_resumed()
        self.is_calm = True
        self.log_event("the faults are over")
        for node in self.cluster.nodes.values():
            node.disk.heal()
            node.disk.cancel_crash()
        await self.settle()
        for name in self.topics:
            if name not in self.image.topics:  # A deletion that timed out has taken effect later.
                await self.create_topic(name)

    def count_records(self) -> tuple[int, int]:
        return self.ledger.acknowledged_count, 0

    def unique(self, prefix: str) -> str:
        self._counts[prefix] += 1
        return f"{prefix}.{self._counts[prefix]}"

    async def pause(self, random: Random) -> None:
        """Let a client work for a moment. After the faults, clients hurry."""
        await asyncio.sleep(0.001 + (0 if self.is_calm else self.pause_s * random()))

    async def wait_while_idle(self) -> None:
        while self.is_idle:  # noqa: ASYNC110  # The time is virtual.
            await asyncio.sleep(0.1)

    def admin(self) -> Admin:
        return Admin(self.cluster.bootstrap, api_timeout_ms=2_500, request_timeout_ms=1_200)

    def add_action(self, name: str, action: Action) -> None:
        """Make `action` a kind of fault. It is not retried if another fault makes it fail."""

        async def act(random: Random) -> None:
            try:
                await action(self, random)
            except ClientError as error:
                self.log_event(f"{name} failed: {error!r}")

        self.cluster.fault_injector.workload_faults[name] = act

    async def create_topic(self, name: str) -> None:
        purpose = self.unique(f"topic {name}")
        wanted = {} if name == COPIES else self._configs
        configs = choose_values(wanted, lambda key: self.loop.stream(f"{purpose} {key}").random)
        self.log_event(f"topic {name} is created with {configs}")
        topic = NewTopic(name, self.partition_count, self.replica_count, configs)
        while name not in self.image.topics:
            with suppress(ClientError):
                async with self.admin() as admin:
                    await admin.create_topic(topic)
            await asyncio.sleep(0.05)

    def any_partition(
        self, random: Random, topics: Collection[str] = ()
    ) -> tuple[TopicPartition, PartitionImage]:
        """Choose a partition of `topics`. The default includes internal topics half of the time."""
        topics = topics or (self.topics if random() < 0.5 else self.image.topics)
        found = [each for each in self.image.partitions() if each[0].name in topics]
        topic, index, partition = pick(random, found)
        return TopicPartition(topic.name, index), partition

    def try_to_harm(self, brokers: Collection[int]) -> bool:
        """Add `brokers` to `harmed` and return True, unless that could leave no good copy."""
        good_copies = 2 if any(each in self.parts for each in _TAKE_A_COPY) else 1
        if is_allowed := len(self.suspects.union(brokers)) <= self.replica_count - good_copies:
            self.harmed.update(brokers)
        return is_allowed

    def choose_victims(self, random: Random, count: int) -> list[int]:
        """Return `count` brokers that a fault may harm, or none."""
        shuffled = sorted(self.brokers, key=lambda _: random())
        return next(map(list, filter(self.try_to_harm, combinations(shuffled, count))), [])

    def log_of(self, where: TopicPartition) -> Log:
        topic, index = where
        return self.ledger.log((self.image.topics[topic].topic_id, index), f"{topic}-{index}")

    async def settle(self) -> None:
        """Wait until all nodes serve, all replicas have caught up, and no transaction is open."""
        await self.cluster.until(RECOVERY_TIMEOUT_S, self.cluster.describe_down_nodes)
        await self.cluster.recover()
        await self.cluster.until(RECOVERY_TIMEOUT_S, self.describe_unrecovered)
        await self.cluster.until(RECOVERY_TIMEOUT_S, self._describe_open_transactions)

    def describe_unrecovered(self) -> str:
        if any(node.is_stopping for node in self.cluster.nodes.values()):
            return "a node is still shutting down"
        return (
            self.cluster.describe_down_nodes()
            or self.cluster.describe_unavailable()
            or describe_unhealthy_quorum(self.cluster)
        )

    def _describe_open_transactions(self) -> str:
        return "; ".join(
            f"{replica.name} on node {node_id} has an open transaction at offset {min(starts)}"
            for node_id, node in self.cluster.nodes.items()
            for replica in (partitions_of(node.broker) if node.broker else ())
            if (starts := replica.log.producers.transactions.open)
        )

    def _end_if_records_are_at_risk(self, key: TopicIdPartition, offset: int) -> None:
        """End the run, because transactions and groups promise nothing once records are lost."""
        is_possible = self.emulates_kafka or self.suspects
        if offset < self.cluster.partitions.log(key).end_offset and is_possible:
            self._end_early()

    def _end_if_last_leader_is_empty(self, image: MetadataImage) -> None:
        """End the run if only an operator's unclean election can give a partition a leader."""
        for broker_id in self.cluster.partitions.emptied:
            for _, _, partition in image.partitions():
                if partition.isr or partition.elr or broker_id not in partition.last_known_elr:
                    continue
                directory = partition.directory_of(broker_id)
                if directory and not is_online_directory(
                    directory, image.brokers[broker_id].log_dirs
                ):
                    self._end_early()

    def _end_early(self) -> None:
        if ENDED_EARLY not in self.findings.reached:  # One fault can affect many partitions.
            self.findings.reach(ENDED_EARLY)
        self.loop.interrupt()


class Clients(Part):
    """Runs instances of an application on their own machines, and restarts them after errors.

    An application either returns when the faults are over (`exits`), or adds a goal to the world.
    """

    def __init__(
        self, world: World, main: ClientMain, count: int = 1, *, exits: bool = False
    ) -> None:
        self.machines = [f"{main.__name__}{number}" for number in range(count)]
        self._world = world
        self._main = main
        self._exits = exits
        self._tasks: dict[str, asyncio.Task[None]] = {}

    def start(self) -> None:
        for name in self.machines:
            self._world.restarts[name] = partial(self._restart, name)
            self._restart(name)

    async def finish(self) -> None:
        if self._exits:
            tasks, message = list(self._tasks.values()), f"{self.machines} have not finished"
            await self._world.cluster.within(RECOVERY_TIMEOUT_S, tasks, message)

    def _restart(self, name: str) -> None:
        machine = self._world.loop.machine(name)
        machine.crash(power=False)
        self._tasks[name] = machine.start(partial(self._keep_running, name))

    async def _keep_running(self, name: str) -> None:
        world = self._world
        random = world.loop.stream(world.unique(f"client {name}")).random
        while True:
            try:
                return await self._main(world, name, random)
            except ClientError as error:
                world.log_event(f"{name} failed: {error!r}")
                # A damaged leader reports the damage while no other replica can take over.
                is_reported = isinstance(error, BrokerError) and world.suspects
                if isinstance(error, CorruptData) and not is_reported:
                    world.findings.violate(INTACT, f"{name} got {error!r}")
                await asyncio.sleep(_RETRY_DELAY_S)

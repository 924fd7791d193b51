"""Runs a metadata quorum with real storage, networking and controllers, but without brokers.

`QuorumProcess` is the quorum's part of one node, on any event loop and disk. `SimulatedQuorum` runs
several of them on simulated machines, and checks these invariants as events happen:

- Each epoch has one leader, and the votes for that leader are on disk.
- Acknowledged records are durable on a majority of the voters.
- Committed state is the same on all nodes.
- A standby controller has exactly the committed state.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from random import Random

from harness.waiting import WaitTimedOut, eventually
from minikafka.protocol.errors import KafkaError
from minikafka.protocol.records.metadata.config_record import ConfigRecord
from minikafka.runtime.clock import AgeClock, WallClock
from minikafka.runtime.disk import Disk
from minikafka.runtime.entropy import random_source, random_uuid
from minikafka.runtime.tasks import Scope
from minikafka.server.api.served_apis import SERVED_BY_CONTROLLER
from minikafka.server.broker_services.node_services import ControllerServices
from minikafka.server.controller_core.controller import ClusterController
from minikafka.server.controller_runtime.quorum_controller import QuorumController
from minikafka.server.dispatch.dispatcher import Dispatcher
from minikafka.server.metadata.delta import MetadataDelta
from minikafka.server.metadata.image import CLIENT_METRICS_RESOURCE, MetadataImage
from minikafka.server.network.listeners import Listeners
from minikafka.server.raft_core.election_state import FILE_NAME, ElectionState
from minikafka.server.raft_runtime.batches import MetadataBatch, decode_batches
from minikafka.server.raft_runtime.manager import RaftManager
from minikafka.server.raft_runtime.storage import prepare_storage
from minikafka.server.security.node import NodeSecurity
from minikafka.server.settings.broker import BrokerSettings
from minikafka.sim.disk import SimDisk
from minikafka.sim.inode import DirectoryNode, FileNode
from minikafka.sim.loop import SimLoop

CLUSTER_ID = "quorum-of-hosts-00000A"
LOG_DIR = "/data"
METADATA_LOG = f"{LOG_DIR}/__cluster_metadata-0"
KEYS = 12


class Violation(AssertionError):
    """The quorum has violated an invariant."""


def node_settings(
    node_id: int, voters: dict[int, tuple[str, int]], log_dir: str, **settings: str
) -> BrokerSettings:
    """Return the settings of a voter, or of an observing broker if `node_id` is not in `voters`."""
    is_voter = node_id in voters
    host, port = voters.get(node_id, (f"n{node_id}", 0))
    listeners = f"CONTROLLER://{host}:{port}" if is_voter else f"PLAINTEXT://{host}:9092"
    return BrokerSettings.parse(
        {
            "node.id": str(node_id),
            "process.roles": "controller" if is_voter else "broker",
            "listeners": listeners,
            "controller.listener.names": "CONTROLLER",
            "controller.quorum.voters": ",".join(
                f"{voter_id}@{host}:{port}" for voter_id, (host, port) in voters.items()
            ),
            "log.dirs": log_dir,
            **{key.replace("_", "."): value for key, value in settings.items()},
        }
    )


class QuorumProcess:
    """The quorum components of one node, for the lifetime of one process."""

    def __init__(self, settings: BrokerSettings, disk: Disk, metadata_disk: Disk) -> None:
        self.failures: list[BaseException] = []
        self.scope = Scope("node", lambda name, error: self.failures.append(error))
        loop = asyncio.get_running_loop()
        random, wall_clock = random_source(), WallClock()
        self._settings = settings
        self._disks = (disk, metadata_disk)
        self._age_clock = AgeClock(loop, wall_clock)
        storage = prepare_storage(
            settings, disk, random, wall_ms=wall_clock.now_ms(), cluster_id=CLUSTER_ID
        )
        self.controller: ClusterController | None = None
        if settings.is_controller:
            self.controller = ClusterController(
                cluster_id=CLUSTER_ID,
                settings=settings,
                random=random,
                new_uuid=lambda: random_uuid(random),
            )
        security = NodeSecurity(settings)
        self.quorum = RaftManager(
            settings=settings,
            storage=storage,
            disk=metadata_disk,
            wall_clock=wall_clock,
            scope=self.scope,
            controller=self.controller,
            random=random,
            age_clock=self._age_clock,
            channel_builder=security.to_controllers,
        )
        self._listeners: Listeners | None = None
        if self.controller is not None:
            host = QuorumController(
                self.controller, self.quorum, storage, metadata_disk, self.scope
            )
            services = ControllerServices(
                security=security,
                settings=settings,
                cluster_id=CLUSTER_ID,
                image=self.quorum.image,
                controller=host,
                wall_clock=wall_clock,
                age_clock=self._age_clock,
                random=random,
                scope=self.scope,
                loop=loop,
                quorum=self.quorum,
            )
            self._serve = Dispatcher(services, SERVED_BY_CONTROLLER).serve
            self._listeners = Listeners(settings, security)

    async def start(self) -> None:
        """Bind the ports, start the quorum and accept connections, in the same order as a real
        node.
        """
        if self._listeners is not None:
            await self._listeners.bind_ports(self._settings.controller_listeners())
        await self.quorum.start()
        if self._listeners is not None:
            await self._listeners.accept(self._serve)

    async def stop(self, *, resign: bool = True) -> None:
        """Stop as a real node does. Without `resign`, a leader does not notify the other voters."""
        if resign:
            await self.quorum.resign(5)
        await self.quorum.stop()
        await self.end()

    async def end(self) -> None:
        """Release all resources immediately."""
        if self._listeners is not None:
            self._listeners.close()
        self._age_clock.close()
        await self.scope.close()
        for disk in self._disks:
            disk.close()

    async def write(self, name: str, value: str) -> int:
        """Append a config record on the leader, and return its offset once it is committed."""
        record = ConfigRecord(
            resource_type=CLIENT_METRICS_RESOURCE, resource_name=name, name="value", value=value
        )
        offset = self.quorum.append([record])
        await self.quorum.committed(offset)
        return offset


def values(image: MetadataImage) -> dict[str, str]:
    """Return the values that `QuorumProcess.write` has stored in an image."""
    return {
        name: configs["value"]
        for (kind, name), configs in sorted(image.configs.items())
        if kind == CLIENT_METRICS_RESOURCE
    }


class SimulatedNode:
    """A simulated machine with a disk, which runs one node of the quorum."""

    def __init__(self, cluster: SimulatedQuorum, node_id: int) -> None:
        self.cluster = cluster
        self.node_id = node_id
        loop = cluster.loop
        self.machine = loop.machine(f"n{node_id}")
        self.disk = SimDisk(f"{loop.seed}/n{node_id}")
        self.machine.attach(self.disk)
        self.disk.write_s = self.disk.read_s = 1e-5
        mount = self.disk.mount()
        mount.mkdir(LOG_DIR)
        mount.fsync_dir_now("/")
        self.process: QuorumProcess | None = None
        self._stopping: asyncio.Future[None] | None = None

    @property
    def is_up(self) -> bool:
        return self.machine.process is not None and not self.machine.process.dead

    @property
    def is_stopping(self) -> bool:
        return self.is_up and self._stopping is not None and self._stopping.done()

    @property
    def quorum(self) -> RaftManager | None:
        return None if self.process is None or not self.is_up else self.process.quorum

    def start(self) -> None:
        self._stopping = self.cluster.loop.create_future()
        self.machine.start(self._run)

    def crash(self, *, power: bool) -> None:
        if self.is_up:
            self.machine.crash(power)
            self.process = None

    def stop(self) -> None:
        """Request a graceful shutdown, as SIGTERM does."""
        if self._stopping is not None and not self._stopping.done():
            self._stopping.set_result(None)

    async def _run(self) -> None:
        settings = node_settings(
            self.node_id, self.cluster.voters, LOG_DIR, **self.cluster.settings
        )
        process = self.process = QuorumProcess(settings, self.disk.mount(), self.disk.mount())
        quorum, node_id = process.quorum, self.node_id
        quorum.on_elected(lambda epoch: self.cluster.elected(node_id, epoch))
        quorum.on_publish(lambda image, delta: self.cluster.published(self, process, delta))
        await process.start()
        assert self._stopping is not None
        await self._stopping
        self.process = None
        await process.stop()
        # Simulate the process exit, in which the kernel closes whatever is still open.
        self.cluster.loop.call_soon(
            self.machine.crash, False, context=self.cluster.loop.outside.context
        )

    # -- durable state

    def durable_epoch(self) -> int:
        """Return the epoch that this node would remember after any power loss."""
        data = self.disk.surely(f"{METADATA_LOG}/{FILE_NAME}")
        return ElectionState.decode(data).epoch if data else 0

    def surely(self) -> list[MetadataBatch]:
        """Return the metadata batches that would survive any power loss."""
        found: list[MetadataBatch] = []
        directory = self.disk.names.find(METADATA_LOG)
        if not isinstance(directory, DirectoryNode):
            return found
        for name in sorted(directory.names):
            if name.endswith(".log") and isinstance(directory.names[name], FileNode):
                sure = self.disk.surely(f"{METADATA_LOG}/{name}") or b""
                found += decode_batches(sure)
        return found


class SimulatedQuorum:
    """A simulated quorum. Nodes 1 to `count` are voters, followed by `observers` observers."""

    def __init__(
        self, loop: SimLoop, settings: dict[str, str], *, count: int = 3, observers: int = 0
    ) -> None:
        self.loop = loop
        self.settings = settings
        self.random: Random = loop.stream("weather")
        self.voters = {node_id: (f"n{node_id}", 9093) for node_id in range(1, count + 1)}
        self.nodes = [SimulatedNode(self, node_id + 1) for node_id in range(count + observers)]
        self.leaders: dict[int, int] = {}
        self.states: dict[int, dict[str, str]] = {}
        self.acknowledged: dict[int, tuple[str, str]] = {}
        self.written = 0
        self.violations: list[str] = []
        self.deltas: list[tuple[int, MetadataDelta]] = []

    def start(self) -> None:
        for node in self.nodes:
            node.start()

    def node(self, node_id: int) -> SimulatedNode:
        return self.nodes[node_id - 1]

    def leader(self) -> SimulatedNode | None:
        """Return the leader with the highest epoch, or None if no node leads."""
        leading = [
            (node.quorum.leader_epoch, node)
            for node in self.nodes
            if node.quorum is not None and node.quorum.is_leader
        ]
        return max(leading, key=lambda found: found[0])[1] if leading else None

    async def until(
        self, what: str, condition: Callable[[], object], limit_s: float = 30.0
    ) -> None:
        """Call `eventually`, but raise Violation on a timeout or as soon as a check has failed."""
        try:
            await eventually(lambda: self.violations or condition(), what=what, timeout_s=limit_s)
        except WaitTimedOut as error:
            raise Violation(str(error)) from None
        if self.violations:
            raise Violation(self.violations[0])

    async def wait(self, seconds: float) -> None:
        """Let virtual time pass, and raise Violation if a check has failed meanwhile."""
        passed: asyncio.Future[None] = self.loop.create_future()
        self.loop.call_later(seconds, passed.set_result, None)
        await passed
        if self.violations:
            raise Violation(self.violations[0])

    async def elect(self) -> SimulatedNode:
        await self.until("a leader", self.leader)
        leader = self.leader()
        assert leader is not None
        return leader

    def write(self, count: int = 1) -> None:
        """Start `count` writes on the current leader. Do nothing if there is no leader."""
        leader = self.leader()
        if leader is None or leader.process is None:
            return
        for _ in range(count):
            self.written += 1
            key, value = f"key-{self.written % KEYS}", f"value-{self.written}"
            context = leader.machine.process.context  # type: ignore[union-attr]  # it is running
            context.copy().run(
                leader.process.scope.spawn, self._write(leader, leader.process, key, value), key
            )

    async def _write(
        self, node: SimulatedNode, process: QuorumProcess, key: str, value: str
    ) -> None:
        try:
            offset = await process.write(key, value)
        except KafkaError:
            return
        self.acknowledged[offset] = (key, value)
        self._require_majority(offset, value)

    # -- invariants

    def _violated(self, what: str) -> None:
        """Raise Violation, and also store it, because the simulated process may swallow it."""
        self.violations.append(what)
        raise Violation(what)

    def elected(self, node_id: int, epoch: int) -> None:
        before = self.leaders.setdefault(epoch, node_id)
        if before != node_id:
            self._violated(f"nodes {before} and {node_id} both lead epoch {epoch}")
        sure = [self.node(voter).durable_epoch() >= epoch for voter in self.voters]
        if sum(sure) * 2 <= len(sure):
            self._violated(f"epoch {epoch} has a leader, but only {sum(sure)} votes are on disk")

    def published(self, node: SimulatedNode, process: QuorumProcess, delta: MetadataDelta) -> None:
        quorum = process.quorum
        offset, state = quorum.image.offset, values(quorum.image)
        known = self.states.setdefault(offset, state)
        if known != state:
            self._violated(f"node {node.node_id} has {state} at offset {offset}, others {known}")
        controller = process.controller
        if controller is not None and not quorum.is_leader:
            standing = controller.image.offset, values(controller.image)
            if standing != (offset, state):
                self._violated(
                    f"standby controller {node.node_id} has uncommitted state {standing}"
                )
        self.deltas.append((node.node_id, delta))

    def _require_majority(self, offset: int, value: str) -> None:
        holders = 0
        for node_id in self.voters:
            batches = self.node(node_id).surely()
            holders += any(
                batch.last_offset == offset and value in map(_value, batch.records or ())
                for batch in batches
            ) or bool(batches and batches[0].last_offset > offset)
        if holders * 2 <= len(self.voters):
            self._violated(f"offset {offset} is acknowledged, but only {holders} have it on disk")

    async def settle(self) -> None:
        """After the faults, wait for a leader and check that a new write reaches every node."""
        await self.elect()
        before = len(self.acknowledged)

        def is_written() -> bool:
            self.write()
            return len(self.acknowledged) > before

        await self.until("an acknowledged write", is_written)
        last = max(self.acknowledged)

        def is_everywhere() -> bool:
            return all(
                node.quorum is not None and node.quorum.image.offset >= last for node in self.nodes
            )

        await self.until("all nodes to apply the acknowledged writes", is_everywhere)
        for node in self.nodes:
            assert node.process is not None
            if node.process.failures:
                raise Violation(f"node {node.node_id} failed") from node.process.failures[0]


def _value(record: object) -> str | None:
    return record.value if isinstance(record, ConfigRecord) else None

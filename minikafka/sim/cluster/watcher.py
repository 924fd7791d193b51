"""Inspects a simulated broker's state after each of its event loop callbacks, and reports changes
to the checkers of Kafka's guarantees.

This way, a guarantee is checked at the moment when a node first relies on it. The metadata and
partition checkers do not access a broker's attributes themselves.
"""

from collections.abc import Collection
from operator import attrgetter
from typing import Any, Final, NamedTuple

from minikafka.protocol.topic_names import TRANSACTION_STATE_TOPIC
from minikafka.server.log.directories.directory import LogDirectory
from minikafka.server.node.broker import Broker
from minikafka.server.raft_runtime.manager import RaftManager
from minikafka.server.replication.partition import Partition
from minikafka.server.replication.replica_manager import ReplicaManager
from minikafka.server.settings.dynamic import settings_in_effect
from minikafka.sim.cluster.findings import Findings
from minikafka.sim.cluster.metadata_checker import MetadataChecker, TopicIdPartition
from minikafka.sim.cluster.partition_checker import PartitionChecker, partition_image
from minikafka.sim.node import BrokerNode
from minikafka.sim.process import Process

_HW: Final = "the high watermark never exceeds the log end offset"
HAS_ITS_CONFIGS: Final = "a node that has caught up works with its committed configs"


class _ReplicaState(NamedTuple):
    """The state that a partition replica had after its broker's most recent event loop callback."""

    high_watermark: int
    log_end_offset: int
    log_start_offset: int
    is_leader: bool
    leader_epoch: int


# Most callbacks change nothing. This getter finds that out without running Python code.
_partition_state: Final = attrgetter(
    "high_watermark",
    "log.log_end_offset",
    "log.log_start_offset",
    "is_leader",
    "leader_epoch",
    "log.durable_offset",
    "log",
)


class _ProcessState:
    """The last observed state of one broker process."""

    def __init__(self, process: Process) -> None:
        self.process = process
        self.metadata_end = 0
        self.committed = -1
        self.leads = False
        self.epoch = -1
        self.is_active = False
        self.image_offsets = (-1, -1)
        self.configs: tuple[dict[str, str], dict[str, str]] | None = None
        self.partitions: dict[TopicIdPartition, _ReplicaState] = {}
        self.last_led_epochs: dict[TopicIdPartition, int] = {}
        self.partition_states: list[tuple[Any, ...]] = []


class Watcher:
    """Inspects the brokers of a simulated cluster. The simulated event loop calls this object (as
    its `watch` hook) after every callback.
    """

    def __init__(
        self,
        nodes: dict[int, BrokerNode],
        metadata: MetadataChecker,
        partitions: PartitionChecker,
        findings: Findings,
    ) -> None:
        self._nodes = {node.machine.name: (node_id, node) for node_id, node in nodes.items()}
        self._metadata = metadata
        self._partitions = partitions
        self._findings = findings
        self._incarnations: dict[int, _ProcessState] = {}

    def __call__(self, process: Process) -> None:
        """Inspect the broker in `process` after one of its callbacks has run."""
        found = self._nodes.get(process.machine.name)
        if found is None or process.dead:
            return
        node_id, node = found
        broker = node.broker
        if broker is None:
            return
        observed = self._incarnations.get(node_id)
        if observed is None or observed.process is not process:
            observed = self._incarnations[node_id] = _ProcessState(process)
            self._metadata.process_started(node_id)
            self._partitions.process_started(node_id)
        quorum = quorum_of(broker)
        if quorum is not None:
            self._inspect_quorum(node_id, observed, quorum)
            if quorum.image.offset != observed.image_offsets[0] or observed.configs is None:
                self._inspect_settings(node_id, observed, broker, quorum)
            self._inspect_images(node_id, observed, quorum)
            self._partitions.applied_metadata[node_id] = quorum.image
        elif (failed := broker._quorum) and 0 <= observed.committed <= failed.image.offset:
            # The step that ended the quorum has applied records, on which the replicas have acted.
            observed.committed = failed.image.offset + 1
            self._metadata.committed(node_id, observed.committed, failed.node.epoch)
        partitions = partitions_of(broker)
        states = list(map(_partition_state, partitions))
        if states != observed.partition_states:
            before, observed.partition_states = set(observed.partition_states), states
            changed = [
                each for each in zip(partitions, states, strict=True) if each[1] not in before
            ]
            # One callback may both decide a transaction and write its markers. The checkers must
            # see the decision first.
            changed.sort(key=lambda each: each[0].topic != TRANSACTION_STATE_TOPIC)
            for partition, state in changed:
                self._inspect_replica(node_id, observed, partition, _ReplicaState(*state[:-2]))
                self._inspect_former_leader(node_id, observed, partition)

    def _inspect_quorum(self, node_id: int, observed: _ProcessState, quorum: RaftManager) -> None:
        raft = quorum.node
        leads, epoch = raft.is_leader, raft.epoch
        if leads != observed.leads or epoch != observed.epoch:
            if leads:
                self._metadata.leads(node_id, epoch, quorum.log_end_offset)
                self._findings.reach("quorum leader elected")
                self._findings.log_event(f"controller {node_id} leads the quorum in epoch {epoch}")
            elif observed.leads:
                self._findings.reach("quorum leader resigned or was deposed")
                self._findings.log_event(f"controller {node_id} no longer leads the quorum")
            observed.leads, observed.epoch = leads, epoch
        if raft.high_watermark > observed.committed:
            observed.committed = raft.high_watermark
            self._metadata.committed(node_id, observed.committed, epoch)
            if leads:
                self._metadata.leader_committed(epoch, observed.committed)
        end = quorum.log_end_offset
        if end < observed.metadata_end:
            self._findings.reach("metadata log cut")
            self._findings.log_event(f"node {node_id} truncates its metadata log to offset {end}")
            if end < observed.committed:
                message = (
                    f"node {node_id} truncated its metadata log to offset {end}, below its high "
                    f"watermark {observed.committed}"
                )
                self._findings.violate("committed metadata never diverges", message)
        observed.metadata_end = end

    def _inspect_settings(
        self, node_id: int, observed: _ProcessState, broker: Broker, quorum: RaftManager
    ) -> None:
        """Check the component that gets its settings first, before the node has any metadata."""
        image = quorum.image
        configs = image.cluster_configs, image.broker_configs(node_id)
        if configs == observed.configs or not quorum.has_joined.is_set():
            return
        observed.configs = dict(configs[0]), dict(configs[1])
        expected = settings_in_effect(broker._settings, *configs).settings.originals
        if wrong := expected.items() ^ broker._security._settings.originals.items():
            keys = ", ".join(sorted({key for key, _ in wrong}))
            self._findings.violate(HAS_ITS_CONFIGS, f"node {node_id} has other values of {keys}")

    def _inspect_images(self, node_id: int, observed: _ProcessState, quorum: RaftManager) -> None:
        # The controller changes its role only after the node has stored the election's result. If
        # that write fails, the Raft state machine has another role until the node stops.
        is_active, controller, image = quorum._replay._is_leading, quorum._controller, quorum.image
        own = image if controller is None else controller.image
        offsets = (image.offset, own.offset)
        if offsets == observed.image_offsets and is_active == observed.is_active:
            return
        has_applied = image.offset != observed.image_offsets[0]
        if has_applied:
            self._metadata.applied(node_id, image)
        if is_active and not observed.is_active:
            self._metadata.activated(node_id, observed.epoch, quorum.node.voters.ids)
        if not is_active or (has_applied and not observed.leads):
            self._metadata.stands_by(node_id, own, image)
        observed.image_offsets, observed.is_active = offsets, is_active

    def _inspect_replica(
        self, node_id: int, observed: _ProcessState, partition: Partition, now: _ReplicaState
    ) -> None:
        key = (partition.topic_id, partition.index)
        before = observed.partitions.get(key)
        if now == before:
            return
        observed.partitions[key] = now
        name = f"{partition.topic}-{partition.index}"
        if now.is_leader and (before is None or not before.is_leader or before[4] != now[4]):
            self._leads(node_id, key, name, now)
        if now.is_leader and now.log_start_offset:
            self._partitions.deleted(key, now.log_start_offset)
        if before is not None and now.log_end_offset < before.log_end_offset:
            self._partitions.cut(node_id, key, now.log_end_offset)
            self._findings.reach("follower cut its log")
            message = f"node {node_id} truncates {name} from {before.log_end_offset} to"
            self._findings.log_event(f"{message} {now.log_end_offset}")
        if before is not None and now.log_start_offset > before.log_end_offset:
            self._findings.reach("follower began behind the log's start")
        is_new_leader = now.is_leader and (before is None or before[3:] != now[3:])
        if now.high_watermark > now.log_end_offset:
            message = (
                f"{name} on node {node_id} has high watermark {now.high_watermark} and log end "
                f"offset {now.log_end_offset}"
            )
            self._findings.violate(_HW, message)
        elif is_new_leader or (before is not None and now.high_watermark > before.high_watermark):
            # Only a high watermark that has moved is checked. A follower's checkpointed value
            # proves nothing: the records below it may predate an unclean election, and the first
            # fetch then truncates them.
            epoch = now.leader_epoch
            self._partitions.committed(node_id, key, name, now.high_watermark, epoch)

    def _inspect_former_leader(
        self, node_id: int, observed: _ProcessState, partition: Partition
    ) -> None:
        """Count the records as committed that an only replica flushes after it has stopped leading.

        It acknowledges them during a graceful shutdown, although its high watermark stands still.
        """
        key = (partition.topic_id, partition.index)
        if partition.is_leader:
            observed.last_led_epochs[key] = partition.leader_epoch
        elif partition.is_only_replica and key in observed.last_led_epochs:
            end, epoch = partition.log.durable_offset, observed.last_led_epochs[key]
            self._partitions.committed(node_id, key, partition.name, end, epoch)

    def _leads(self, node_id: int, key: TopicIdPartition, name: str, now: _ReplicaState) -> None:
        self._partitions.leads(node_id, key, name, now.leader_epoch)
        if now.high_watermark < now.log_end_offset:
            self._findings.reach("high watermark behind the epoch's start")
        image = partition_image(self._metadata.image, key)
        if image is not None and image.leader_epoch > now.leader_epoch:
            self._findings.reach("a deposed leader did not know yet")


def quorum_of(broker: Broker) -> RaftManager | None:
    """Return the broker's Raft manager, or None if the manager is not running."""
    quorum = broker._quorum
    return quorum if quorum is not None and quorum._is_open and hasattr(quorum, "_node") else None


def replicas_of(broker: Broker) -> ReplicaManager | None:
    logs = broker._log_directories
    return None if logs is None else logs.replicas


def partitions_of(broker: Broker) -> Collection[Partition]:
    """Return the broker's partition replicas. The result is empty until they are loaded."""
    replicas = replicas_of(broker)
    return () if replicas is None else replicas._by_name.values()


def directories_of(broker: Broker) -> Collection[LogDirectory]:
    """Return the broker's online log directories. The result is empty until they are loaded."""
    replicas = replicas_of(broker)
    return () if replicas is None else replicas.log_manager.online_directories

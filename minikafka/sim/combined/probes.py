"""Counts the rare events inside brokers that only combined runs are meant to reach."""

from typing import Final

from minikafka.protocol.errors import ErrorCode
from minikafka.server.log.damage.marked_segments import damage_of
from minikafka.server.log.directories.directory import LogDirectory
from minikafka.server.log.producers.snapshots import ProducerSnapshots
from minikafka.server.log.recovery.flushed_damage import FlushedDamage
from minikafka.server.log.recovery.loaded_log import LoadedLog
from minikafka.server.log.segments.gaps import Gaps
from minikafka.server.network.request_receiver import RequestReceiver
from minikafka.server.replication.fetch.implicit_session import ImplicitSession
from minikafka.server.replication.repair.replica_repairs import ReplicaRepairs
from minikafka.server.replication.storage.alter_log_dirs import ReplicaAlterLogDirsManager
from minikafka.sim.cluster.branch_probes import Probe, count_branches
from minikafka.sim.combined.world import World
from minikafka.sim.runner import Part, Patches

_PROBES: Final = (
    Probe("recovery continued after damage", FlushedDamage, "_skip_offsets"),
    Probe("offsets of a lost tail kept", LoadedLog, "continue_at"),
    Probe(
        "damaged replica redirected a client",
        ReplicaRepairs,
        "error_for_client",
        ends=lambda error: error.code is ErrorCode.KAFKA_STORAGE_ERROR,
    ),
    Probe("damaged replica replaced", ReplicaRepairs, "_replace"),
    Probe(
        "copy for a repair abandoned",
        LogDirectory,
        "discard_future",
        begins=lambda directory: any(damage_of(log) for log in directory.logs.values()),
    ),
    Probe("gap recorded", Gaps, "add"),
    Probe(
        "producer snapshot written in steps",
        ProducerSnapshots,
        "finish",
        begins=lambda snapshots: snapshots.has_unfinished,
    ),
    Probe("directory move failed", ReplicaAlterLogDirsManager, "_give_up"),
    Probe(
        "implicit session reused",
        ImplicitSession,
        "take_request",
        begins=lambda session: bool(session.topics),
    ),
    Probe(
        "producer waited in a crowd",
        RequestReceiver,
        "take_turn",
        begins=lambda receiver: receiver.waits_in_crowd,
    ),
)
BRANCHES: Final = tuple(probe.branch for probe in _PROBES)


class Probes(Part):
    def __init__(self, world: World) -> None:
        self._reach = world.findings.reach

    def patches(self) -> Patches:
        return [count_branches(self._reach, _PROBES)]

"""Planted bugs that let restored or emptied nodes win, for the combined workload."""

import pytest
from mutants.combined_mutants import mutant

from minikafka.server.controller_core.nodes import brokers
from minikafka.server.node.log_directories import LogDirectories
from minikafka.server.raft_runtime.manager import RaftManager
from minikafka.sim.cluster.metadata_changes import STAYS_LAST_LEADER
from minikafka.sim.combined.outdated_nodes import EMPTIED, NOT_OVERWRITTEN, ONE_CLUSTER, RESTORED


def take_a_restore_for_a_crash(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(brokers, "_looks_restored", lambda *_: False)


def take_a_crash_for_a_restore(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(
        brokers, "_looks_restored", lambda known, new: new.previous_broker_epoch < known.epoch
    )


def send_no_epoch_if_empty(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(LogDirectories, "_may_have_partitions", lambda _: True)


def ignore_the_other_controllers(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(RaftManager, "expect_metadata", lambda *_: None)


MUTANTS = {
    "restored broker is the last known leader": mutant(
        take_a_restore_for_a_crash, f"writer, fsync, {RESTORED}", NOT_OVERWRITTEN, topology="3"
    ),
    "crashed broker is not the last known leader": mutant(
        take_a_crash_for_a_restore, "writer, fsync, kill all", STAYS_LAST_LEADER, topology="3"
    ),
    "emptied broker is the last known leader": mutant(
        send_no_epoch_if_empty, f"writer, fsync, {EMPTIED}", NOT_OVERWRITTEN, topology="3"
    ),
    "empty voters elect each other": mutant(
        ignore_the_other_controllers, f"writer, fsync, {EMPTIED}", ONE_CLUSTER, topology="3"
    ),
}

"""Bugs with which time alone deletes a record or a tombstone that is still needed."""

from typing import Any

import pytest
from mutants.combined_mutants import mutant

from minikafka.server.log.jobs import CompactionJob
from minikafka.server.log.partition_log import PartitionLog
from minikafka.server.log.segments import retention
from minikafka.server.replication.storage import log_cleaner
from minikafka.sim.combined.audit import LAST_VALUE, NOT_DELETED
from minikafka.sim.combined.ledger import ONLY_COMMITTED


def expire_without_an_absent_replica(patch: pytest.MonkeyPatch) -> None:
    def create_job(*arguments: Any, has_absent_replica: bool) -> CompactionJob:
        return CompactionJob(*arguments)

    patch.setattr(log_cleaner, "CompactionJob", create_job)


def age_imports_by_their_timestamps(patch: pytest.MonkeyPatch) -> None:
    def aged_from(disk: Any, settings: Any, wall_ms: int, segment: Any) -> int:
        return retention.largest_timestamp(disk, segment)

    patch.setattr(retention, "_aged_from", aged_from)


def expire_on_followers(patch: pytest.MonkeyPatch) -> None:
    apply = PartitionLog.apply_retention

    def apply_as_leader(self: PartitionLog, *args: Any, **named: Any) -> Any:
        return apply(self, *args, **named | {"is_leader": True})

    patch.setattr(PartitionLog, "apply_retention", apply_as_leader)


MUTANTS = {
    "follower expires records by its own clock": mutant(
        expire_on_followers, "auditor, retention, follower clock", NOT_DELETED, topology="1+3"
    ),
    "tombstones expire without an absent replica": mutant(
        expire_without_an_absent_replica,
        "writer, transactor, many keys, compaction, tombstones expire, long outage",
        LAST_VALUE,
        ONLY_COMMITTED,
        topology="3",
    ),
    "imports age by their timestamps": mutant(
        age_imports_by_their_timestamps, "writer, old timestamps, fsync", NOT_DELETED
    ),
}

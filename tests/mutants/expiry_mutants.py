"""Bugs with which time alone deletes what is still needed, or a node loses what Kafka loses."""

from typing import Any

import pytest
from mutants.combined_mutants import mutant
from mutants.mutant import Plant

from minikafka.runtime.clock import WallClock
from minikafka.server.broker_services import log_offsets
from minikafka.server.broker_services.share.dead_letters import writer
from minikafka.server.controller_core import replication_defaults
from minikafka.server.coordinators.group.offsets.stopped_groups import StoppedGroups
from minikafka.server.log.jobs import CompactionJob
from minikafka.server.log.partition_log import PartitionLog
from minikafka.server.log.producers.state import ProducerStates
from minikafka.server.log.segments import retention
from minikafka.server.replication.partition import Partition
from minikafka.server.replication.storage import log_cleaner
from minikafka.sim.combined.audit import LAST_VALUE, NOT_DELETED
from minikafka.sim.combined.ledger import ONLY_COMMITTED
from minikafka.sim.combined.safeguards import (
    LETTER_WAITS,
    MOVES_FREELY,
    OFFSETS_EXPIRE,
    OFFSETS_KEPT,
    REMEMBERED,
    REPLICATED,
    STOPS_CLEANLY,
)

SAFEGUARDS = "safeguards, producers expire, fsync"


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


def expire_paused_offsets(patch: pytest.MonkeyPatch) -> None:
    spare = StoppedGroups.spare

    def spare_on_lasting_topics(self: StoppedGroups, *arguments: Any) -> Any:
        return {each for each in spare(self, *arguments) if self._outlasts_the_week(each[0])}

    patch.setattr(StoppedGroups, "spare", spare_on_lasting_topics)


def ignore_log_starts(patch: pytest.MonkeyPatch) -> None:
    async def find_nothing(*_: Any) -> dict[Any, int]:
        return {}

    patch.setattr(log_offsets, "log_offsets", find_nothing)


def drop_dead_letters_at_once(patch: pytest.MonkeyPatch) -> None:
    def count_all(self: Any, replica: Any, failed: Any, config: Any) -> int:
        return writer._count(failed)

    patch.setattr(writer.DeadLetterWriter, "_overdue", count_all)


def expire_producers_that_have_just_written(patch: pytest.MonkeyPatch) -> None:
    expire = ProducerStates.expire
    patch.setattr(ProducerStates, "expire", lambda self, wall_ms, _: expire(self, wall_ms, 0))


def skip_old_producers_in_a_snapshot(patch: pytest.MonkeyPatch) -> None:
    load = ProducerStates.load

    def load_recent(self: ProducerStates, entries: Any, **named: Any) -> Any:
        oldest_ms = WallClock().now_ms() - self.expiration_ms
        return load(self, [each for each in entries if each.last_timestamp > oldest_ms], **named)

    patch.setattr(ProducerStates, "load", load_recent)


def count_replicas_that_are_being_added(patch: pytest.MonkeyPatch) -> None:
    def limit(self: Partition) -> None:
        self.effective_min_isr = min(self.log.settings.min_insync_replicas, len(self.replicas)) or 1

    patch.setattr(Partition, "_limit_min_isr", limit)


def refuse_unflushed_records_at_a_shutdown(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(Partition, "is_only_replica", False)


def lower_default(name: str) -> Plant:
    return lambda patch: patch.setattr(replication_defaults, name, 1)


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
    "paused group loses its offsets": mutant(expire_paused_offsets, SAFEGUARDS, OFFSETS_KEPT),
    "overtaken group keeps its offsets": mutant(ignore_log_starts, SAFEGUARDS, OFFSETS_EXPIRE),
    "late topic misses its dead letter": mutant(
        drop_dead_letters_at_once, SAFEGUARDS, LETTER_WAITS
    ),
    "busy producer expires by its timestamps": mutant(
        expire_producers_that_have_just_written, SAFEGUARDS, REMEMBERED
    ),
    "loaded producer expires by its timestamps": mutant(
        skip_old_producers_in_a_snapshot,
        "writer, old timestamps, fsync, clean stop",
        "the producer state matches the log",
    ),
    "move holds up a single replica": mutant(
        count_replicas_that_are_being_added, SAFEGUARDS, MOVES_FREELY, topology="3"
    ),
    "shutdown refuses stored records": mutant(
        refuse_unflushed_records_at_a_shutdown, SAFEGUARDS, STOPS_CLEANLY
    ),
    "new topic gets one replica": mutant(
        lower_default("_SAFE_FACTOR"), SAFEGUARDS, REPLICATED, topology="3"
    ),
    "new cluster needs one replica": mutant(
        lower_default("_SAFE_MIN_ISR"), SAFEGUARDS, REPLICATED, topology="3"
    ),
}

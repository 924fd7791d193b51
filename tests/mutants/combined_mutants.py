"""Bugs that show only when several features and faults meet.

Each mutant names the parts and faults that expose it, and its runs have no others.
"""

from bisect import bisect_left
from functools import partial
from typing import Any

import pytest
from mutants.cleaner_mutants import overflow_delete_horizon
from mutants.log_mutants import roll_without_flushing_trim
from mutants.mutant import Mutant, Plant

from minikafka.operations import reassignments
from minikafka.records import validation
from minikafka.server.api.groups import membership
from minikafka.server.broker_services.share import truncation
from minikafka.server.controller_core.nodes.unreachable import UnreachableBrokers
from minikafka.server.controller_core.replicas import alter_partition
from minikafka.server.coordinators.group.consumer import migration
from minikafka.server.coordinators.group.subscribed_metadata import TopicsView
from minikafka.server.coordinators.share.coordinator_shard import ShareCoordinatorShard
from minikafka.server.dispatch.handlers import refuse_with_error_code
from minikafka.server.log.compaction.compaction_pass import Compaction
from minikafka.server.log.directories import offset_checkpoint
from minikafka.server.log.directories.directory import LogDirectory
from minikafka.server.log.directories.directory_checkpoints import DirectoryCheckpoints
from minikafka.server.log.formats import checkpoints
from minikafka.server.log.partition_log import PartitionLog
from minikafka.server.log.reading.log_reader import LogReader
from minikafka.server.log.recovery import log_loader
from minikafka.server.log.recovery.losses import loss_detection
from minikafka.server.log.recovery.losses.loss_marks import LossMarks
from minikafka.server.log.recovery.losses.restored_files import RestoredFiles
from minikafka.server.log.segments.gaps import Gaps
from minikafka.server.log.segments.indexing import entries_at_position
from minikafka.server.log.segments.log_segments import LogSegments
from minikafka.server.log.writing import unflushed_files
from minikafka.server.node import broker
from minikafka.server.raft_core.elections import Elections
from minikafka.server.replication.fetch.implicit_session import ImplicitSession
from minikafka.server.replication.fetch.reading import PartitionReader
from minikafka.server.replication.leader import isr_manager
from minikafka.server.replication.leader.follower_fetches import FollowerFetches
from minikafka.server.replication.repair.damaged_replica import DamagedReplica
from minikafka.server.replication.repair.log_checker import LogChecker
from minikafka.server.replication.repair.replica_repairs import ReplicaRepairs
from minikafka.server.replication.storage.creation_queue import LogCreationQueue
from minikafka.server.replication.storage.log_cleaner import LogCleaner
from minikafka.server.security.node import NodeSecurity
from minikafka.sim.cluster.coordinator_checker import EXPECTED_CODES
from minikafka.sim.cluster.downgrade_checker import ALL_OWNED
from minikafka.sim.cluster.metadata_changes import ONLINE
from minikafka.sim.cluster.watcher import HAS_ITS_CONFIGS
from minikafka.sim.combined.audit import (
    COMPACTED,
    INTACT,
    LAST_VALUE,
    NOT_DELETED,
    STAYS_DELETED,
)
from minikafka.sim.combined.catalog import PARTS
from minikafka.sim.combined.doubt import DOUBTS_ITSELF
from minikafka.sim.combined.failed_restart import STAYS_ELIGIBLE
from minikafka.sim.combined.gateway import NOBODY_FENCED
from minikafka.sim.combined.idle import WHILE_IDLE
from minikafka.sim.combined.invalid_batches import REFUSED
from minikafka.sim.combined.lasting_faults import WRITABLE
from minikafka.sim.combined.ledger import ACKNOWLEDGED, NONE_SKIPPED, ONCE, ONLY_COMMITTED
from minikafka.sim.combined.lost_jobs import RESUMES
from minikafka.sim.combined.pauses import FIRST_BATCH
from minikafka.sim.combined.readers import BOUNDED
from minikafka.sim.combined.returned_files import SERVED_AGAIN
from minikafka.sim.combined.workload import run_combined
from minikafka.sim.combined.world import NO_FALSE_ALARM
from minikafka_client.consumer.committer import OffsetCommitter
from minikafka_client.consumer.fetcher import Fetcher
from minikafka_client.consumer.leases import Leases
from minikafka_client.consumer.partition_state import Bound, PartitionState
from minikafka_client.consumer.subscription_state import SubscriptionState

LOST = (NONE_SKIPPED, NOT_DELETED, "but records up to offset")
REUSED = "committed a different batch"
UNREPAIRED = "is still damaged"
WRONG_PRODUCERS = (ONLY_COMMITTED, "producer state", "has an open transaction")


def mutant(plant: Plant, names: str, *symptoms: str, topology: str = "1") -> Mutant:
    forced = names.split(", ")
    omitted = [name for name in PARTS if name not in forced]
    run = partial(run_combined, topology=topology, faults=(), forced=forced, omitted=omitted)
    return Mutant(plant, run, symptoms)


def take_a_shortage_for_a_failed_fsync(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(unflushed_files, "lacks_descriptors", lambda error: False)


def forget_the_epoch_if_a_log_has_failed(patch: pytest.MonkeyPatch) -> None:
    write_marker = LogDirectory._write_marker

    async def write_only_if_recovered(self: LogDirectory, broker_epoch: int) -> None:
        if not self._unrecovered:
            await write_marker(self, broker_epoch)

    patch.setattr(LogDirectory, "_write_marker", write_only_if_recovered)


def trust_the_replaced_member(patch: pytest.MonkeyPatch) -> None:
    def have_others_reached(_: Any, group: Any, replaced: Any) -> bool:
        others = [each for each in group.members.values() if each is not replaced]
        return all(each.has_reached(group.epoch) for each in others)

    patch.setattr(migration, "_is_assignment_complete", have_others_reached)


def reject_unsupported_pre_votes(patch: pytest.MonkeyPatch) -> None:
    failed = Elections.vote_request_failed
    patch.setattr(Elections, "vote_request_failed", lambda *a, **_: failed(*a, unsupported=False))


def keep_the_backslashes(patch: pytest.MonkeyPatch) -> None:
    parse = checkpoints.parse_properties
    patch.setattr(checkpoints, "parse_properties", lambda text: parse(text.replace("\\", "\\\\")))


def leave_the_log_queued(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(LogCreationQueue, "create_now", lambda *_: None)


def finish_instead_of_giving_back(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(Leases, "give_back_in_hand", Leases.finish_previous)


def include_the_bound(patch: pytest.MonkeyPatch) -> None:
    set_bound = SubscriptionState.set_bound

    def set_next(self: SubscriptionState, where: Any, bound: Bound) -> None:
        set_bound(self, where, bound._replace(offset=bound.offset + 1))

    patch.setattr(SubscriptionState, "set_bound", set_next)


def ignore_the_time(patch: pytest.MonkeyPatch) -> None:
    async def find_nothing(*_: Any) -> dict[Any, int]:
        return {}

    patch.setattr(Fetcher, "_late_offsets", find_nothing)


def end_with_buffered_records(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(PartitionState, "is_exhausted", PartitionState.is_fully_fetched)


def move_without_gaps(patch: pytest.MonkeyPatch) -> None:
    """Remember only in memory that a moved log has been compacted and flushed."""
    replace = DirectoryCheckpoints.replace

    def replace_others(self: Any, key: Any, offsets: Any, gaps_allowed: bool) -> None:
        replace(self, key, offsets._replace(recovery_point=0, first_dirty=0), gaps_allowed=False)

    patch.setattr(DirectoryCheckpoints, "replace", replace_others)
    patch.setattr(DirectoryCheckpoints, "assume_gaps", lambda self, key: None)


def move_without_log_start(patch: pytest.MonkeyPatch) -> None:
    """Leave the start offset of a moved log to the next periodic checkpoint."""
    replace = DirectoryCheckpoints.replace

    def replace_others(self: Any, key: Any, offsets: Any, gaps_allowed: bool) -> None:
        replace(self, key, offsets._replace(log_start_offset=0), gaps_allowed=gaps_allowed)

    patch.setattr(DirectoryCheckpoints, "replace", replace_others)


def inherit_cleaner_offset(patch: pytest.MonkeyPatch) -> None:
    """Give a recreated topic the cleaner offset of its predecessor, and trust that offset."""
    forget, first_dirty = DirectoryCheckpoints.forget, DirectoryCheckpoints.first_dirty

    def forget_others(self: Any, key: Any) -> None:
        if offset := self.offsets_of(key).first_dirty:
            vars(self).setdefault("stale", {})[key] = offset
        forget(self, key)

    def own_or_stale(self: Any, log: PartitionLog) -> int:
        stale = vars(self).get("stale", {})
        return first_dirty(self, log) or stale.get((log.topic, log.partition), 0)

    patch.setattr(DirectoryCheckpoints, "forget", forget_others)
    patch.setattr(DirectoryCheckpoints, "first_dirty", own_or_stale)
    patch.setattr(Compaction, "_has_missed_tombstone", lambda *_: False)


def checkpoint_only_open_logs(patch: pytest.MonkeyPatch) -> None:
    """Drop the checkpointed offsets of a log that cannot be opened."""
    open_log = LogDirectory.open_log_in_steps

    def open_or_forget(self: Any, *key: Any, **options: Any) -> Any:
        try:
            return (yield from open_log(self, *key, **options))
        except OSError:
            self.checkpoints.forget(key)
            raise

    patch.setattr(LogDirectory, "open_log_in_steps", open_or_forget)


def write_epochs_inside_truncation(patch: pytest.MonkeyPatch) -> None:
    """Replace the producer state of a truncated log only after a write that can fail."""
    truncate_to = PartitionLog.truncate_to

    def truncate(self: PartitionLog, offset: int, producers: Any = None) -> None:
        truncate_to(self, offset, self.producers)
        self._unflushed.write_leader_epochs(self.leader_epochs)
        if producers is not None:
            self.producers.replace_with(producers)

    patch.setattr(PartitionLog, "truncate_to", truncate)


def discard_swapped_segment(patch: pytest.MonkeyPatch) -> None:
    """Let a failed compaction pass delete its new segment although old ones are already gone."""
    replace = LogSegments.replace

    def replace_and_keep_files(self: LogSegments, old: Any, cleaned: Any) -> Any:
        segment = replace(self, old, cleaned)
        cleaned.files = segment.files
        return segment

    patch.setattr(LogSegments, "replace", replace_and_keep_files)


def trust_offset_index(patch: pytest.MonkeyPatch) -> None:
    """End the search for aborted transactions at an index entry that no batch has confirmed."""

    def end_of_read(self: LogReader, segment: Any, end: int, max_offset: int) -> Any:
        index = yield from entries_at_position(segment, end)
        at = bisect_left(index.positions, end)
        return min([max_offset, *(segment.base_offset + each for each in index.offsets[at:][:1])])

    patch.setattr(LogReader, "_end_of_read", end_of_read)


def ignore_topic_id_of_offsets(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(TopicsView, "is_deleted", lambda self, topic_id: False)


def ignore_failed_directories(patch: pytest.MonkeyPatch) -> None:
    """Let the leader and the controller add a replica in a failed directory to the ISR."""
    patch.setattr(isr_manager, "is_online_directory", lambda *_: True)
    patch.setattr(alter_partition, "is_directory_online", lambda *_: True)


def check_ownership_only_before_sending(patch: pytest.MonkeyPatch) -> None:
    """Commit a transaction whose consumer lost a partition while the offsets were being sent."""
    patch.setattr(OffsetCommitter, "ownership_check", lambda self, staged: lambda: None)


def never_compact_after_move(patch: pytest.MonkeyPatch) -> None:
    dirty_span, homes = LogCleaner._dirty_span, {}

    def unless_moved(self: LogCleaner, partition: Any, log: Any, *rest: Any) -> Any:
        has_moved = homes.setdefault(partition, log) is not log
        return None if has_moved else dirty_span(self, partition, log, *rest)

    patch.setattr(LogCleaner, "_dirty_span", unless_moved)


def skip_missing_segments(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(Gaps, "is_loss", lambda *_: False)


def leave_gaps_unrecorded(patch: pytest.MonkeyPatch) -> None:
    """Take the offsets that a compacted leader has skipped for lost records."""
    patch.setattr(Gaps, "add", lambda *_: None)


def open_index_in_the_middle_of_a_run(patch: pytest.MonkeyPatch) -> None:
    """Let a follower open the transaction index before the producer state reaches the log end."""
    write_run, track = PartitionLog._write_run, PartitionLog._track_producer

    def open_and_track(log: Any, header: Any, base_offset: int, batch: memoryview) -> bool:
        if header.is_control and (index := log.segments.active.transaction_index).exists:
            log._disk.open(index.path, create=False).close()
        return track(log, header, base_offset, batch)

    def write(log: PartitionLog, *arguments: Any) -> None:
        with pytest.MonkeyPatch.context() as inner:
            inner.setattr(PartitionLog, "_track_producer", open_and_track)
            write_run(log, *arguments)

    patch.setattr(PartitionLog, "_write_run", write)


def never_check_logs(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(LogChecker, "start", lambda *_: None)


def never_step_aside(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(ReplicaRepairs, "should_step_aside", lambda *_: False)


def expect_unflushed_records(patch: pytest.MonkeyPatch) -> None:
    """Take a torn tail below the checkpointed high watermark for damage."""
    expectations = DirectoryCheckpoints.expectations

    def expect_more(self: Any, key: Any, **facts: Any) -> Any:
        found = expectations(self, key, **facts)
        return found and found._replace(flushed_end=self.high_watermarks.get(key, 0))

    patch.setattr(DirectoryCheckpoints, "expectations", expect_more)


def trust_start_offsets(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(offset_checkpoint, "verify_checksum", lambda data: True)


def keep_offset_of_late_fetch(patch: pytest.MonkeyPatch) -> None:
    """Let each fetch session believe that no other request has reported its follower's offset."""
    read = PartitionReader._read_for_replica

    def read_as_only_session(self: Any, partition: Any, fetch: Any, params: Any, *rest: Any) -> Any:
        if follower := partition.followers.get(params.replica_id):
            follower.reported_by = fetch
        return read(self, partition, fetch, params, *rest)

    patch.setattr(PartitionReader, "_read_for_replica", read_as_only_session)


def step_aside_without_a_remedy(patch: pytest.MonkeyPatch) -> None:
    """Leave the ISR for any replica that is in it, without asking whether a copy can begin."""
    patch.setattr(DamagedReplica, "_damage_on", lambda *_: None)
    patch.setattr(DamagedReplica, "should_step_aside", DamagedReplica.has_better_replica)


def trust_the_isr(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(reassignments, "damaged_replicas", lambda _: {})


def wait_outside_the_isr(patch: pytest.MonkeyPatch) -> None:
    def step_aside_for_room(self: DamagedReplica) -> bool:
        return original(self) or (self.has_better_replica() and self._has_room())

    original = DamagedReplica.should_step_aside
    patch.setattr(DamagedReplica, "should_step_aside", step_aside_for_room)


def keep_lost_start(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(log_loader, "skip_lost_start", lambda *_, **__: iter(()))


def rely_on_the_inventory(patch: pytest.MonkeyPatch) -> None:
    def listed_only(names: Any, expected: Any) -> Any:
        return original(names, expected._replace(start_offset=None))

    original = loss_detection._first_offset
    patch.setattr(loss_detection, "_first_offset", listed_only)


def keep_stale_segments(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(log_loader, "set_aside_stale_segments", lambda *_: iter(()))


def keep_lost_end(patch: pytest.MonkeyPatch) -> None:
    def expect_everything(disk: Any, directory: str, names: Any, expected: Any) -> Any:
        yield
        return expected

    patch.setattr(log_loader, "expect_lost_end", expect_everything)


def start_with_the_file_alone(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(broker, "starting_security", lambda own, _, *rest: NodeSecurity(own, *rest))


def fence_without_a_lifeline(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(UnreachableBrokers, "has_exited", lambda *_: True)


def never_doubt(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(FollowerFetches, "may_be_replaced", lambda *_: False)


def judge_each_absence_alone(patch: pytest.MonkeyPatch) -> None:
    fence_without_a_lifeline(patch)
    patch.setattr(UnreachableBrokers, "lone_absences", lambda brokers: brokers.absences)
    patch.setattr(UnreachableBrokers, "can_fail_over", lambda *_: True)


def store_skipped_start(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(LossMarks, "final_start", lambda _, log_start_offset: log_start_offset)


def keep_filler(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(RestoredFiles, "_settle_end", lambda *_: iter(()))


def leave_trimmed_segment(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(PartitionLog, "roll", roll_without_flushing_trim)


def ignore_inventory(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(log_loader, "_was_being_emptied", lambda *_: False)


def repeat_quiet_responses(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(ImplicitSession, "changed", lambda *_: None)


def send_loading_error_to_members(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(membership, "refuse_member", refuse_with_error_code)


def resume_queue_at_log_start(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(truncation, "resume_offset", lambda replica, _: replica.log.log_start_offset)


def compare_queue_with_present_end(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(truncation, "allowed_end_offset", lambda replica, *_: replica.log.log_end_offset)


def reset_queue_without_leader_epoch(patch: pytest.MonkeyPatch) -> None:
    """Make the share coordinator keep the old leader epoch when an operator sets an offset."""
    initialize = ShareCoordinatorShard.initialize

    def keep_epoch(shard: Any, key: Any, data: Any, decision: Any, now: Any) -> None:
        count = len(decision.records)
        initialize(shard, key, data, decision, now)
        for record in decision.records[count:]:
            record.value.leader_epoch = shard.summary(key).leader_epoch

    patch.setattr(ShareCoordinatorShard, "initialize", keep_epoch)


def trust_compressed_batches(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(validation, "_check_compressed", lambda _, header, *rest: header.max_timestamp)


def ignore_record_lengths_on_compacted_topics(patch: pytest.MonkeyPatch) -> None:
    check, rules = validation._check_decompressed, validation.ProduceRules(checks_lengths=False)

    def check_leniently(data: bytes, header: Any, _: Any, *rest: Any) -> int:
        return check(data, header, rules, *rest)

    patch.setattr(validation, "_check_decompressed", check_leniently)


MUTANTS: dict[str, Mutant] = {
    "compressed batch not checked": mutant(trust_compressed_batches, "compression", REFUSED),
    "compacted topic takes wrong record lengths": mutant(
        ignore_record_lengths_on_compacted_topics, "compression, compaction", REFUSED
    ),
    "lost jobs repeat their queue": mutant(resume_queue_at_log_start, "lost jobs, sharer", RESUMES),
    "regrown queue skips jobs": mutant(
        compare_queue_with_present_end, "lost jobs, sharer", RESUMES
    ),
    "forward reset undone": mutant(reset_queue_without_leader_epoch, "lost jobs, sharer", RESUMES),
    "trimmed segment not flushed": mutant(
        leave_trimmed_segment, "preallocate, fsync, power", *LOST, INTACT, REUSED
    ),
    "emptied log reuses offsets": mutant(
        ignore_inventory, "retention, fsync, power in retention", *LOST, ACKNOWLEDGED, REUSED
    ),
    "heartbeat gets the loading code": mutant(
        send_loading_error_to_members, "member, short sessions, kill", EXPECTED_CODES
    ),
    "implicit session misses an append": mutant(
        repeat_quiet_responses, "reader, implicit sessions, three partitions", "did not get"
    ),
    "refusals count as a death": mutant(
        fence_without_a_lifeline, "long sessions, proxy outage", NOBODY_FENCED, topology="1+3"
    ),
    "isolated leader trusts itself": mutant(
        never_doubt, "isolated leader", DOUBTS_ITSELF, topology="3"
    ),
    "shared network failure counts as deaths": mutant(
        judge_each_absence_alone, "long sessions, gateway outage", NOBODY_FENCED, topology="1+3"
    ),
    "shared network failure counts as deaths after stale names": mutant(
        judge_each_absence_alone,
        "long sessions, stale names, gateway outage",
        NOBODY_FENCED,
        topology="1+3",
    ),
    "unsupported pre-vote is a rejection": mutant(
        reject_unsupported_pre_votes, "no pre-votes", "are down", topology="3"
    ),
    "escaped cluster id is misread": mutant(keep_the_backslashes, "escaped cluster id", "are down"),
    "late fetch never corrected": mutant(
        keep_offset_of_late_fetch, "short fetch timeout, idle outage", WHILE_IDLE, topology="1+3"
    ),
    "delete horizon overflows": mutant(
        overflow_delete_horizon, "compaction, endless times", "compaction failed", "is due for"
    ),
    "moved log never compacted": mutant(
        never_compact_after_move, "compaction, move log", "is due for compaction"
    ),
    "moved log forgets its gaps": mutant(
        move_without_gaps, "compaction, change policy, move log", *LOST, NO_FALSE_ALARM
    ),
    "moved log forgets its start": mutant(
        move_without_log_start, "delete records, move log", STAYS_DELETED
    ),
    "unopened log forgets its start": mutant(
        checkpoint_only_open_logs, "delete records, full data disk, kill", STAYS_DELETED
    ),
    "cleaner offset inherited": mutant(
        inherit_cleaner_offset,
        "compaction, second topic, recreate topic",
        COMPACTED,
        LAST_VALUE,
        ONLY_COMMITTED,
    ),
    "failed truncation keeps the producers": mutant(
        write_epochs_inside_truncation,
        "transactor, depose, aimed shortage",
        *WRONG_PRODUCERS,
        topology="1+3",
    ),
    "failed swap discards the new segment": mutant(
        discard_swapped_segment, "compaction, many keys, aimed error", *LOST, NO_FALSE_ALARM
    ),
    "offset index trusted": mutant(
        trust_offset_index, "transactor, checkpoints, lower index entries", ONLY_COMMITTED
    ),
    "list not given back": mutant(finish_instead_of_giving_back, "sink", "did not get"),
    "bound is inclusive": mutant(include_the_bound, "backfill", BOUNDED),
    "late records are read": mutant(ignore_the_time, "backfill", BOUNDED),
    "read ends when fetched": mutant(end_with_buffered_records, "backfill", NONE_SKIPPED),
    "offsets outlive their topic": mutant(
        ignore_topic_id_of_offsets,
        "member, second topic, recreate topic, refused writes, pause client",
        "did not get",
    ),
    "downgrade keeps a stale assignment": mutant(
        trust_the_replaced_member, "migrant, second topic", ALL_OWNED
    ),
    "offline replica joins the ISR": mutant(
        ignore_failed_directories, "second topic, failed data disk", ONLINE, topology="1+3"
    ),
    "ownership not checked after the offsets": mutant(
        check_ownership_only_before_sending,
        "copier, consumer protocol, short sessions, aimed outage",
        ONCE,
    ),
    "missing segment skipped": mutant(
        skip_missing_segments, "auditor, damage segments", *LOST, UNREPAIRED, topology="1+3"
    ),
    "legitimate gap not recorded": mutant(
        leave_gaps_unrecorded, "compaction, lose replicas", NO_FALSE_ALARM, topology="1+3"
    ),
    "disk call in the middle of a follower's run": mutant(
        open_index_in_the_middle_of_a_run,
        "transactor, no descriptors",
        "a failed append",
        topology="1+3",
    ),
    "failed replica makes a shutdown unclean": mutant(
        forget_the_epoch_if_a_log_has_failed, "failed restart", STAYS_ELIGIBLE, topology="1+3"
    ),
    "logs never checked": mutant(never_check_logs, "damage segments", UNREPAIRED, topology="1+3"),
    "damaged replica keeps its roles": mutant(
        never_step_aside, "damage segments", UNREPAIRED, topology="1+3"
    ),
    "torn tail taken for damage": mutant(
        expect_unflushed_records, "checkpoints, power", NO_FALSE_ALARM, topology="1+3"
    ),
    "damaged start offset trusted": mutant(
        trust_start_offsets,
        "checkpoints, delete records, damage checkpoints",
        NOT_DELETED,
        topology="1+3",
    ),
    "replicas step aside without a remedy": mutant(
        step_aside_without_a_remedy, "delete old segments", WRITABLE, topology="1+3"
    ),
    "planner takes a damaged replica for a complete one": mutant(
        trust_the_isr, "fewer replicas", *LOST, topology="1+3"
    ),
    "needed replica waits outside the ISR": mutant(
        wait_outside_the_isr, "second topic, queued repairs", WRITABLE, topology="1+3"
    ),
    "lost start of an only replica is damage": mutant(
        keep_lost_start, "delete old segments", NO_FALSE_ALARM
    ),
    "start moves up without the inventory": mutant(
        rely_on_the_inventory, "delete old segments", NOT_DELETED, topology="1+3"
    ),
    "skipped start deletes restored files": mutant(
        store_skipped_start, "put files back", SERVED_AGAIN
    ),
    "filler hides restored records": mutant(
        keep_filler, "put files back", SERVED_AGAIN, NO_FALSE_ALARM
    ),
    "first batch waits for its log": mutant(
        leave_the_log_queued, "writer, second topic, recreate topic, slow log creation", FIRST_BATCH
    ),
    "stale segments are damage": mutant(
        keep_stale_segments, "compaction, many keys, backup over backup", NO_FALSE_ALARM
    ),
    "restart drops the dynamic configs": mutant(
        start_with_the_file_alone,
        "metadata snapshots, change min ISR, rolling restart",
        HAS_ITS_CONFIGS,
        topology="3",
    ),
    "lost end of an only replica is damage": mutant(
        keep_lost_end, "checkpoints, restore all nodes", "restored cluster gets CorruptMessage"
    ),
    "flush without a descriptor fails the directory": mutant(
        take_a_shortage_for_a_failed_fsync,
        "writer, log snapshots, move log, no descriptors",
        "has not recovered",
    ),
}

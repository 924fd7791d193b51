"""Planted cluster bugs, each of which breaks one rule of Raft, replication, the controller or a
coordinator.

Each mutant is applied with pytest's monkeypatch, and simulated clusters must find it within a
limited number of seeds. Run `PYTHONPATH=tests python -m long_runs.find_mutants` to check them all.

There is no mutant for a leader that ignores the current leader epoch in a follower's fetch.
Followers also send the epoch of their last batch (KIP-595), and a new leader comes from the ISR
that the old leader waits for. So that bug can only cause stale responses.
"""

from collections.abc import Sequence
from functools import partial
from typing import Any

import pytest
from mutants.mutant import Mutant, Plant
from simulation.quorum.quorum_scripts import depend_on_a_truncated_log, simulate

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.runtime.slices import run_to_completion
from minikafka.server.controller_core.nodes import brokers
from minikafka.server.controller_core.replicas import alter_partition
from minikafka.server.coordinators.group.coordinator_shard import GroupCoordinatorShard
from minikafka.server.coordinators.runtime import coordinator_context
from minikafka.server.coordinators.runtime.coordinator_context import CoordinatorContext
from minikafka.server.coordinators.runtime.coordinator_loader import CoordinatorLoader
from minikafka.server.log.partition_log import PartitionLog
from minikafka.server.log.producers.state import ProducerStates
from minikafka.server.raft_core.election_state import FILE_NAME, ElectionState
from minikafka.server.raft_core.follower import Follower as RaftFollower
from minikafka.server.raft_core.leader import Leader as RaftLeader
from minikafka.server.raft_core.leader_state import LeaderState, majority_offset
from minikafka.server.raft_core.states import ProspectiveState, UnattachedState
from minikafka.server.raft_core.vote_handler import VoteHandler
from minikafka.server.raft_core.voters import VoterSet
from minikafka.server.raft_runtime.log import RaftLog
from minikafka.server.raft_runtime.replay import MetadataReplay
from minikafka.server.replication.fetch import reading
from minikafka.server.replication.follower import fetcher, truncation
from minikafka.server.replication.leader import isr, isr_manager
from minikafka.server.replication.partition import Partition
from minikafka.sim.cluster.client_history import GROUPS
from minikafka.sim.cluster.metadata_changes import LEAVES_THE_ELR
from minikafka.sim.cluster.metadata_checker import DURABLE, STANDBY_IS_COMMITTED, VOTES_ON_DISK
from minikafka.sim.cluster.parameters import FAULTS
from minikafka.sim.cluster.scenario import run_cluster


def mutant(
    plant: Plant, *symptoms: str, faults: Sequence[str] = FAULTS, light: bool = False
) -> Mutant:
    return Mutant(
        plant, partial(run_cluster, topology="3", faults=faults, light=light), symptoms or ("",)
    )


# -- the quorum -----------------------------------------------------------------------------------


def vote_twice(patch: pytest.MonkeyPatch) -> None:
    """Make a voter grant its vote to several candidates in the same epoch."""

    def grant(self: VoteHandler, asked: Any) -> bool:
        state = self._quorum.state
        is_free = isinstance(state, (UnattachedState, ProspectiveState)) and state.leader_id < 0
        return is_free and self._is_log_up_to_date(asked)

    patch.setattr(VoteHandler, "_grant_vote", grant)


def vote_for_anybody(patch: pytest.MonkeyPatch) -> None:
    """Make a voter grant its vote without comparing the candidate's log with its own."""
    patch.setattr(VoteHandler, "_is_log_up_to_date", lambda self, asked: True)


def half_is_a_majority(patch: pytest.MonkeyPatch) -> None:
    """Count one of three voters, or two of five, as a majority."""
    patch.setattr(VoterSet, "majority", property(lambda self: max(1, len(self) // 2)))


def acknowledge_metadata_before_the_fsync(patch: pytest.MonkeyPatch) -> None:
    """Make a voter acknowledge metadata records that are only in its page cache."""

    async def flush(self: RaftLog) -> int:
        return self.log.log_end_offset

    patch.setattr(RaftLog, "flush", flush)


def vote_before_the_fsync(patch: pytest.MonkeyPatch) -> None:
    """Make a voter leave its epoch and its vote in the page cache."""

    def write(self: RaftLog, state: ElectionState, version: int, voters: VoterSet) -> None:
        self.disk.replace(f"{self.directory}/{FILE_NAME}", state.encode(version, voters))

    patch.setattr(RaftLog, "write_election_state", write)


def trust_flushes_across_a_truncation(patch: pytest.MonkeyPatch) -> None:
    """Make a log keep trusting the flushes that began before it was truncated."""
    truncate_to = PartitionLog.truncate_to

    def truncate(self: PartitionLog, *args: Any, **named: Any) -> None:
        truncations, recovery_point = self.segments.truncation_count, self.recovery_point
        truncate_to(self, *args, **named)
        self.segments.truncation_count, self.recovery_point = truncations, recovery_point

    patch.setattr(PartitionLog, "truncate_to", truncate)


def keep_truncated_batches_pending(patch: pytest.MonkeyPatch) -> None:
    """Make a node keep truncated metadata batches in the queue of those that it will apply."""
    patch.setattr(MetadataReplay, "truncate", lambda self, end_offset: None)


def keep_uncommitted_decisions(patch: pytest.MonkeyPatch) -> None:
    """Make a deposed controller keep the state that it has not committed."""
    patch.setattr(MetadataReplay, "deposed", lambda self: setattr(self, "_is_leading", False))


def never_truncate_metadata(patch: pytest.MonkeyPatch) -> None:
    """Make a voter keep metadata records that diverge from its leader's log."""
    patch.setattr(RaftFollower, "_truncate_to_divergence", lambda self, epoch, end_offset: None)


def commit_entries_of_former_epochs(patch: pytest.MonkeyPatch) -> None:
    """Make a leader commit records of earlier epochs without a record of its own epoch."""

    def update_high_watermark(self: LeaderState, voters: VoterSet) -> bool:
        committed = majority_offset(self.end_offsets(voters), voters)
        if committed <= self.high_watermark:
            return False
        self.high_watermark = committed
        return True

    patch.setattr(LeaderState, "update_high_watermark", update_high_watermark)


def lead_without_looking_for_divergence(patch: pytest.MonkeyPatch) -> None:
    """Make the quorum leader serve any fetch offset without checking for divergence."""
    patch.setattr(RaftLeader, "_diverging_epoch", lambda self, asked: None)


# -- replication ----------------------------------------------------------------------------------


def acknowledge_before_the_high_watermark(patch: pytest.MonkeyPatch) -> None:
    """Acknowledge an acks=all write as soon as the leader has appended it."""
    patch.setattr(Partition, "is_acknowledged", lambda self, end_offset, acks: True)


def count_a_majority_of_replicas(patch: pytest.MonkeyPatch) -> None:
    """Make the high watermark ignore one member of the ISR."""
    advance = Partition.advance_high_watermark

    def hasty(self: Partition) -> bool:
        counted, self._counted = self._counted, self._counted[1:]
        try:
            return advance(self)
        finally:
            self._counted = counted

    patch.setattr(Partition, "advance_high_watermark", hasty)


def forget_the_minimum_isr(patch: pytest.MonkeyPatch) -> None:
    """Make a leader commit and acknowledge records below min.insync.replicas."""
    apply = Partition.apply

    def without(self: Partition, *args: Any, **kwargs: Any) -> None:
        apply(self, *args, **kwargs)
        self.effective_min_isr = 1

    patch.setattr(Partition, "apply", without)


def ignore_proposed_isr_members(patch: pytest.MonkeyPatch) -> None:
    """Make the high watermark ignore replicas that are about to join the ISR."""
    patch.setattr(Partition, "maximal_isr", property(lambda self: self.isr))
    patch.setattr(isr_manager, "update_joining", lambda partition, now_ms, lag_max_ms: False)


def apply_isr_shrink_before_commit(patch: pytest.MonkeyPatch) -> None:
    """Make a leader use its proposed ISR before the controller has committed it."""

    def proposed(self: Partition) -> frozenset[int]:
        return self.isr if self.pending_isr is None else self.pending_isr

    patch.setattr(Partition, "maximal_isr", property(proposed))


def never_truncate(patch: pytest.MonkeyPatch) -> None:
    """Make a follower keep records that diverge from its leader's log."""

    async def keep(context: Any, fetch_state: Any, offset: int) -> None:
        return None

    patch.setattr(truncation, "truncate", keep)


def never_report_divergence(patch: pytest.MonkeyPatch) -> None:
    """Make a partition leader serve any fetch offset without checking for divergence."""
    patch.setattr(reading, "diverging_epoch", lambda self, offset, epoch: None)


def join_without_catching_up(patch: pytest.MonkeyPatch) -> None:
    """Add a follower to the ISR after its first fetch, even if it has not caught up."""

    def fetched(partition: Partition, now_ms: int, lag_max_ms: int) -> frozenset[int]:
        return frozenset(
            follower.replica_id
            for follower in partition.followers.values()
            if follower.replica_id not in partition.isr
            and partition.is_eligible(follower.replica_id, follower.broker_epoch)
        )

    patch.setattr(isr, "caught_up_replicas", fetched)


def high_watermark_beyond_the_log(patch: pytest.MonkeyPatch) -> None:
    """Make a follower adopt the leader's high watermark even beyond its own log end."""

    def follow(self: Partition, leaders: int) -> bool:
        moved = leaders > self.high_watermark
        self.high_watermark = max(self.high_watermark, leaders)
        return moved

    patch.setattr(Partition, "follow_high_watermark", follow)


def lose_producers_of_replicated_batches(patch: pytest.MonkeyPatch) -> None:
    """Make followers ignore producer state, so that a new leader cannot detect duplicates."""
    replicate = PartitionLog.append_replicated

    def forgetful(self: PartitionLog, *args: Any, **named: Any) -> int:
        with pytest.MonkeyPatch.context() as inner:
            inner.setattr(ProducerStates, "update", lambda *_: None)
            return replicate(self, *args, **named)

    patch.setattr(PartitionLog, "append_replicated", forgetful)


def follow_without_fsync(patch: pytest.MonkeyPatch) -> None:
    """Make a follower acknowledge unflushed records although the topic has flush.messages=1."""
    patch.setattr(
        fetcher.ReplicaFetcher,
        "_fetch_next",
        lambda self, fetch_state: self._session.add(fetch_state),
    )


def read_beyond_the_high_watermark(patch: pytest.MonkeyPatch) -> None:
    """Serve consumers the records above the high watermark too."""
    read = reading.PartitionReader._read_log

    def unbounded(
        self: Any, partition: Partition, fetch: Any, params: Any, _: int, *rest: Any
    ) -> Any:
        return read(self, partition, fetch, params, partition.log.log_end_offset, *rest)

    patch.setattr(reading.PartitionReader, "_read_log", unbounded)


# -- controller -----------------------------------------------------------------------------------


def skip_alter_partition_epoch_check(patch: pytest.MonkeyPatch) -> None:
    """Make the controller accept ISR changes from a deposed leader."""
    patch.setattr(alter_partition, "_check_epochs", lambda partition, leader, report: None)


def keep_offline_brokers_in_isr(patch: pytest.MonkeyPatch) -> None:
    """Keep a broker in the ISRs and in its leaderships when it goes offline."""
    patch.setattr(
        brokers, "handle_broker_offline", lambda state, broker_id, *, unclean=False: iter(())
    )


def keep_unclean_brokers_eligible(patch: pytest.MonkeyPatch) -> None:
    """Keep a broker in the ELR after an unclean shutdown, which may have lost records."""
    goes = brokers.handle_broker_offline

    def trusting(state: Any, broker_id: int, *, unclean: bool = False) -> Any:
        return goes(state, broker_id, unclean=False)

    patch.setattr(brokers, "handle_broker_offline", trusting)


# -- coordinators ---------------------------------------------------------------------------------


def respond_before_commit(patch: pytest.MonkeyPatch) -> None:
    """Make a coordinator respond before its records are committed."""

    def apply(self: CoordinatorContext[Any], decision: Any, now: Any) -> bool:
        is_written = not decision.records or self._append(decision, now)
        self._schedule_timer()
        for waiter, response in decision.answers:
            coordinator_context._answer(waiter, response)
        return is_written

    patch.setattr(CoordinatorContext, "_apply", apply)


def load_again_after_a_refused_write(patch: pytest.MonkeyPatch) -> None:
    """After a rejected write, make a coordinator reload its shard and fail all waiting requests."""
    apply = CoordinatorContext._apply

    def load(context: CoordinatorContext[Any]) -> None:
        if not run_to_completion(context.load_piece()):
            context._broker.loop.call_soon(load, context)

    def applied(self: CoordinatorContext[Any], decision: Any, now: Any) -> bool:
        if apply(self, decision, now):
            return True
        for waiter in self._shard.waiters():
            waiter.fail(KafkaError(ErrorCode.NOT_COORDINATOR))
        state = self._shard.state
        self._shard = GroupCoordinatorShard(state.settings, state.random, self._broker.image)
        self._loader = CoordinatorLoader(self.replica.log, self._shard)
        self.unavailable = ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
        self._broker.loop.call_soon(load, self)
        return False

    patch.setattr(CoordinatorContext, "_apply", applied)


def return_stale_log_end(patch: pytest.MonkeyPatch) -> None:
    """Make a new leader answer ListOffsets while its high watermark may still be stale."""
    patch.setattr(Partition, "high_watermark_lags", False)


def keep_producers_at_truncation(patch: pytest.MonkeyPatch) -> None:
    """Truncate a log without installing the producer state that was rebuilt for it."""
    patch.setattr(ProducerStates, "replace_with", lambda self, other: None)


MUTANTS: dict[str, Mutant] = {
    "vote twice": mutant(vote_twice),
    "vote for anybody": mutant(vote_for_anybody),
    "half is a majority": mutant(half_is_a_majority),
    "metadata acknowledged before the fsync": mutant(
        acknowledge_metadata_before_the_fsync, DURABLE
    ),
    "vote sent before the fsync": mutant(vote_before_the_fsync, VOTES_ON_DISK),
    "flush trusted across a truncation": Mutant(
        trust_flushes_across_a_truncation,
        partial(simulate, depend_on_a_truncated_log),
        (DURABLE, "metadata quorum: flush failed: AssertionError"),
    ),
    "truncated metadata stays pending": mutant(
        keep_truncated_batches_pending,
        "end offsets must not decrease",
        faults=("isolate",),
        light=True,
    ),
    "deposed controller keeps its decisions": mutant(
        keep_uncommitted_decisions, STANDBY_IS_COMMITTED, faults=("isolate",), light=True
    ),
    "metadata log never truncated": mutant(
        never_truncate_metadata, faults=("isolate",), light=True
    ),
    "entries of former epochs committed": mutant(commit_entries_of_former_epochs),
    "quorum leader ignores divergence": mutant(lead_without_looking_for_divergence),
    "acknowledged before the high watermark": mutant(acknowledge_before_the_high_watermark),
    "high watermark without the slowest": mutant(count_a_majority_of_replicas),
    "minimum ISR forgotten": mutant(forget_the_minimum_isr),
    "proposed members not waited for": mutant(ignore_proposed_isr_members, faults=("clean stop",)),
    "ISR shrink applied before its commit": mutant(apply_isr_shrink_before_commit),
    "log never truncated": mutant(never_truncate),
    "producers kept at a truncation": mutant(keep_producers_at_truncation, "producer state"),
    "divergence never reported": mutant(never_report_divergence, faults=("isolate",), light=True),
    "in sync without having caught up": mutant(join_without_catching_up),
    "high watermark beyond the log": mutant(high_watermark_beyond_the_log),
    "producers of replicated batches lost": mutant(lose_producers_of_replicated_batches),
    "follower acknowledges before the fsync": mutant(follow_without_fsync),
    "read beyond the high watermark": mutant(read_beyond_the_high_watermark),
    "epoch check of ISR reports skipped": mutant(
        skip_alter_partition_epoch_check, faults=("isolate",), light=True
    ),
    "offline brokers stay in the ISR": mutant(keep_offline_brokers_in_isr),
    "unclean brokers stay eligible": mutant(keep_unclean_brokers_eligible, LEAVES_THE_ELR),
    "offsets answered before commit": mutant(respond_before_commit, GROUPS),
    "loaded again after a refused write": mutant(
        load_again_after_a_refused_write,
        "a rejected write affects no other request",
        faults=("refused writes",),
        light=True,
    ),
    "stale log end offset returned": mutant(return_stale_log_end, faults=("clean stop",)),
}

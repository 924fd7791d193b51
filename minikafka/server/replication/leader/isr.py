"""The rules for shrinking and expanding the in-sync replica set (ISR) on the leader.

A follower is removed if it has not caught up for `replica.lag.time.max.ms`. A follower that has all
records never counts as lagging, however long ago it fetched. A follower is added once it has
reached both the high watermark and the start of the leader's epoch. Its broker must also be
unfenced, not shutting down, and fetching with its current broker epoch (KIP-841, KIP-903), and its
log directory must be online.

Each partition has at most one pending change. The change includes the partition epoch that it is
based on, and the controller rejects it if the partition has changed since then (KIP-497).
"""

from enum import Enum
from typing import NamedTuple

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.alter_partition import (
    AlterPartitionRequestPartitionData,
    AlterPartitionResponsePartitionData,
    BrokerState,
)
from minikafka.server.replication.leader.follower_state import UNKNOWN
from minikafka.server.replication.partition import Partition

RECOVERED = 0
"""The `LeaderRecoveryState` value that a serving leader reports, even after an unclean election."""


class IsrChange(NamedTuple):
    """An ISR that a leader proposes to the controller, with the leader epoch and partition epoch
    that the proposal is based on.

    `broker_epochs` has the followers' broker epochs at the time of the proposal. A retry must not
    use newer ones, because a follower that has restarted since then may have lost records.
    """

    partition: Partition
    isr: frozenset[int]
    leader_epoch: int
    partition_epoch: int
    broker_epochs: dict[int, int]

    @property
    def is_pending(self) -> bool:
        """Whether this ISR change is still the leader's pending proposal, and the leader epoch and
        partition epoch have not changed.
        """
        partition = self.partition
        return (
            partition.is_leader
            and partition.pending_isr is self.isr
            and partition.leader_epoch == self.leader_epoch
            and partition.partition_epoch == self.partition_epoch
        )


class Outcome(Enum):
    """The effect of the controller's response on a proposed ISR change."""

    DECIDED = "the controller accepted the change, and its response has the new ISR"
    RETRY = "the result is unknown, so the leader sends the change again"
    REFUSED = "the controller rejected the change, and the leader may propose another"
    OUTDATED = "the leader's state is stale, so the change stays pending until new metadata arrives"


_REFUSED = (ErrorCode.OPERATION_NOT_ATTEMPTED, ErrorCode.INELIGIBLE_REPLICA)
_OUTDATED = (
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    ErrorCode.UNKNOWN_TOPIC_ID,
    ErrorCode.FENCED_LEADER_EPOCH,
    ErrorCode.INVALID_UPDATE_VERSION,
    ErrorCode.INVALID_REQUEST,
    ErrorCode.NEW_LEADER_ELECTED,
)


def out_of_sync_replicas(partition: Partition, now_ms: int, lag_max_ms: int) -> frozenset[int]:
    """Return the followers in the ISR that have lagged for more than `lag_max_ms`."""
    end_offset = partition.log.log_end_offset
    return frozenset(
        follower.replica_id
        for follower in partition.followers.values()
        if follower.replica_id in partition.isr
        and not follower.is_caught_up(end_offset, now_ms, lag_max_ms)
    )


def caught_up_replicas(partition: Partition, now_ms: int, lag_max_ms: int) -> frozenset[int]:
    """Return the followers outside the ISR that may be added to it.

    A follower must have reached both the high watermark and the start of the current leader epoch,
    and its broker must be active with the current broker epoch. A follower that lacks records and
    has not fetched for `lag_max_ms` is excluded, because it was removed for that reason. It may
    still be at the high watermark if another follower is holding the high watermark back.

    Unlike in Kafka, a follower must also have applied the deletions that it has missed, or its
    election would bring those records back. It need not have the leader's current log start, which
    retention or further deletions could move before each of its fetches.
    """
    end_offset = partition.log.log_end_offset
    least = max(partition.high_watermark, partition.epoch_start_offset)
    deleted_below = min(partition.deleted_below, partition.log.log_start_offset)
    return frozenset(
        follower.replica_id
        for follower in partition.followers.values()
        if follower.replica_id not in partition.isr
        and follower.log_end_offset >= least
        and follower.has_deleted_below(deleted_below)
        and (follower.log_end_offset == end_offset or now_ms - follower.last_fetch_ms <= lag_max_ms)
        and partition.is_eligible(follower.replica_id, follower.broker_epoch)
    )


def update_joining(partition: Partition, now_ms: int, lag_max_ms: int) -> bool:
    """Recompute which followers are about to join the ISR. The high watermark waits for them.

    Return whether the high watermark advanced because it no longer waits for some follower.
    """
    end_offset = partition.log.log_end_offset
    joining = frozenset(
        follower.replica_id
        for follower in partition.followers.values()
        if follower.log_end_offset != UNKNOWN
        and follower.replica_id not in partition.isr
        and follower.is_caught_up(end_offset, now_ms, lag_max_ms)
        and partition.is_eligible(follower.replica_id, follower.broker_epoch)
    )
    if joining == partition.joining:
        return False
    partition.joining = joining
    partition.count_followers()
    return partition.advance_high_watermark()


def prepare_isr_expand(partition: Partition, now_ms: int, lag_max_ms: int) -> IsrChange | None:
    """Record and return a proposal to add the followers that have caught up to a partition's ISR.

    Return None if there are no such followers, another ISR change is pending, or this broker is not
    the leader.
    """
    if not partition.is_leader or partition.pending_isr is not None:
        return None
    added = caught_up_replicas(partition, now_ms, lag_max_ms)
    return _propose(partition, partition.isr | added) if added else None


def prepare_isr_shrink(partition: Partition, now_ms: int, lag_max_ms: int) -> IsrChange | None:
    """Record and return a proposal to remove the lagging followers from a partition's ISR.

    Return None if there are no such followers, another ISR change is pending, or this broker is not
    the leader.
    """
    if not partition.is_leader or partition.pending_isr is not None or len(partition.isr) < 2:
        return None
    removed = out_of_sync_replicas(partition, now_ms, lag_max_ms)
    return _propose(partition, partition.isr - removed) if removed else None


def _propose(partition: Partition, isr: frozenset[int]) -> IsrChange:
    partition.propose(isr)
    epochs = {f.replica_id: f.broker_epoch for f in partition.followers.values()}
    return IsrChange(partition, isr, partition.leader_epoch, partition.partition_epoch, epochs)


def to_request(change: IsrChange, own_broker_epoch: int) -> AlterPartitionRequestPartitionData:
    """Build the AlterPartition entry for an ISR change, with the broker epoch of each member.

    Like Kafka's leaders, sort the members by broker id, because tools display this order.
    """
    partition = change.partition
    epochs = change.broker_epochs | {partition.node_id: own_broker_epoch}
    return AlterPartitionRequestPartitionData(
        partition_index=partition.index,
        leader_epoch=change.leader_epoch,
        new_isr_with_epochs=[
            BrokerState(broker_id=member, broker_epoch=epochs.get(member, UNKNOWN))
            for member in sorted(change.isr)
        ],
        leader_recovery_state=RECOVERED,
        partition_epoch=change.partition_epoch,
    )


def outcome_of(code: ErrorCode) -> Outcome:
    """Classify the error code in an AlterPartition response: the ISR change was accepted, rejected
    or outdated, or must be retried.
    """
    if code == ErrorCode.NONE:
        return Outcome.DECIDED
    if code in _REFUSED:
        return Outcome.REFUSED
    return Outcome.OUTDATED if code in _OUTDATED else Outcome.RETRY


def apply_answer(change: IsrChange, answer: AlterPartitionResponsePartitionData) -> bool:
    """Apply the ISR from the controller's AlterPartition response, and return whether the high
    watermark advanced.

    The response is ignored if this broker is no longer the leader in that epoch, or if the metadata
    has already delivered a newer partition epoch.
    """
    partition = change.partition
    if (
        not partition.is_leader
        or answer.leader_epoch != partition.leader_epoch
        or answer.partition_epoch < partition.partition_epoch
    ):
        return False
    if partition.pending_isr is change.isr:
        partition.pending_isr = None
    return partition.decided(frozenset(answer.isr), answer.partition_epoch)

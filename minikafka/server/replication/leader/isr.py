"""The rules of the ISR: which change a leader proposes, and what the controller's answer means.

A follower is *removed* when it has not caught up for `replica.lag.time.max.ms`; one that has all
records never lags, however long ago it fetched. It is *added* when it has reached the high
watermark and the start of the leader's epoch, and its broker is neither fenced nor shutting down,
nor an earlier process than the registered one (KIP-841, KIP-903).

A partition has one change at a time on its way. It names the partition epoch that it is based on:
the controller refuses it when there has been another change since (KIP-497).
"""

from __future__ import annotations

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
"""The leader recovery state once a leader, even one elected uncleanly, goes by its own log."""


class IsrChange(NamedTuple):
    """A proposed ISR, and the epochs that it is based on."""

    partition: Partition
    isr: frozenset[int]
    leader_epoch: int
    partition_epoch: int

    @property
    def is_pending(self) -> bool:
        """Whether the partition still waits for the answer to this change."""
        partition = self.partition
        return (
            partition.is_leader
            and partition.pending_isr is self.isr
            and partition.leader_epoch == self.leader_epoch
            and partition.partition_epoch == self.partition_epoch
        )


class Outcome(Enum):
    """What the controller's answer means for a proposed change."""

    DECIDED = "the ISR is what the answer says"
    RETRY = "it is not known what has happened: propose it again"
    REFUSED = "nothing has changed; the next event may bring another proposal"
    OUTDATED = "something else has changed: it stays pending until the metadata say what"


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
    """Members of the ISR, other than the leader, that have fallen behind."""
    end_offset = partition.log.log_end_offset
    return frozenset(
        follower.replica_id
        for follower in partition.followers.values()
        if follower.replica_id in partition.isr
        and not follower.is_caught_up(end_offset, now_ms, lag_max_ms)
    )


def caught_up_replicas(partition: Partition, now_ms: int, lag_max_ms: int) -> frozenset[int]:
    """Followers outside of the ISR that may be added to it.

    One that lacks records and has not fetched for `lag_max_ms` was removed for just that. When the
    high watermark stands still because of another follower, it has reached it all the same, and
    must not be added again at once.
    """
    end_offset = partition.log.log_end_offset
    least = max(partition.high_watermark, partition.epoch_start_offset)
    return frozenset(
        follower.replica_id
        for follower in partition.followers.values()
        if follower.replica_id not in partition.isr
        and follower.log_end_offset >= least
        and (follower.log_end_offset == end_offset or now_ms - follower.last_fetch_ms <= lag_max_ms)
        and partition.is_eligible(follower.replica_id, follower.broker_epoch)
    )


def update_joining(partition: Partition, now_ms: int, lag_max_ms: int) -> bool:
    """Work out which followers are about to join the ISR: the high watermark waits for them, too.

    Returns whether the high watermark has moved, because one of them is not waited for any more.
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
    """Add the followers that have caught up, unless another change is pending."""
    if not partition.is_leader or partition.pending_isr is not None:
        return None
    added = caught_up_replicas(partition, now_ms, lag_max_ms)
    return _propose(partition, partition.isr | added) if added else None


def prepare_isr_shrink(partition: Partition, now_ms: int, lag_max_ms: int) -> IsrChange | None:
    """Remove the followers that have fallen behind, unless another change is pending."""
    if not partition.is_leader or partition.pending_isr is not None or len(partition.isr) < 2:
        return None
    removed = out_of_sync_replicas(partition, now_ms, lag_max_ms)
    return _propose(partition, partition.isr - removed) if removed else None


def _propose(partition: Partition, isr: frozenset[int]) -> IsrChange:
    partition.propose(isr)
    return IsrChange(partition, isr, partition.leader_epoch, partition.partition_epoch)


def to_request(change: IsrChange, own_broker_epoch: int) -> AlterPartitionRequestPartitionData:
    """The change in an AlterPartition request, with the broker epoch of every member.

    Members go by id, not in the order of the replicas: as from Kafka's leaders, for tools show it.
    """
    partition = change.partition
    epochs = {f.replica_id: f.broker_epoch for f in partition.followers.values()}
    epochs[partition.node_id] = own_broker_epoch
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
    """What the error code of one partition means for its change."""
    if code == ErrorCode.NONE:
        return Outcome.DECIDED
    if code in _REFUSED:
        return Outcome.REFUSED
    return Outcome.OUTDATED if code in _OUTDATED else Outcome.RETRY


def apply_answer(change: IsrChange, answer: AlterPartitionResponsePartitionData) -> bool:
    """Take the ISR that the controller has decided; true if the high watermark moved.

    Nothing happens when the metadata have already brought something newer.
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

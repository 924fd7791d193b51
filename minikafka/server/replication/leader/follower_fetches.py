"""The fetches of followers, as the leader of their partitions takes them.

The offset from which a follower fetches is the end of its log, so it acknowledges all below. That
moves the high watermark, and may bring the follower into the ISR.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.server.replication.loop_time import loop_time_ms
from minikafka.server.replication.partition import NO_EPOCH
from minikafka.server.replication.throttling import ReplicationQuota

if TYPE_CHECKING:
    from minikafka.server.metadata.image import MetadataImage
    from minikafka.server.replication.leader.follower_fetch_waits import FollowerFetchWaits
    from minikafka.server.replication.leader.isr_manager import IsrManager
    from minikafka.server.replication.partition import Partition
    from minikafka.server.replication.purgatory import Purgatory
    from minikafka.server.settings.broker import BrokerSettings


class FollowerFetches:
    """Who may fetch as a follower, what his fetch acknowledges, and how much he gets (KIP-73)."""

    def __init__(
        self,
        *,
        settings: BrokerSettings,
        image: MetadataImage,
        purgatory: Purgatory,
        isr_manager: IsrManager,
        waits: FollowerFetchWaits,
    ) -> None:
        self._image = image
        self._purgatory = purgatory
        self._isr_manager = isr_manager
        self._waits = waits
        self._quota = ReplicationQuota(
            settings.replication_quota_window_num,
            settings.replication_quota_window_size_seconds * 1000,
        )

    def reconfigure(self, settings: BrokerSettings) -> None:
        """Take another `leader.replication.throttled.rate`."""
        self._quota.limit = settings.leader_replication_throttled_rate

    def check_replica(
        self, partition: Partition, replica_id: int, broker_epoch: int, leader_epoch: int
    ) -> None:
        """Refuse who is no follower of the partition, or an earlier process of that broker.

        `leader_epoch` is the one that the fetch names, -1 for none. Raises `KafkaError` 6, 75.
        """
        if replica_id not in partition.followers:
            # One that names a leader epoch may know of a reassignment before this broker does.
            raise KafkaError(
                ErrorCode.NOT_LEADER_OR_FOLLOWER
                if leader_epoch < 0 or not partition.is_leader
                else ErrorCode.UNKNOWN_LEADER_EPOCH
            )
        broker = self._image.brokers.get(replica_id)
        if broker is not None and NO_EPOCH != broker_epoch < broker.epoch:
            raise KafkaError(ErrorCode.NOT_LEADER_OR_FOLLOWER)

    def update_fetch_state(
        self,
        partition: Partition,
        replica_id: int,
        fetch_offset: int,
        *,
        broker_epoch: int,
        log_start_offset: int,
    ) -> None:
        """A follower fetches from `fetch_offset`: the high watermark and the ISR may change."""
        self._waits.fetched(partition, replica_id)
        high_watermark_moved = partition.follower_fetched(
            replica_id,
            fetch_offset,
            loop_time_ms(),
            broker_epoch=broker_epoch,
            log_start_offset=log_start_offset,
        )
        if high_watermark_moved:
            self._purgatory.committed(partition)
        if partition.waiting_deletions:
            self._purgatory.deleted(partition)
        if replica_id not in partition.isr:
            self._isr_manager.maybe_expand_isr(partition)

    def should_throttle(self, partition: Partition, replica_id: int) -> bool:
        """Whether a follower gets no records of a partition for now; never one that is in sync."""
        return (
            partition.throttled_as_leader
            and replica_id not in partition.isr
            and self._quota.is_exceeded(loop_time_ms())
        )

    def record_sent(self, partition: Partition, size: int) -> None:
        """So many bytes of a partition go to a follower."""
        if partition.throttled_as_leader:
            self._quota.record(size, loop_time_ms())

    def rack_of(self, broker_id: int) -> str | None:
        """The rack of a follower's broker, None if that is not alive."""
        broker = self._image.brokers.get(broker_id)
        return None if broker is None or broker.fenced else broker.rack

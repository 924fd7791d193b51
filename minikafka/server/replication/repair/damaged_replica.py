"""Decides what a damaged replica does: wait, copy from its leader, or keep serving (ADR 79)."""

from __future__ import annotations

from enum import Enum
from typing import TYPE_CHECKING, NamedTuple

from minikafka.server.metadata.directory_ids import DAMAGED
from minikafka.server.metadata.intact_replicas import better_replicas
from minikafka.server.metadata.record_versions import has_directories
from minikafka.server.replication.partition import NO_LEADER

if TYPE_CHECKING:
    from minikafka.server.metadata.image import MetadataImage
    from minikafka.server.replication.partition import Partition

_HANDOVER_MS = 5_000
_NO_COPY_MS = 30_000
"""How long a replica waits for another one to get in sync before it reports that there is none."""
_FIRST_RETRY_MS = 20_000
_LONGEST_RETRY_MS = 3_600_000
"""A broker whose log is damaged too is asked again at growing intervals, up to this one."""


class RepairState(Enum):
    """Why a damaged replica has not been repaired yet. Each value completes a log message."""

    WAITING = "it will be copied again from another replica"
    COPYING = "it is being copied again from the leader"
    NO_SPACE = "its disk has no space for a new copy; free some space"
    NO_COPY = "no other in-sync replica has an intact copy"


class _FailedCopy(NamedTuple):
    broker_epoch: int
    failed_ms: int
    retry_after_ms: int


class DamagedReplica:
    """A replica whose log is damaged. `state` is None until the first attempt at a repair.

    `needed_bytes` is the space that a copy needs, if it has turned out to be larger than the log.
    """

    def __init__(self, partition: Partition, now_ms: int) -> None:
        self.partition = partition
        self.state: RepairState | None = None
        self.needed_bytes = 0
        self._had_source_ms = now_ms
        self._failed: dict[int, _FailedCopy] = {}

    @property
    def state_name(self) -> str:
        """The state as DescribeLogDirs and the metrics report it, such as `no_copy`."""
        return (self.state or RepairState.WAITING).name.lower()

    def should_step_aside(self, image: MetadataImage, now_ms: int) -> bool:
        """Return whether the replica must leave the ISR, and must not lead."""
        partition = self.partition
        if partition.leader == NO_LEADER and partition.log.settings.unclean_leader_election_enable:
            return False
        return has_directories(image.metadata_version) and bool(self._sources(image, now_ms))

    def next_state(self, image: MetadataImage, now_ms: int) -> RepairState:
        """Return COPYING if a copy should begin now, and otherwise the reason why it cannot."""
        partition = self.partition
        if sources := self._sources(image, now_ms):
            self._had_source_ms = now_ms
        found = image.partition(partition.topic, partition.index)
        # The leader would wait for a member of its ISR while that fetches old records.
        has_left = found is not None and found.directory_of(partition.node_id) == DAMAGED
        if partition.leader in sources and (
            has_left or not has_directories(image.metadata_version)
        ):
            return RepairState.COPYING
        may_come = len(partition.replicas) > 1 and now_ms - self._had_source_ms < _NO_COPY_MS
        return RepairState.WAITING if may_come else RepairState.NO_COPY

    def source_is_damaged(self, image: MetadataImage, broker_id: int, now_ms: int) -> None:
        """Record that a copy has failed because the log on another broker is damaged too."""
        earlier = self._failed.get(broker_id)
        delay_ms = (
            min(4 * earlier.retry_after_ms, _LONGEST_RETRY_MS) if earlier else _FIRST_RETRY_MS
        )
        self._failed[broker_id] = _FailedCopy(_epoch_of(image, broker_id), now_ms, delay_ms)
        self._had_source_ms = now_ms

    def _recent_failure(
        self, image: MetadataImage, broker_id: int, now_ms: int
    ) -> _FailedCopy | None:
        """Return the failed copy from a broker, unless that has restarted or is due for a retry."""
        failed = self._failed.get(broker_id)
        if failed is None or failed.broker_epoch != _epoch_of(image, broker_id):
            return None
        return failed if now_ms - failed.failed_ms < failed.retry_after_ms else None

    def _sources(self, image: MetadataImage, now_ms: int) -> list[int]:
        """Return the brokers that may be able to provide an intact copy of the records."""
        failed = self._recent_failure(image, self.partition.leader, now_ms)
        can_hand_over = has_directories(image.metadata_version)
        if can_hand_over and failed and now_ms - failed.failed_ms > _HANDOVER_MS:
            return []  # The leader is damaged too, and has found no replica to hand over to.
        found = image.partition(self.partition.topic, self.partition.index)
        better = [] if found is None else better_replicas(image, found, self.partition.node_id)
        return [each for each in better if not self._recent_failure(image, each, now_ms)]


def _epoch_of(image: MetadataImage, broker_id: int) -> int:
    broker = image.brokers.get(broker_id)
    return -1 if broker is None else broker.epoch

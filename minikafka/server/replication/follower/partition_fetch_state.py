"""One partition that a follower fetches from its leader: where from, and since when it may."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from minikafka.server.replication.partition import Partition

PartitionKey = tuple[int, int]
"""Topic id, as a number, which hashes fast, and partition index."""
_BATCHES = 4
_MAX_WANTED_BYTES = 4 << 20


class PartitionFetchState:
    """A partition that this broker follows, in one leader epoch.

    `is_requested` says whether a request has named it. After an error the partition is not
    fetched until `resume_ms` (loop time).
    """

    __slots__ = (
        "failures",
        "has_new_start",
        "has_truncated_unknown",
        "is_in_sync",
        "is_removed",
        "is_requested",
        "key",
        "leader_epoch",
        "partition",
        "resume_ms",
        "wanted_bytes",
    )

    def __init__(self, partition: Partition) -> None:
        self.partition = partition
        self.key: PartitionKey = (partition.topic_id.int, partition.index)
        self.leader_epoch = partition.leader_epoch
        self.is_requested = False
        # Whether uncommitted records that have no leader epoch have been removed.
        self.has_truncated_unknown = False
        # Whether records were deleted, which the next fetch would acknowledge.
        self.has_new_start = False
        # Whether the last answer brought the log up to the leader's high watermark.
        self.is_in_sync = False
        # Whether it is fetched no more, or by another fetcher.
        self.is_removed = False
        self.failures = 0
        self.resume_ms = 0
        # Raises the limit of the next fetch, for large batches.
        self.wanted_bytes = 0

    def __repr__(self) -> str:
        return f"<PartitionFetchState {self.partition.name}>"

    @property
    def is_current(self) -> bool:
        """Whether this broker still follows the partition, in the same leader epoch."""
        partition = self.partition
        return (
            not self.is_removed
            and not partition.retired
            and not partition.is_leader
            and partition.leader_epoch == self.leader_epoch
        )

    def expect_batches_of(self, size_bytes: int) -> None:
        """Ask for several such batches at a time, unless a throttle must dose them (ADR 25)."""
        partition = self.partition
        leaders = partition.log.settings.leader_replication_throttled_replicas
        is_throttled = partition.throttled_as_follower or leaders
        self.wanted_bytes = 0 if is_throttled else min(_BATCHES * size_bytes, _MAX_WANTED_BYTES)

    def pause(self, now_ms: int, first_ms: int, longest_ms: int) -> None:
        """Do not fetch it for a while, which doubles with every failure in a row."""
        self.resume_ms = now_ms + min(longest_ms, first_ms << min(self.failures, 20))
        self.failures += 1

    def truncation_offset(self, epoch: int, end_offset: int) -> int:
        """Where to truncate the log when the leader's `epoch` ended at `end_offset` (KIP-101).

        Without that epoch here it is the end of our newest earlier one, and the next fetch compares
        again from there.
        """
        log = self.partition.log
        own_epoch, own_end_offset = log.end_offset_for_epoch(epoch)
        if own_epoch < 0:
            return min(end_offset, log.log_end_offset)
        if own_epoch == epoch:
            return min(own_end_offset, end_offset)
        return min(own_end_offset, log.log_end_offset)

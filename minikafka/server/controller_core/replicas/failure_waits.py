"""Postpones the unclean elections of partitions whose in-sync or eligible replica has just failed.

Such a replica still has all records, and its broker usually reopens it within a second. The wait
belongs to the partition and not to the broker's session, which the next heartbeat would renew.

See docs/design/replication.md#failed-replicas.
"""

from __future__ import annotations

from math import inf
from typing import TYPE_CHECKING

from minikafka.server.metadata.directory_ids import FAILED

if TYPE_CHECKING:
    from uuid import UUID

    from minikafka.server.metadata.image import MetadataImage, PartitionImage


def failed_members(partition: PartitionImage) -> list[int]:
    """Return the failed replicas that are in the ISR or are eligible leader replicas."""
    members = (*partition.isr, *partition.elr)
    return [each for each in members if partition.directory_of(each) == FAILED]


class FailureWaits:
    """The (topic id, index) of each partition that waits. Only the active controller has these."""

    __slots__ = ("_ends_ms", "_timeout_ms")

    def __init__(self, timeout_ms: int) -> None:
        self._timeout_ms = timeout_ms
        self._ends_ms: dict[tuple[UUID, int], int] = {}

    def __contains__(self, key: object) -> bool:
        return key in self._ends_ms

    def begin(self, image: MetadataImage, now_ms: int) -> None:
        """Start a full wait for each failed member, because the metadata does not say when it
        failed. Call this when the controller becomes active.
        """
        self._ends_ms = {}
        for topic, index, partition in image.partitions():
            if FAILED in partition.directories and failed_members(partition):
                self.add(topic.topic_id, index, now_ms)

    def add(self, topic_id: UUID, index: int, now_ms: int) -> None:
        self._ends_ms[topic_id, index] = now_ms + self._timeout_ms

    def next_end_ms(self) -> float:
        return min(self._ends_ms.values(), default=inf)

    def end_waits(self, now_ms: int) -> bool:
        """End the waits whose time is up, and return whether there were any."""
        ended = [key for key, end_ms in self._ends_ms.items() if end_ms <= now_ms]
        for key in ended:
            del self._ends_ms[key]
        return bool(ended)

"""Postpones the unclean elections of partitions whose in-sync or eligible replica has just failed.

Such a replica still has all records, and its broker usually reopens it within a second. The wait
belongs to the partition and not to the broker's session, which the next heartbeat would renew.

See docs/design/replication.md#failed-replicas.
"""

from __future__ import annotations

from collections import OrderedDict
from math import inf
from typing import TYPE_CHECKING

from minikafka.server.metadata.directory_ids import FAILED

if TYPE_CHECKING:
    from uuid import UUID

    from minikafka.server.metadata.image import MetadataImage


class FailureWaits:
    """The (topic id, index) of each partition that waits. Only the active controller has these."""

    __slots__ = ("_ends_ms", "_timeout_ms")

    def __init__(self, timeout_ms: int) -> None:
        self._timeout_ms = timeout_ms
        # All waits are equally long, so the first entry ends first.
        self._ends_ms: OrderedDict[tuple[UUID, int], int] = OrderedDict()

    def __contains__(self, key: object) -> bool:
        return key in self._ends_ms

    def begin(self, image: MetadataImage, now_ms: int) -> None:
        """Start a full wait for each partition with a failed replica. Call this when the controller
        becomes active.

        The metadata says neither when a replica failed, nor whether it was in sync then. The end of
        the wait also triggers any election that the former controller has postponed.
        """
        self._ends_ms.clear()
        for topic, index, partition in image.partitions():
            if FAILED in partition.directories:
                self.add(topic.topic_id, index, now_ms)

    def add(self, topic_id: UUID, index: int, now_ms: int) -> None:
        self._ends_ms[topic_id, index] = now_ms + self._timeout_ms
        self._ends_ms.move_to_end((topic_id, index))

    def next_end_ms(self) -> float:
        return next(iter(self._ends_ms.values()), inf)

    def end_waits(self, now_ms: int) -> bool:
        """End the waits whose time is up, and return whether there were any."""
        is_any_due = self.next_end_ms() <= now_ms
        while self.next_end_ms() <= now_ms:
            self._ends_ms.popitem(last=False)
        return is_any_due

"""The partitions that a fetcher reads, and which of them may have something new for it.

A partition is *dirty* when a request has added or changed it, or when its own state has changed,
until a read finds nothing beyond what was sent. So a fetch of ten thousand quiet partitions reads
none of them.
"""

from __future__ import annotations

from collections.abc import Hashable
from typing import TYPE_CHECKING, Any, Final
from uuid import UUID

from minikafka.server.replication.fetch_metadata import NO_SESSION
from minikafka.server.replication.partition import NO_EPOCH, Partition
from minikafka.server.replication.requested_partition import RequestedPartition

if TYPE_CHECKING:
    from minikafka.protocol.messages.fetch import FetchPartition, FetchTopic
    from minikafka.server.replication.delayed_operation import DelayedOperation

CONSUMER: Final = -1
"""The replica id in a consumer's requests."""


class PartitionFetch(RequestedPartition):
    """One partition of a fetch: what the fetcher wants, and what was sent to it last.

    `has_read_all`: the last read found it at the end of what it may read. `log_start_offset` is
    a replica's own.
    """

    __slots__ = (
        "current_leader_epoch",
        "fetch_offset",
        "has_read_all",
        "key",
        "last_fetched_epoch",
        "log_start_offset",
        "max_bytes",
        "sent_high_watermark",
        "sent_log_start_offset",
    )

    def __init__(self, topic: FetchTopic, wanted: FetchPartition) -> None:
        super().__init__(topic.topic, topic.topic_id, wanted.partition)
        self.key = key_of(topic.topic, topic.topic_id, wanted.partition)
        self.has_read_all = False
        self.sent_high_watermark = self.sent_log_start_offset = -1
        self.update(wanted)

    def update(self, wanted: FetchPartition) -> None:
        """Take over the position that a request names; any negative leader epoch is none."""
        epoch = wanted.current_leader_epoch
        self.current_leader_epoch = epoch if epoch >= 0 else NO_EPOCH
        self.fetch_offset = wanted.fetch_offset
        self.last_fetched_epoch = wanted.last_fetched_epoch
        self.log_start_offset = wanted.log_start_offset
        self.max_bytes = wanted.partition_max_bytes


def key_of(topic: str, topic_id: UUID, index: int) -> Hashable:
    """What names a partition in requests: by name, or by an id as a number, which hashes fast."""
    return (topic_id.int or topic, index)


class FetchedPartitions:
    """The partitions of one fetch without a session, or of a session.

    Without a session they are only watched while the fetch waits (`is_watching`). `replica_id` is
    -1 for a consumer.
    """

    __slots__ = ("dirty", "entries", "is_watching", "replica_id", "session_id", "waiting")

    def __init__(self, replica_id: int = CONSUMER) -> None:
        self.replica_id = replica_id
        self.session_id = NO_SESSION
        self.entries: dict[Hashable, PartitionFetch] = {}
        self.dirty: dict[Hashable, PartitionFetch] = {}
        self.is_watching = False
        # The fetch that waits for a change, if there is one.
        self.waiting: DelayedOperation | None = None

    def update(self, topics: list[FetchTopic]) -> None:
        """Take in a request's partitions, or their new positions; the last mention counts."""
        for topic in topics:
            for wanted in topic.partitions:
                key = key_of(topic.topic, topic.topic_id, wanted.partition)
                fetch = self.entries.get(key)
                if fetch is None:
                    fetch = self.entries[key] = PartitionFetch(topic, wanted)
                else:
                    fetch.update(wanted)
                if self.replica_id != CONSUMER:
                    # It may have truncated its log, and ignored the high watermark sent with that.
                    fetch.sent_high_watermark = -1
                self.dirty[key] = fetch

    def to_read(self, is_incremental: bool) -> list[PartitionFetch]:
        """The partitions that a fetch has to look at, in that order."""
        return list((self.dirty if is_incremental else self.entries).values())

    def forget(self, key: Hashable) -> None:
        """Drop a partition and stop watching it."""
        fetch = self.entries.pop(key, None)
        self.dirty.pop(key, None)
        if fetch is not None and fetch.partition is not None:
            self._watchers(fetch.partition).pop(self, None)
            fetch.partition = None

    def resolve_again(self) -> None:
        """Have the next read look every partition up anew."""
        for fetch in self.entries.values():
            if fetch.partition is not None:
                self._watchers(fetch.partition).pop(self, None)
                fetch.partition = None
        self.dirty.update(self.entries)

    def _watchers(self, partition: Partition) -> dict[Any, Any]:
        return partition.watchers if self.replica_id == CONSUMER else partition.replica_watchers

    def watch(self, fetch: PartitionFetch) -> None:
        """Be told of every change of this partition, if any are watched now."""
        if self.is_watching and fetch.partition is not None:
            self._watchers(fetch.partition)[self] = fetch

    def watch_all(self) -> None:
        """Be told of every change until `close`."""
        self.is_watching = True
        for fetch in self.entries.values():
            self.watch(fetch)

    def changed(self, fetch: PartitionFetch) -> None:
        """The state of the partition has moved."""
        self.dirty[fetch.key] = fetch

    def has_news(self, fetch: PartitionFetch) -> bool:
        """Whether the offsets of a partition without new records have moved since they were sent.

        If not, and it has been read to its end, it is clean.
        """
        partition = fetch.partition
        if (
            partition is None
            or partition.high_watermark != fetch.sent_high_watermark
            or partition.log.log_start_offset != fetch.sent_log_start_offset
        ):
            return True
        if fetch.has_read_all:
            self.dirty.pop(fetch.key, None)
        return False

    def take_back(self, fetch: PartitionFetch) -> None:
        """What was read of the partition is not sent after all."""
        fetch.sent_high_watermark = fetch.sent_log_start_offset = -1
        if fetch.key in self.entries:
            self.dirty[fetch.key] = fetch

    def move_to_end(self, fetch: PartitionFetch) -> None:
        """A partition had records: the others come before it next time."""
        key = fetch.key
        if len(self.entries) > 1 and key in self.entries:
            self.entries[key] = self.entries.pop(key)
            if key in self.dirty:
                self.dirty[key] = self.dirty.pop(key)

    def end_wait(self, waiting: DelayedOperation) -> None:
        """A fetch waits no more: without a session that is the end of its partitions."""
        self.waiting = None
        self.close()

    def close(self) -> None:
        """Watch no partition any more."""
        self.is_watching = False
        for fetch in self.entries.values():
            if fetch.partition is not None:
                self._watchers(fetch.partition).pop(self, None)
        self.dirty.clear()

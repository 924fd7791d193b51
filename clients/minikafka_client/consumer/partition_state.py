"""One assigned partition: its fetch buffer, and the position that follows from it.

    committed ≤ finished ≤ position ≤ fetch_offset ≤ end_offset
                   └ leases ┘ └ buffer ┘

The position is not stored: it is the first buffered record, or else the fetch offset. So it cannot
pass a record that was not returned, and it does pass transaction markers and aborted records.
"""

from __future__ import annotations

from bisect import insort
from collections import deque
from dataclasses import dataclass, field
from math import inf
from typing import Final
from uuid import UUID

from minikafka_client.errors import ClientError
from minikafka_client.fetched import ConsumerRecord, FetchedBatch, TopicPartition

UNKNOWN: Final = -1


@dataclass(slots=True, eq=False)
class PartitionState:
    """Lives as long as the partition is assigned without interruption."""

    place: TopicPartition
    reset_to: int
    """EARLIEST or LATEST: what to look up while `fetch_offset` is unknown."""
    awaits_committed: bool = False
    """Whether the group's offset, then `initial_offset`, is tried before `reset_to`."""
    initial_offset: int = UNKNOWN
    """Where this consumer began."""
    topic_id: UUID | None = None
    version: int = 0
    """Counts seeks. Responses and leases of an earlier version are void."""

    fetch_offset: int = UNKNOWN
    fetched_epoch: int = UNKNOWN
    """The leader epoch of the batch before `fetch_offset`."""
    end_offset: int = UNKNOWN
    """The high watermark, under read_committed the last stable offset."""
    high_watermark: int = UNKNOWN
    served_by_fetch: int = 0
    """The number of the last fetch that brought records."""
    retry_at: float = 0.0
    retry_delay_s: float = 0.0
    fetch_failure: str | None = None
    """Why the last fetch failed, if it did."""
    answer_due: float = inf
    """The loop time by which the fetch in flight should be answered."""

    batches: deque[FetchedBatch] = field(default_factory=deque)
    buffered_bytes: int = 0
    current: FetchedBatch | None = None
    """The batch that was last taken or opened."""
    records: deque[ConsumerRecord] = field(default_factory=deque)
    """What is left of `current`, if that is read record by record."""
    is_preparing: bool = False
    """Whether the deserializers are still looking up what they need for `records`."""
    error: ClientError | None = None
    """Raised once the buffer is read. The fetch is then repeated, and may fail again."""

    paused: bool = False
    held: bool = False
    """Paused by a rebalance: before `on_assigned` has returned, and once it is to be revoked."""

    was_read: bool = False
    committed: int = UNKNOWN
    """The group's offset, as far as this consumer knows."""
    commit_floor: int = UNKNOWN
    """The last commit since the last seek. Only the application may commit less."""
    has_unsent_input: bool = False
    """Whether records were returned since the offsets were last given to a transaction."""

    @property
    def position(self) -> int:
        """The offset of the next record to return; UNKNOWN until it is looked up."""
        if self.records:
            return self.records[0].offset
        return self.batches[0].first_offset if self.batches else self.fetch_offset

    @property
    def lag(self) -> int | None:
        """Offsets between the position and the end; None before the first fetch."""
        position = self.position
        return None if min(position, self.end_offset) < 0 else max(0, self.end_offset - position)

    def epoch_before(self, offset: int) -> int:
        """The leader epoch to commit with an offset (KIP-320), if the last batch tells it."""
        batch = self.current
        if batch is not None and batch.first_offset < offset <= self.position:
            return batch.leader_epoch
        return UNKNOWN

    def seek(self, offset: int) -> None:
        """Drop the buffer and go on at an offset, or with UNKNOWN where `reset_to` says."""
        self.version += 1
        self.awaits_committed = False
        self.current = None
        self.commit_floor = UNKNOWN
        self.refetch_from(offset)
        self.begin_at(offset)

    def begin_at(self, offset: int) -> None:
        """Set the position of a partition whose buffer is empty."""
        self.fetch_offset = offset
        if self.initial_offset < 0 or not self.was_read:
            self.initial_offset = offset

    def refetch_from(self, offset: int) -> None:
        """Drop the buffer, but leave the records that the application holds unfinished."""
        self.records.clear()
        self.batches.clear()
        self.buffered_bytes = 0
        self.fetch_offset, self.fetched_epoch = offset, UNKNOWN
        self.error = None
        self.retry_at = 0.0

    def take_batch(self) -> FetchedBatch:
        """Remove the first batch, or what is left of it, from the buffer."""
        self._close_batch()
        self.current = batch = self.batches.popleft()
        self.buffered_bytes -= batch.size_bytes
        return batch

    def open_batch(self) -> None:
        """Decode the first batch into `records`. One that cannot be read is not skipped."""
        batch = self.take_batch()
        try:
            # A new deque: a loop that holds the old one has a lease on the old batch.
            self.records = deque(batch.records())
        except ClientError as error:
            self.refetch_from(batch.first_offset)
            self.error = error

    def put_back(self, batch: FetchedBatch) -> None:
        """Return records to their place in the buffer."""
        self._close_batch()
        insort(self.batches, batch, key=lambda each: each.first_offset)
        self.buffered_bytes += batch.size_bytes

    def _close_batch(self) -> None:
        if self.records:
            assert self.current is not None, "the records came from it"
            self.batches.appendleft(self.current.rest_from(self.position))
            self.buffered_bytes += self.current.size_bytes
            self.records.clear()

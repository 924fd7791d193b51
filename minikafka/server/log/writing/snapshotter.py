"""Snapshots a log in the middle of its active segment, so that recovery can resume there.

A snapshot leaves the same files as a clean shutdown: the active segment's indexes, a producer
snapshot at the log end offset, and flushed data. `resumption` reads them after a crash.

- A snapshot is *due* after 1,000 new batches or 16 MiB. Replaying less than that is faster than
  flushing it.
- A large log waits for more batches: one per 32 KiB of the segment, or one per four producers. A
  snapshot needs several flushes, and rewrites the state of all producers.
- Due snapshots are taken every `log.flush.offset.checkpoint.interval.ms`. The kernel has written
  most of the data by then, so the fsync is short.
- They are taken earlier if they cover 100,000 new batches in one log directory, which is checked
  every 2 s. This bounds recovery under load. Counting batches means that large batches cause few
  extra flushes.

Smaller segments would also shorten recovery, but they would change retention and the number of
files, and would not help existing topics.

See docs/design/log.md#snapshots.
"""

import weakref
from functools import partial

from minikafka.server.log.log_state import LogState
from minikafka.server.log.producers.snapshots import ProducerSnapshots, is_resumable
from minikafka.server.log.producers.state import ProducerStates
from minikafka.server.log.segments.indexing import write_indexes
from minikafka.server.log.segments.log_segments import LogSegments
from minikafka.server.log.writing.unflushed_files import UnflushedFiles

DUE_BATCH_COUNT = 1000
DUE_BYTES = 16 << 20
"""A snapshot is worth its fsync calls after this many new batches or bytes."""

_SEGMENT_BYTES_PER_DUE_BATCH = 32 << 10
"""A segment that has grown large waits for more new batches, which saves flushes."""


class Snapshotter:
    """Decides when a log needs a snapshot, and takes it."""

    __slots__ = (
        "_counted_from",
        "_log",
        "_position",
        "_producers",
        "_segments",
        "_snapshots",
        "_unflushed",
    )

    def __init__(
        self,
        log: LogState,
        segments: LogSegments,
        producers: ProducerStates,
        snapshots: ProducerSnapshots,
        unflushed: UnflushedFiles,
    ) -> None:
        self._log: LogState = weakref.proxy(log)  # A cycle would keep a closed log in memory.
        self._segments = segments
        self._producers = producers
        self._snapshots = snapshots
        self._unflushed = unflushed
        # This is the size that the active segment had at its last snapshot, if that is known.
        self._position = 0
        self._counted_from = segments.appended_count

    @property
    def batch_count(self) -> int:
        """The number of batches that were appended or replayed since the last `take`."""
        return self._segments.appended_count - self._counted_from

    def note_replay(self, batch_count: int) -> None:
        """Record that a replay from the last snapshot reads at least `batch_count` batches."""
        self._counted_from = min(self._counted_from, self._segments.appended_count - batch_count)

    @property
    def is_due(self) -> bool:
        """Whether replaying the batches since the last snapshot would cost more than a new one."""
        if not self.batch_count:
            return False
        size, producer_count = self._segments.active.size, len(self._producers)
        due_count = max(DUE_BATCH_COUNT, size // _SEGMENT_BYTES_PER_DUE_BATCH, producer_count // 4)
        return self.batch_count >= due_count or size - self._position >= DUE_BYTES

    def begin(self, offset: int) -> None:
        """Start a producer snapshot at `offset`. The log's next flush makes it durable."""
        self._unflushed.add(self._snapshots.begin(offset, self._producers))
        self._position = 0

    def delete_through(self, marker_offset: int) -> None:
        """Delete the snapshots that precede a marker, before compaction removes that marker.

        A replay from one of them would leave the marker's transaction open forever.
        """
        self._snapshots.delete_below(marker_offset + 1)

    def withdraw(self) -> None:
        """Queue the deletion of a snapshot beyond the log end, which a failed roll has begun."""
        self._segments.pending.add(partial(self._snapshots.delete_above, self._log.log_end_offset))

    async def take(self) -> None:
        """Snapshot and flush the log at its end offset, and delete the superseded snapshots.

        Recovery uses the snapshot once the caller has saved the log's new recovery point. Raises
        `OSError` if the disk fails.
        """
        self._segments.pending.finish()
        active = self._segments.active
        if is_resumable(active):
            if not active.indexes.is_written:
                self._unflushed.add(*write_indexes(active, trim=False))
            self.begin(self._log.log_end_offset)
        self._counted_from, self._position = self._segments.appended_count, active.size
        await self._log.flush()
        if not self._unflushed.is_closed:
            self._snapshots.delete_superseded(self._segments.all)

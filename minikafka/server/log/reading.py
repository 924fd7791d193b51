"""Reads from a log: batches by offset, records by timestamp, and aborted transactions."""

from bisect import bisect_left
from operator import attrgetter

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.runtime.disk import FileRegion
from minikafka.runtime.slices import Steps
from minikafka.server.log.batches import begins_with_batch
from minikafka.server.log.integrity import (
    intact_size,
    verified_aborted_transactions,
    verify_if_read_again,
    verify_preexisting,
)
from minikafka.server.log.leader_epochs import LeaderEpochs
from minikafka.server.log.log_state import LogState
from minikafka.server.log.lookups import RecordPosition, first_at_or_after, latest
from minikafka.server.log.producers.entry import CachedBatch, ProducerState
from minikafka.server.log.producers.recovery import earlier_batches
from minikafka.server.log.producers.snapshots import ProducerSnapshots
from minikafka.server.log.segment import Segment
from minikafka.server.log.segments import LogSegments
from minikafka.server.log.transaction_index import AbortedTransaction


class LogRead:
    """The result of a log read: `region` is the byte range of a segment file that holds the
    batches, and `size` is its length.

    If there is no data, `region` is None and `size` is 0. The caller must call `region.release()`
    so that the file can be closed.
    """

    __slots__ = ("region", "size")

    def __init__(self, region: FileRegion | None, size: int) -> None:
        self.region = region
        self.size = size


NOTHING = LogRead(None, 0)


class LogReader:
    """The read-only operations of a log."""

    __slots__ = ("_leader_epochs", "_log", "_segments", "_snapshots")

    def __init__(
        self,
        log: LogState,
        segments: LogSegments,
        leader_epochs: LeaderEpochs,
        snapshots: ProducerSnapshots,
    ) -> None:
        self._log = log
        self._segments = segments
        self._leader_epochs = leader_epochs
        self._snapshots = snapshots

    def read(
        self,
        offset: int,
        max_bytes: int,
        *,
        max_offset: int,
        min_one_batch: bool,
        min_bytes: int = 0,
    ) -> LogRead:
        """Read batches, starting with the batch that contains `offset` and ending below
        `max_offset`.

        The result is limited to `max_bytes`. A partial batch at the end is omitted if the index
        shows where it starts and at least `min_bytes` remain. If the first batch is larger than
        `max_bytes`, the result depends on `min_one_batch`: the whole batch is returned if it is
        true, and nothing is returned if it is false. Raises `OFFSET_OUT_OF_RANGE` if `offset` is
        before the log start or after the log end.
        """
        log, segments = self._log, self._segments
        end_offset = log.log_end_offset
        if offset < log.log_start_offset or offset > end_offset:
            raise KafkaError(ErrorCode.OFFSET_OUT_OF_RANGE)
        if offset >= max_offset or offset == end_offset:
            return NOTHING
        segment = segments.active if offset >= segments.active.base_offset else segments.at(offset)
        position, first_size, first_offset, _ = segment.find(offset)
        if not first_size:
            following = self._next_with_batch(segment, offset)
            if following is None:
                return NOTHING
            segment = following
            position, first_size, first_offset, _ = segment.find(offset)
        if position < segment.preexisting_bytes:
            # If no batch contains the offset, an earlier batch may have a corrupt base offset.
            start = position if first_offset <= offset else 0
            self._verify(segment, start, position + first_size)
        if position < segment.preexisting_bytes or segment is not segments.active:
            verify_if_read_again(segment, position, first_size)
        size = self._bytes_below(segment, max_offset) - position
        if size <= 0 or first_offset >= max_offset:
            return NOTHING
        if first_size > max_bytes:
            if not min_one_batch:
                return NOTHING
            size = first_size
        elif size > max_bytes:
            size = _without_cut_batch(segment, position, max_bytes, max(first_size, min_bytes))
        if position < segment.preexisting_bytes:
            self._verify(segment, position, position + size)
            size = intact_size(segment, position, size)
        return LogRead(segment.file.region(position, size), size)

    def read_recent(self, offset: int, max_offset: int, max_bytes: int) -> bytes | None:
        """Read the newest batches without an index lookup, for clients at the log end (ADR 26).

        Return None unless `offset` is the base offset of a recent batch and all data up to
        `max_offset` fits into `max_bytes`.
        """
        log, segments = self._log, self._segments
        positions, active = segments.recent_positions, segments.active
        start = positions.get(offset)
        end = active.size if max_offset == log.log_end_offset else positions.get(max_offset, 0)
        if start is None or not 0 < end - start <= max_bytes or offset < log.log_start_offset:
            return None
        data = active.file.pread(end - start, start)
        return data if len(data) == end - start and begins_with_batch(data, offset) else None

    def _bytes_below(self, segment: Segment, max_offset: int) -> int:
        """Return the size of the segment's batches that lie entirely below `max_offset`."""
        if max_offset >= self._log.log_end_offset:
            return segment.size
        return self._segments.bytes_below(segment, max_offset)

    def _next_with_batch(self, segment: Segment, offset: int) -> Segment | None:
        """Return the next segment that has a batch at or after `offset`, or None.

        Compaction may have removed the last batches of `segment`. Raises `CorruptLogError` if they
        exist but have corrupt offsets.
        """
        following: Segment | None = segment
        while following is not None:
            if following.preexisting_bytes:
                self._verify(following, 0, following.preexisting_bytes)
            following = self._segments.after(following)
            if following is not None and following.find(offset)[1]:
                return following
        return None

    def _verify(self, segment: Segment, position: int, end: int) -> None:
        following = self._segments.after(segment)
        end_offset = self._log.log_end_offset if following is None else following.base_offset
        verify_preexisting(segment, position, end, end_offset, self._leader_epochs)

    def earlier_batches(self, producer: ProducerState) -> list[CachedBatch]:
        """Read from the log a producer's recent batches that are too old to be cached in its state,
        for duplicate detection.

        Only batches of the producer's current epoch are returned.
        """
        return earlier_batches(self._segments.all, producer)

    def end_of_read(self, offset: int, size: int) -> int:
        """Return an upper bound for the offsets in a read of `size` bytes from `offset`.

        The bound is the offset of the next index entry, or the end offset of the segment.
        """
        segment = self._segments.at(offset)
        end = segment.find(offset)[0] + size
        index = segment.index
        at = bisect_left(index.positions, end)
        if at < len(index):
            return segment.base_offset + index.offsets[at]
        following = self._segments.after(segment)
        return self._log.log_end_offset if following is None else following.base_offset

    def aborted_transactions(self, from_offset: int, to_offset: int) -> list[AbortedTransaction]:
        """Return the aborted transactions that overlap [from_offset, to_offset), in any order."""
        found: list[AbortedTransaction] = []
        for segment in self._segments.with_aborted_transactions(from_offset):
            entries = verified_aborted_transactions(self._segments.all, segment, self._snapshots)
            first = bisect_left(entries, from_offset, key=attrgetter("last_offset"))
            for at in range(first, len(entries)):
                entry = entries[at]
                if entry.first_offset < to_offset:
                    found.append(entry)
                if entry.last_stable_offset >= to_offset:
                    # All transactions that were aborted later started at or after this offset.
                    return found
        return found

    def load_timestamps(self, until: int | None) -> Steps[None]:
        """Load the segment timestamps that are needed to search for the timestamp `until` (ms).

        If `until` is None, load the timestamps of all segments. After startup, no timestamps are
        loaded, and loading them takes a few reads per segment. This generator does that work in
        steps, so that it does not block the event loop.
        """
        segments, at = self._segments.all, 0
        while at < len(segments):
            segment = segments[at]
            if not segment.has_timestamps:
                segment.load_timestamps()
                if segment is not self._segments.active:
                    segment.forget_indexes()
                yield
                if self._segments.all is not segments:
                    segments, at = self._segments.all, 0
                    continue
            if until is not None and segment.largest.timestamp >= until:
                return
            at += 1

    def lookup_timestamp(self, timestamp: int, max_offset: int) -> RecordPosition | None:
        """Return the first record below `max_offset` whose timestamp is at least `timestamp`
        (ms).
        """
        start_offset = self._log.log_start_offset
        limit_bytes = self._log.settings.max_decompressed_message_bytes
        found = first_at_or_after(self._segments.all, timestamp, start_offset, limit_bytes)
        return found if found is not None and found.offset < max_offset else None

    def max_timestamp_entry(self) -> RecordPosition | None:
        """Return the first record that has the log's largest timestamp, or None if no record has a
        timestamp.
        """
        return latest(self._segments.all, self._log.settings.max_decompressed_message_bytes)


def _without_cut_batch(segment: Segment, position: int, size: int, min_bytes: int) -> int:
    """Shorten a read of `size` bytes at `position` so that it does not end in a partial batch.

    Return `size` unchanged if the index does not show where that batch starts, or if fewer than
    `min_bytes` would remain.
    """
    whole = segment.index.start_of_cut_batch(position + size) - position
    return whole if whole >= min_bytes else size

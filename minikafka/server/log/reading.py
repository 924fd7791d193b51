"""Reading a log: regions of batches by offset, records by time, aborted transactions."""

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
    """What a read found: `region` is None and `size` 0 when there is nothing (yet).

    Whoever receives the read releases the region.
    """

    __slots__ = ("region", "size")

    def __init__(self, region: FileRegion | None, size: int) -> None:
        self.region = region
        self.size = size


NOTHING = LogRead(None, 0)


class LogReader:
    """What a log answers without changing."""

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
        """Batches from the one that holds `offset` on, below `max_offset` (exclusive).

        What is beyond `max_bytes` is left out, and the batch that this cuts in two as well, where
        the index tells its start and `min_bytes` remain. A first batch larger than `max_bytes`
        comes whole with `min_one_batch`, and not at all without. Raises KafkaError 1 outside of
        [log start, log end].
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
            # Where no batch holds the offset, one before may be it, its base offset damaged.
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
        """All that `read` would find, without a search, for who follows the end of the log.

        None unless `offset` is that of one of the last batches and all fits `max_bytes` (ADR 26).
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
        """How far into the segment batches lie wholly below `max_offset`."""
        if max_offset >= self._log.log_end_offset:
            return segment.size
        return self._segments.bytes_below(segment, max_offset)

    def _next_with_batch(self, segment: Segment, offset: int) -> Segment | None:
        """The next segment with a batch that reaches `offset`.

        Compaction may have taken the last batches of `segment`; if they are there, under damaged
        offsets, CorruptLogError says so.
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
        """What a producer sent in its epoch before the first batch that its state has."""
        return earlier_batches(self._segments.all, producer)

    def end_of_read(self, offset: int, size: int) -> int:
        """An offset behind the batches that a read of `size` bytes from `offset` has found: where
        the next entry of the index leads, or the segment's end.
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
        """Aborted transactions that overlap [from, to), in no order that readers may rely on."""
        found: list[AbortedTransaction] = []
        for segment in self._segments.with_aborted_transactions(from_offset):
            entries = verified_aborted_transactions(self._segments.all, segment, self._snapshots)
            first = bisect_left(entries, from_offset, key=attrgetter("last_offset"))
            for at in range(first, len(entries)):
                entry = entries[at]
                if entry.first_offset < to_offset:
                    found.append(entry)
                if entry.last_stable_offset >= to_offset:
                    # What was aborted later began at or after this.
                    return found
        return found

    def load_timestamps(self, until: int | None) -> Steps[None]:
        """Read the times of the segments that a search for `until` (ms) passes, or of all.

        After a start none is known, and each takes a few reads: a search does them here, in steps.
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
        """The first record at or after `timestamp` (ms), below `max_offset`."""
        found = first_at_or_after(self._segments.all, timestamp, self._log.log_start_offset)
        return found if found is not None and found.offset < max_offset else None

    def max_timestamp_entry(self) -> RecordPosition | None:
        """The first record with the largest timestamp of the log; None without timestamps."""
        return latest(self._segments.all)


def _without_cut_batch(segment: Segment, position: int, size: int, min_bytes: int) -> int:
    """How many of the `size` bytes from `position` are worth sending: not the batch that ends
    beyond them, if the index tells its start and `min_bytes` remain."""
    whole = segment.index.start_of_cut_batch(position + size) - position
    return whole if whole >= min_bytes else size

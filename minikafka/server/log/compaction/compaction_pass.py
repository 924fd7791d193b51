"""One pass of compaction over one log (`cleanup.policy=compact`).

First the dirty part of the log is read into a map from each key to its newest offset. Then the log
is read from its start and written anew without what is superseded, a group of segments at a time:
small neighbours become one segment. The active segment is never touched.

The work is cut into steps of a fraction of a millisecond, so that the loop can serve requests
between them: the generators here yield after each, with the bytes that were read or written. The
log may change meanwhile: appends are no concern, but a pass whose segments were cut or deleted is
given up, and nothing has happened.

Kafka's rules (measured on its 4.3): the newest record of each key stays; a tombstone stays until
its delete horizon; the last batch of each active producer stays, if need be empty, for it has the
producer's sequence; aborted data goes, see `cleaned_transactions`. Here the last batch of each
new segment stays as well: it says where the segment ends.
"""

import struct
from collections.abc import Callable, Generator, Iterator
from itertools import pairwise
from typing import Protocol

from minikafka.records.batch import HEADER_BYTES, NO_TIMESTAMP, BatchHeader
from minikafka.records.errors import CorruptRecordError
from minikafka.records.varint import MalformedRecordError
from minikafka.runtime.disk import Disk
from minikafka.server.log.batches import NoBatchError
from minikafka.server.log.compaction.batch_filter import (
    Retained,
    empty_batch,
    expiring_marker,
    filter_batch,
)
from minikafka.server.log.compaction.batch_reader import read_batch, records_of
from minikafka.server.log.compaction.cleaned_segment import CleanedSegmentWriter
from minikafka.server.log.compaction.cleaned_transactions import CleanedTransactionMetadata
from minikafka.server.log.compaction.dirty_range import DirtySpan
from minikafka.server.log.compaction.offset_map import LiveOffsets, OffsetMap
from minikafka.server.log.compaction.record_positions import record_offsets
from minikafka.server.log.compaction.segment_groups import Group, group_segments
from minikafka.server.log.errors import LogChangedError
from minikafka.server.log.partition_log import PartitionLog
from minikafka.server.log.segment import Segment

_MALFORMED = (CorruptRecordError, MalformedRecordError, IndexError, struct.error)
"""Raised for a batch that does not hold the records that its header promises."""
_NOTHING_KNOWN = LiveOffsets(0, -1)


class Pace(Protocol):
    """How fast a pass may go."""

    def is_over(self, moved_bytes: int) -> bool:
        """After a step that moved so many bytes: whether others must have their turn now."""
        ...

    async def rest(self) -> None:
        """Let others have it."""
        ...


async def compact(
    disk: Disk,
    log: PartitionLog,
    span: DirtySpan,
    offsets: OffsetMap,
    *,
    wall_ms: int,
    pace: Pace,
    is_open: Callable[[], bool],
) -> int:
    """One pass; returns the new first dirty offset. `offsets` is empty, and is so after a success.

    `is_open` says whether the log is still in use. Raises LogChangedError when the pass was given
    up, CorruptLogError for what cannot be read, MissingExtraError, OSError.
    """
    work = Compaction(disk, log, span, offsets, wall_ms)

    async def walk(steps: Iterator[int]) -> None:
        for moved_bytes in steps:
            if pace.is_over(moved_bytes):
                await pace.rest()
                work.require_unchanged(is_open())

    try:
        await walk(work.build_offset_map())
        await walk(work.find_live_offsets())
        for group in work.groups():
            await walk(work.rewrite(group))
            cleaned = work.cleaned
            assert cleaned is not None, "a group leaves a segment"
            await cleaned.flush()
            work.require_unchanged(is_open())
            work.swap(group)
            await disk.fsync_dir(log.directory)
            work.require_unchanged(is_open())
    finally:
        await work.discard()
    end = offsets.latest_offset + 1
    for _ in offsets.clear():
        if pace.is_over(0):
            await pace.rest()
    return end


class Compaction:
    """The state of a pass. `cleaned` is the segment being written, if one is."""

    def __init__(
        self,
        disk: Disk,
        log: PartitionLog,
        span: DirtySpan,
        offsets: OffsetMap,
        wall_ms: int,
    ) -> None:
        self._disk = disk
        self._log = log
        self._span = span
        self._offsets = offsets
        self._live = _NOTHING_KNOWN
        self._wall_ms = wall_ms
        self._transactions = CleanedTransactionMetadata()
        self._first = log.segments.all[0]
        self._truncation_count = log.segments.truncation_count
        self.cleaned: Segment | None = None

    def require_unchanged(self, is_open: bool) -> None:
        """Raises LogChangedError unless all sealed segments are as they were."""
        segments = self._log.segments
        is_truncated = segments.truncation_count != self._truncation_count
        if not is_open or is_truncated or segments.all[0] is not self._first:
            raise LogChangedError

    # -- reading the dirty part -------------------------------------------------------------------

    def build_offset_map(self) -> Iterator[int]:
        """Find the newest offset of each key from the first dirty offset on, as far as fits."""
        span, offsets, log = self._span, self._offsets, self._log
        transactions = CleanedTransactionMetadata()
        transactions.add_aborted(log.reader.aborted_transactions(span.first_dirty, span.end))
        for segment, next_offset in self._between(span.first_dirty, span.end):
            for position, header in segment.headers():
                batch = yield from read_batch(segment, position, header)
                if header.last_offset < span.first_dirty:
                    continue
                if header.is_control:
                    transactions.on_control_batch_read(header, batch)
                elif not transactions.on_batch_read(header):
                    try:
                        yield from self._put_keys(header, batch)
                    except _MALFORMED as fault:
                        raise segment.corrupt(NoBatchError(position, str(fault))) from fault
                    if offsets.is_full and offsets.latest_offset >= 0:
                        return  # of the last batch not all keys are known: it stays as it is
                offsets.latest_offset = header.last_offset
            offsets.latest_offset = next_offset - 1

    def _put_keys(self, header: BatchHeader, batch: bytes) -> Iterator[int]:
        """The keys of a batch, up to where the map is full: but the first batch fits always."""
        offsets = self._offsets
        data, at = records_of(header, batch)
        for _ in offsets.put_records(data, at, record_offsets(header)):
            if offsets.is_full and offsets.latest_offset >= 0:
                return
            yield 0

    def find_live_offsets(self) -> Iterator[int]:
        """Note where the map's records lie."""
        first, last = self._span.first_dirty, self._offsets.latest_offset
        self._live = LiveOffsets(first, last, only_newest=not self._offsets.has_older_offsets)
        for offsets in self._offsets.newest_offsets():
            self._live.add(offsets)
            yield 0

    # -- writing anew -----------------------------------------------------------------------------

    def groups(self) -> Iterator[Group]:
        """The segments to be written anew."""
        end = min(self._offsets.latest_offset + 1, self._span.end)
        segments = self._between(0, end)
        yield from group_segments(segments, self._log.settings)

    def rewrite(self, group: Group) -> Iterator[int]:
        """Write `cleaned` from the segments of a group."""
        log = self._log
        first, _ = group[0]
        interval = log.settings.index_interval_bytes
        writer = CleanedSegmentWriter(self._disk, log.directory, first, interval)
        cleaned = self.cleaned = writer.segment
        last = next((segment for segment, _ in reversed(group) if segment.size), first)
        for segment, end in group:
            self._transactions.add_aborted(
                log.reader.aborted_transactions(segment.base_offset, end)
            )
            for position, header in segment.headers():
                try:
                    retained = yield from self._retain(segment, position, header)
                except _MALFORMED as fault:
                    raise segment.corrupt(NoBatchError(position, str(fault))) from fault
                is_last = segment is last and position + header.size_bytes == segment.size
                if retained is not None:
                    yield from writer.add(header.last_offset, *retained)
                elif is_last or self._is_last_of_producer(header):
                    yield from writer.add(header.last_offset, NO_TIMESTAMP, empty_batch(header))
        yield writer.write()
        cleaned.transaction_index.replace(self._transactions.transaction_index)
        self._transactions.transaction_index = []
        cleaned.write_indexes()

    def swap(self, group: Group) -> None:
        """Put `cleaned`, which is durable, into the place of its group."""
        assert self.cleaned is not None, "written by `rewrite`"
        old = [segment for segment, _ in group]
        segment = self._log.replace_segments(old, self.cleaned)
        if old[0] is self._first:
            self._first = segment
        self.cleaned = None

    async def discard(self) -> None:
        """Remove what was written and has not come into the log."""
        cleaned, self.cleaned = self.cleaned, None
        if cleaned is not None:
            cleaned.close()
            await self._disk.remove(cleaned.files.existing())

    def _retain(
        self, segment: Segment, position: int, header: BatchHeader
    ) -> Generator[int, None, Retained | None]:
        """What stays of a batch; None if nothing does."""
        # The map leaves out markers and aborted records, and transactions must see all batches.
        live = _NOTHING_KNOWN if header.is_transactional or header.is_control else self._live
        # Only in the dirty part has the map's pass checked the CRC, which covers the header.
        is_checked = segment.base_offset >= self._span.first_dirty
        if is_checked and live.are_superseded(header.base_offset, header.last_offset):
            yield HEADER_BYTES
            return None
        batch = yield from read_batch(segment, position, header)
        wall_ms = self._wall_ms
        horizon_ms = wall_ms + self._log.settings.delete_retention_ms
        if header.is_control:
            return self._keep_marker(header, batch, horizon_ms)
        if self._transactions.on_batch_read(header) or not header.record_count:
            return None
        if header.last_offset > self._offsets.latest_offset:
            return header.max_timestamp, batch
        return (
            yield from filter_batch(
                header, batch, self._offsets, live, wall_ms=wall_ms, horizon_ms=horizon_ms
            )
        )

    def _keep_marker(self, header: BatchHeader, batch: bytes, horizon_ms: int) -> Retained | None:
        is_needless = self._transactions.on_control_batch_read(header, batch)
        if not header.record_count:
            return None
        if is_needless and not header.has_delete_horizon:
            return expiring_marker(header, batch, horizon_ms)
        if is_needless and header.base_timestamp <= self._wall_ms:
            return None
        return header.max_timestamp, batch

    def _is_last_of_producer(self, header: BatchHeader) -> bool:
        """Whether a restart would learn a producer's sequence, or its epoch, from this batch."""
        entry = self._log.producers.entries.get(header.producer_id)
        if entry is None:
            return False
        if entry.last_offset >= 0:
            return header.last_offset == entry.last_offset
        return header.is_control and header.producer_epoch == entry.epoch

    # -- the segments of a pass -------------------------------------------------------------------

    def _between(self, start: int, end: int) -> list[tuple[Segment, int]]:
        """(segment, base offset of the next one) of those that hold offsets from start to end."""
        return [
            (segment, following.base_offset)
            for segment, following in pairwise(self._log.segments.all)
            if following.base_offset > start and segment.base_offset < end
        ]

"""Decides whether restored segments fit the log that has continued without them.

Each check returns the reason why they do not, as the end of a sentence, or "" if they fit.

A restored value is wrong if its tombstone has expired. That is impossible if no later record is
missing. Otherwise, compaction must not have expired anything since the loss. The files may also
come from an older backup, so the last record before the first missing one must be younger than
`delete.retention.ms`. Tombstones are not kept while a loss can be undone, because most lost files
never come back, so they would stay forever.

See docs/design/replication.md#files-that-come-back.
"""

from collections.abc import Collection, Iterator, Sequence
from contextlib import closing, suppress
from typing import NamedTuple

from minikafka.protocol.ids import NO_EPOCH
from minikafka.records.batch import NO_TIMESTAMP, BatchHeader, walk
from minikafka.runtime.slices import Steps
from minikafka.server.log.formats.batches import NoBatchError, walk_headers
from minikafka.server.log.formats.indexes import OffsetIndex
from minikafka.server.log.formats.markers import read_marker
from minikafka.server.log.formats.segment_files import INDEX_SUFFIX
from minikafka.server.log.segments.scan_past_damage import Damage, WholeBatch, scan_with_pauses
from minikafka.server.log.segments.segment import Segment

_OVERLAP = "they overlap newer records"
_OUTCOME = "they could change the outcome of a transaction of producer {}"


class Circumstances(NamedTuple):
    """What is known about a log with restored files.

    `gap_starts` lists its `.gap` files. `is_compacted` is true if compaction may have removed
    records, and `has_expired` if it has removed tombstones or markers since the loss. It cannot
    have removed those that were written after `retained_since_ms`.
    """

    is_only_copy: bool
    is_compacted: bool
    retained_since_ms: int
    gap_starts: Collection[int] = ()
    has_expired: bool = False


class RestoredBatches:
    """A summary of the restored segments, which `read` builds.

    `fault` says why they are not whole, and `is_torn` is true if they end inside a batch.
    `open_producers` have an open transaction at `end_offset`. `first_outcomes` tells for each
    producer whether its first marker among the lost offsets is a commit.
    """

    def __init__(self, lost: range, known: Circumstances) -> None:
        self._lost = lost
        self._known = known
        self.end_offset = -1
        self.fault = ""
        self.is_torn = False
        self.epoch = NO_EPOCH
        self.newest_ms = NO_TIMESTAMP
        self.open_producers: set[int] = set()
        self.first_outcomes: dict[int, bool] = {}

    def read(self, segment: Segment) -> Steps[None]:
        """Verify and add the next segment."""
        if self.end_offset >= 0:
            is_gap = self.end_offset in self._known.gap_starts
            self._continue_at(segment.base_offset, may_skip=is_gap and not self.is_torn)
        self.end_offset = segment.base_offset
        with closing(segment):
            read = segment.open_file().pread
            for part in scan_with_pauses(read, 0, segment.size, segment.base_offset):
                if isinstance(part, WholeBatch):
                    self._add(segment, part)
                elif isinstance(part, Damage):
                    self.is_torn |= part.is_torn
                    if not part.is_torn:
                        self.fault = self.fault or f"they are corrupt at offset {self.end_offset}"
                yield

    def _continue_at(self, offset: int, *, may_skip: bool) -> None:
        if offset < self.end_offset:
            self.fault = self.fault or f"they overlap each other at offset {offset}"
        elif (offset > self.end_offset and not may_skip) or self.is_torn:
            self.fault = self.fault or _incomplete(self.end_offset)

    def _add(self, segment: Segment, batch: WholeBatch) -> None:
        header = batch.header
        self._continue_at(header.base_offset, may_skip=self._known.is_compacted)
        if header.partition_leader_epoch < self.epoch:
            self.fault = self.fault or f"they are corrupt at offset {header.base_offset}"
        self.end_offset, self.epoch = header.next_offset, header.partition_leader_epoch
        self.newest_ms = max(self.newest_ms, header.max_timestamp)
        if header.is_control:
            self.open_producers.discard(header.producer_id)
            if header.base_offset >= self._lost.start:
                is_commit = not is_abort_marker(segment, batch.position, header)
                self.first_outcomes.setdefault(header.producer_id, is_commit)
        elif header.is_transactional:
            self.open_producers.add(header.producer_id)


def hazard_at_start(
    restored: RestoredBatches, newer: Sequence[Segment], known: Circumstances
) -> Steps[str]:
    """Check the segments that precede `newer`, with which the log has started since a skip."""
    end, start = restored.end_offset, newer[0].base_offset
    if end > start:
        return _OVERLAP
    if restored.is_torn or (end < start and end not in known.gap_starts):
        return restored.fault or _incomplete(end)
    if fault := (yield from _common_hazard(restored, newer, start, known)):
        return fault
    undecided = set(restored.open_producers)
    for _, _, header in _batches(newer, start):
        if not undecided:
            break
        if header.is_control:
            undecided.discard(header.producer_id)
        elif header.producer_id < 0 and not header.record_count:
            return _OUTCOME.format(min(undecided))  # Its marker may have been lost here.
        yield
    return ""


def hazard_at_end(
    restored: RestoredBatches, filler: bytes, newer: Sequence[Segment], known: Circumstances
) -> Steps[str]:
    """Check the segments that would replace `filler`, which the segments `newer` follow."""
    end, start = restored.end_offset, filler_end(filler)
    for _, header in walk(filler):
        producer_id = header.producer_id
        is_aborted = restored.first_outcomes.get(producer_id) is False
        if header.is_control and (not is_aborted or producer_id in restored.open_producers):
            return _OUTCOME.format(producer_id)
    if end < start or (restored.is_torn and newer):
        return restored.fault or _incomplete(end)
    if newer and end > max(start, newer[0].base_offset):
        return _OVERLAP
    if fault := (yield from _common_hazard(restored, newer, start, known)):
        return fault
    undecided = set(restored.open_producers)
    for segment, position, header in _batches(newer, start):
        if not undecided:
            break
        if header.producer_id in undecided:
            # A restart raises the leader epoch, so such a marker has come back with the files.
            is_original = header.is_control and header.partition_leader_epoch == restored.epoch
            if not (is_original or is_abort_marker(segment, position, header)):
                return _OUTCOME.format(header.producer_id)
            undecided.remove(header.producer_id)
        yield
    return ""


def continues_transaction(
    filler: bytes, restored: Sequence[Segment], later: Sequence[Segment]
) -> Steps[bool]:
    """Return whether `later` continues a transaction that is open in `restored` or at `filler`.

    Those segments were then restored too, because the log's own records have a newer leader epoch,
    and a producer whose transaction it has aborted needs a new producer epoch.
    """
    headers = [header for _, header in walk(filler)]
    leader_epoch = headers[-1].partition_leader_epoch
    aborted = {each.producer_id: each.producer_epoch for each in headers if each.is_control}
    unfinished: dict[int, int] = {}
    for _, _, header in _batches(restored, 0):
        leader_epoch = max(leader_epoch, header.partition_leader_epoch)
        if header.is_control:
            unfinished.pop(header.producer_id, None)
        elif header.is_transactional:
            unfinished[header.producer_id] = header.producer_epoch
        yield
    unfinished |= aborted
    try:
        for _, _, header in _batches(later if unfinished else (), 0):
            if header.partition_leader_epoch > leader_epoch:
                break
            has_records = header.record_count and not header.is_control
            if has_records and unfinished.get(header.producer_id) == header.producer_epoch:
                return True
            yield
    finally:
        close_all(later)
    return False


def _common_hazard(
    restored: RestoredBatches, newer: Sequence[Segment], start: int, known: Circumstances
) -> Steps[str]:
    if not known.is_only_copy:
        return "the partition now has other replicas"
    if restored.fault:
        return restored.fault
    for _, _, header in _batches(newer, start):
        if header.partition_leader_epoch < restored.epoch:
            return "they were written by a later leader than the newer records"
        break
    if known.is_compacted and (yield from _may_lack_deletion(restored, newer, start, known)):
        return "compaction may have removed a tombstone or an abort marker that applies to them"
    return ""


def _may_lack_deletion(
    restored: RestoredBatches, newer: Sequence[Segment], start: int, known: Circumstances
) -> Steps[bool]:
    """Return whether a record that is missing from `newer` can have been an expired one.

    The restored files may be from a backup that is older than the loss, so the timestamps must
    rule that out too. A missing record was written after all records that precede it.
    """
    end, newest_ms = start, restored.newest_ms
    for _, _, header in _batches(newer, start):
        if header.base_offset > end or header.record_count <= header.last_offset_delta:
            break
        end, newest_ms = header.next_offset, max(newest_ms, header.max_timestamp)
        yield
    # Compaction leaves the active segment alone.
    is_complete = not newer or end >= newer[-1].base_offset
    return not is_complete and (known.has_expired or newest_ms <= known.retained_since_ms)


def filler_end(filler: bytes) -> int:
    return max(header.next_offset for _, header in walk(filler))


def is_abort_marker(segment: Segment, position: int, header: BatchHeader) -> bool:
    if not header.is_control:
        return False
    marker = read_marker(header, segment.open_file().pread(header.size_bytes, position))
    return marker is not None and not marker.committed


def _batches(segments: Sequence[Segment], start: int) -> Iterator[tuple[Segment, int, BatchHeader]]:
    """Yield the readable batch headers from the offset `start` on, with their positions."""
    for segment in segments:
        for position, header in readable_headers(segment, 0):
            if header.last_offset >= start:
                yield segment, position, header
        segment.close()


def readable_headers(segment: Segment, position: int) -> Iterator[tuple[int, BatchHeader]]:
    """Yield (position, header) from `position` up to the first damage, without reporting that."""
    headers = walk_headers(segment.open_file(), position, segment.size)
    while True:
        found = None
        with suppress(NoBatchError):
            found = next(headers, None)
        if found is None:
            return
        yield found


def seek(segment: Segment, offset: int) -> Steps[tuple[int, int]]:
    """Return the position and the offset at which the readable batches below `offset` end.

    The index may belong to the file that a restored one has replaced, so it is only a hint.
    """
    start, end_offset, base = 0, segment.base_offset, segment.base_offset
    with closing(segment):
        with suppress(FileNotFoundError):
            index = OffsetIndex.decode(segment.files.read(INDEX_SUFFIX))
            relative, position = index.lookup(offset - 1 - base)
            if 0 < position < segment.size:
                found = next(readable_headers(segment, position), None)
                start = position if found and found[1].last_offset == base + relative else 0
        for position, header in readable_headers(segment, start):
            if header.last_offset >= offset:
                break
            start, end_offset = position + header.size_bytes, header.next_offset
            yield
    return start, end_offset


def close_all(segments: Sequence[Segment]) -> None:
    for segment in segments:
        segment.close()


def _incomplete(offset: int) -> str:
    return f"they are incomplete, and lack offset {offset}"

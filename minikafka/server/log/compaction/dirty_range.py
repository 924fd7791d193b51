"""Which part of a compacted log is dirty, and whether a pass over it is due.

    |-- clean: compacted before --|-- dirty: may be compacted --|-- not yet: active, open, young --|
    log start              first dirty                    first uncleanable

How far each log is clean is in `cleaner_offsets`.
"""

from collections.abc import Sequence
from itertools import pairwise

from minikafka.server.log.partition_log import PartitionLog
from minikafka.server.log.segment import Segment
from minikafka.server.settings.kinds import LONG_MAX


class DirtySpan:
    """What a pass over a log would find: offsets `first_dirty` up to `end` (exclusive) are dirty.

    `clean_bytes` lie before, `dirty_bytes` inside. `is_overdue` when `max.compaction.lag.ms` has
    passed for the first dirty record.
    """

    def __init__(self, first_dirty: int) -> None:
        self.first_dirty = self.end = first_dirty
        self.clean_bytes = 0
        self.dirty_bytes = 0
        self.is_overdue = False

    @property
    def dirty_ratio(self) -> float:
        """Dirty bytes of all that a pass would read, 0 to 1."""
        total_bytes = self.clean_bytes + self.dirty_bytes
        return self.dirty_bytes / total_bytes if total_bytes else 0.0


def dirty_span(
    log: PartitionLog, first_dirty: int, *, high_watermark: int, wall_ms: int
) -> DirtySpan:
    """The span of `log` if it is clean up to `first_dirty`."""
    if not log.log_start_offset <= first_dirty <= log.log_end_offset:
        first_dirty = log.log_start_offset
    settings = log.settings
    stable = log.last_stable_offset(high_watermark)
    youngest = wall_ms - settings.min_compaction_lag_ms
    span = DirtySpan(first_dirty)
    dirty = []
    # A segment is cleaned as a whole: one that holds something too young or open is not at all.
    for segment, following in pairwise(log.segments.all):
        if following.base_offset <= first_dirty:
            span.clean_bytes += segment.size
            continue
        if following.base_offset > stable:
            break
        if settings.min_compaction_lag_ms > 0:
            segment.load_timestamps()
            if max(segment.largest.timestamp, segment.written_ms) > youngest:
                break
        span.dirty_bytes += segment.size
        span.end = following.base_offset
        dirty.append(segment)
    lag_ms = max(settings.max_compaction_lag_ms, settings.min_compaction_lag_ms)
    if settings.max_compaction_lag_ms < LONG_MAX and span.dirty_bytes:
        span.is_overdue = _first_timestamp(dirty, wall_ms) < wall_ms - lag_ms
    return span


def is_due(log: PartitionLog, span: DirtySpan) -> bool:
    """Whether a pass is worth it, or overdue."""
    if not span.dirty_bytes:
        return False
    return span.is_overdue or span.dirty_ratio > log.settings.min_cleanable_dirty_ratio


def _first_timestamp(segments: Sequence[Segment], wall_ms: int) -> int:
    """The earliest time at which one of the segments began; now if that is not known."""
    earliest = wall_ms
    for segment in segments:
        segment.load_timestamps()
        if segment.first_timestamp > 0:
            earliest = min(earliest, segment.first_timestamp)
    return earliest

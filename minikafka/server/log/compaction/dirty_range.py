"""Determines which part of a log needs compaction, and whether a compaction pass is due.

    |-- clean: already compacted --|-- dirty: can be compacted --|-- not cleanable yet --|
    log start               first dirty                   first uncleanable

A segment is not cleanable while it is active, extends past the last stable offset, or is younger
than `min.compaction.lag.ms`. `directory_checkpoints` stores each log's first dirty offset.
"""

from collections.abc import Sequence
from itertools import pairwise
from math import isnan

from minikafka.runtime.slices import Steps, run_to_completion
from minikafka.server.log.partition_log import PartitionLog
from minikafka.server.log.segments import indexing
from minikafka.server.log.segments.segment import Segment
from minikafka.server.settings.kinds import LONG_MAX
from minikafka.server.settings.topic import TopicSettings


class DirtySpan:
    """The range of a log that needs compaction, from `first_dirty` up to but excluding `end`.

    `clean_bytes` is the size of the log before the range, and `dirty_bytes` is the size of the
    range. `is_overdue` is true if the first dirty record is older than `max.compaction.lag.ms`.
    """

    def __init__(self, first_dirty: int) -> None:
        self.first_dirty = self.end = first_dirty
        self.clean_bytes = 0
        self.dirty_bytes = 0
        self.is_overdue = False

    @property
    def dirty_ratio(self) -> float:
        """The fraction of the bytes before `end` that have not been compacted yet, from 0 to 1."""
        total_bytes = self.clean_bytes + self.dirty_bytes
        return self.dirty_bytes / total_bytes if total_bytes else 0.0


def load_timestamps(log: PartitionLog, first_dirty: int) -> Steps[None]:
    """Load the segment timestamps that `dirty_span` needs, so that it does not read the disk."""
    if log.settings.min_compaction_lag_ms > 0 or log.settings.max_compaction_lag_ms < LONG_MAX:
        for segment in log.segments.from_offset(first_dirty)[:-1]:
            yield from indexing.load_timestamps(segment)


def dirty_span(
    log: PartitionLog, first_dirty: int, *, high_watermark: int, wall_ms: int
) -> DirtySpan:
    """Return the range of a log that can be compacted now, given that the log has been compacted up
    to `first_dirty`.

    The range excludes the active segment, and stops at the first segment that extends past the last
    stable offset or is younger than `min.compaction.lag.ms`.
    """
    if not log.log_start_offset <= first_dirty <= log.log_end_offset:
        first_dirty = log.log_start_offset
    settings = log.settings
    stable = log.last_stable_offset(high_watermark)
    youngest = wall_ms - settings.min_compaction_lag_ms
    span = DirtySpan(first_dirty)
    dirty = []
    # Segments are compacted whole, so any record that is too recent or unstable excludes its
    # segment.
    for segment, following in pairwise(log.segments.all):
        if following.base_offset <= first_dirty:
            span.clean_bytes += segment.size
            continue
        if following.base_offset > stable:
            break
        if settings.min_compaction_lag_ms > 0:
            run_to_completion(indexing.load_timestamps(segment))
            if max(segment.indexes.largest.timestamp, segment.written_ms) > youngest:
                break
        span.dirty_bytes += segment.size
        span.end = following.base_offset
        dirty.append(segment)
    lag_ms = max(settings.max_compaction_lag_ms, settings.min_compaction_lag_ms)
    if settings.max_compaction_lag_ms < LONG_MAX and span.dirty_bytes:
        span.is_overdue = _first_timestamp(dirty, wall_ms) < wall_ms - lag_ms
    return span


def is_due(log: PartitionLog, span: DirtySpan) -> bool:
    """Return whether a log is due for compaction.

    The log is due if it has uncompacted data, and either its dirty ratio exceeds
    `min.cleanable.dirty.ratio` or that data is older than `max.compaction.lag.ms`.
    """
    if not span.dirty_bytes:
        return False
    return span.is_overdue or span.dirty_ratio > _min_dirty_ratio(log)


def is_due_once_rolled(log: PartitionLog, span: DirtySpan) -> bool:
    """Return whether sealing the active segment would make the log due for compaction."""
    active = log.segments.active
    if span.end < active.base_offset:
        return False  # An earlier segment is not cleanable yet.
    dirty_bytes = span.dirty_bytes + active.size
    return dirty_bytes > (span.clean_bytes + dirty_bytes) * _min_dirty_ratio(log)


def _min_dirty_ratio(log: PartitionLog) -> float:
    """Return `min.cleanable.dirty.ratio`. It accepts NaN, which no ratio would ever exceed."""
    default: float = TopicSettings.min_cleanable_dirty_ratio.default
    ratio = log.settings.min_cleanable_dirty_ratio
    return default if isnan(ratio) else ratio


def _first_timestamp(segments: Sequence[Segment], wall_ms: int) -> int:
    """Return the earliest timestamp among the first batches of the given segments.

    Return the current time `wall_ms` if no segment has an earlier timestamp.
    """
    earliest = wall_ms
    for segment in segments:
        run_to_completion(indexing.load_timestamps(segment))
        if segment.indexes.first_timestamp > 0:
            earliest = min(earliest, segment.indexes.first_timestamp)
    return earliest

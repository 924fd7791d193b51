"""Which of the oldest segments may go (cleanup.policy=delete, and DeleteRecords).

Oldest first, stopping at the first that stays: a log has no holes. Never anything that the high
watermark has not passed. The active segment goes only if it holds something, and then an empty one
takes its place.
"""

from collections.abc import Callable, Sequence

from minikafka.runtime.disk import Disk
from minikafka.server.log.segment import Segment
from minikafka.server.log.segment_files import LOG_SUFFIX
from minikafka.server.settings.topic import TopicSettings


def deletable_counts(
    segments: Sequence[Segment],
    *,
    disk: Disk,
    settings: TopicSettings,
    log_start_offset: int,
    log_end_offset: int,
    high_watermark: int,
    wall_ms: int,
    max_count: int,
) -> dict[str, int]:
    """How many segments, counted from the oldest, are to be deleted, by the reason why.

    In Kafka's order: those wholly below the log start offset (whatever the cleanup policy), then by
    `retention.bytes`, then by `retention.ms`. At most `max_count` in all.
    """
    ends = [segment.base_offset for segment in segments[1 : max_count + 1]] + [log_end_offset]
    counts: dict[str, int] = {}

    def take(reason: str, may_go: Callable[[Segment, int], bool]) -> None:
        for count in range(sum(counts.values()), min(len(segments), max_count)):
            segment, end = segments[count], ends[count]
            is_empty_active = count == len(segments) - 1 and segment.size == 0
            if is_empty_active or end > high_watermark or not may_go(segment, end):
                break
            counts[reason] = counts.get(reason, 0) + 1

    def below_log_start(segment: Segment, end: int) -> bool:
        return segment is not segments[-1] and end <= log_start_offset

    take("they are below the log start offset", below_log_start)
    if "delete" not in settings.cleanup_policy:
        return counts
    if settings.retention_bytes >= 0:
        kept = segments[sum(counts.values()) :]
        surplus = sum(segment.size for segment in kept) - settings.retention_bytes

        def beyond_size(segment: Segment, end: int) -> bool:
            nonlocal surplus
            surplus -= segment.size
            return surplus >= 0

        take(f"the log exceeds retention.bytes={settings.retention_bytes}", beyond_size)
    if settings.retention_ms >= 0:

        def too_old(segment: Segment, end: int) -> bool:
            newest_ms = max(largest_timestamp(disk, segment), segment.written_ms)
            return wall_ms - newest_ms > settings.retention_ms

        take(f"they are older than retention.ms={settings.retention_ms}", too_old)
    return counts


def largest_timestamp(disk: Disk, segment: Segment) -> int:
    """The newest timestamp in a segment; when no record has one, the file's modification time."""
    segment.load_timestamps()
    if segment.largest.timestamp >= 0:
        return segment.largest.timestamp
    return disk.stat(segment.files.path(LOG_SUFFIX)).modified_ms

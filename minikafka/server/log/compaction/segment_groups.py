"""Selects the adjacent segments that compaction merges into one segment."""

from collections.abc import Iterator, Sequence

from minikafka.server.log.indexes import OFFSET_ENTRY_BYTES, TIME_ENTRY_BYTES
from minikafka.server.log.segment import MAX_RELATIVE_OFFSET, Segment
from minikafka.server.settings.topic import TopicSettings

GROUP_SEGMENTS_MAX = 16
"""The maximum group size. Renaming more segments would block the event loop for over 1 ms."""

Group = list[tuple[Segment, int]]
"""The segments to merge into one, each paired with the base offset of the following segment."""


def group_segments(
    segments: Sequence[tuple[Segment, int]], settings: TopicSettings
) -> Iterator[Group]:
    """Yield groups of adjacent segments that fit into one segment.

    `segments` holds (segment, next base offset) pairs. As in Kafka, the grouping uses the sizes
    before compaction, so each later pass can merge more segments.
    """
    index_bytes_max = settings.segment_index_bytes
    group: Group = []
    size = offset_index_bytes = time_index_bytes = 0
    for segment, next_offset in segments:
        offsets = len(segment.index) * OFFSET_ENTRY_BYTES
        times = len(segment.time_index) * TIME_ENTRY_BYTES
        segment.forget_indexes()
        size += segment.size
        offset_index_bytes += offsets
        time_index_bytes += times
        if group and (
            len(group) >= GROUP_SEGMENTS_MAX
            or size > settings.segment_bytes
            or offset_index_bytes > index_bytes_max
            or time_index_bytes > index_bytes_max
            or next_offset - 1 - group[0][0].base_offset > MAX_RELATIVE_OFFSET
        ):
            yield group
            group = []
            size, offset_index_bytes, time_index_bytes = segment.size, offsets, times
        group.append((segment, next_offset))
    if group:
        yield group

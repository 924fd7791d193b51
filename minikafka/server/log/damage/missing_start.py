"""Finds out which of the oldest segments of an open log are missing."""

from itertools import pairwise

from minikafka.server.log.partition_log import PartitionLog


def find_removed_start(log: PartitionLog) -> range:
    """Return the log's first offsets, as far as the files of their sealed segments are gone."""
    start, lost = log.log_start_offset, range(0)
    for segment, following in pairwise(log.segments.from_offset(start)):
        if not segment.is_missing():
            break
        lost = range(start, following.base_offset)
    return lost


def offset_after_missing_start(log: PartitionLog) -> int | None:
    """Return the offset that follows the oldest segments, if they are empty and damaged."""
    first, *later = log.segments.from_offset(log.log_start_offset)
    if first.size or not first.damage or not later:
        return None
    return next((each for each in later if each.size), later[-1]).base_offset

"""Finds the oldest offsets of an open log if their files are gone, and skips them.

`replication.repair` decides whether any other replica could still supply them. A loss that is found
while the log is opened is skipped by `recovery.losses.only_copy` instead.

See docs/design/replication.md#partitions-with-one-replica.
"""

from itertools import pairwise

from minikafka.server.log.partition_log import PartitionLog
from minikafka.server.log.recovery.losses.only_copy import report_lost_start


def offset_after_missing_start(log: PartitionLog) -> int | None:
    """Return the offset that follows the oldest segments, if they are empty and damaged."""
    first, *later = log.segments.from_offset(log.log_start_offset)
    if first.size or not first.damage or not later:
        return None
    return next((each for each in later if each.size), later[-1]).base_offset


def find_removed_start(log: PartitionLog) -> range:
    """Return the log's first offsets, as far as the files of their sealed segments are gone."""
    start, lost = log.log_start_offset, range(0)
    for segment, following in pairwise(log.segments.from_offset(start)):
        if not segment.is_missing():
            break
        lost = range(start, following.base_offset)
    return lost


def skip_lost_start(log: PartitionLog, lost: range) -> None:
    """Report that the partition's only replica has lost its oldest offsets, and skip them.

    Their segments are dropped at once, or retention would delete the files if they came back.
    """
    pending = log.segments.pending
    pending.finish()  # A log that cannot change must not get a note of the loss.
    with pending.changing():
        report_lost_start(log.segments.active.files.disk, log.directory, lost)
        log.marks.add_skipped(lost)
    log.delete_segments_below(lost.stop)
    log.lost_offsets = [*log.lost_offsets, lost]

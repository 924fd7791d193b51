"""Says whether an open log is damaged, and reports the damage that its readers meet.

The code that finds a fault calls `Segment.mark_damaged`. The log itself stays open, and serves its
other batches.
"""

from minikafka.server.log.errors import CorruptLogError
from minikafka.server.log.formats.batches import NoBatchError
from minikafka.server.log.formats.segment_files import LOG_SUFFIX
from minikafka.server.log.partition_log import PartitionLog


def damage_of(log: PartitionLog) -> str:
    """Return the path and the fault of the first damaged segment that still matters, or ""."""
    found = log.segments.first_damaged(log.damage_matters_from())
    return f"{found.files.path(LOG_SUFFIX)}: {found.damage}" if found else ""


def mark_unreadable(log: PartitionLog, offset: int, error: OSError) -> CorruptLogError:
    """Mark the segment that holds an offset as damaged, and return the error to raise."""
    return log.segments.at(offset).mark_damaged(NoBatchError(0, str(error)))


def missing_offset_error(log: PartitionLog, offset: int) -> CorruptLogError:
    """Return the error for a missing offset, for a caller that knows its log has no gaps."""
    segment = log.segments.at(offset)
    return CorruptLogError(segment.open_file().path, segment.size, f"offset {offset} is missing")

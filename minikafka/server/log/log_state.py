"""The offsets of a log, as its parts see them and as its directory stores them."""

from typing import NamedTuple, Protocol


class LogState(Protocol):
    """The read-only view that the parts of a `PartitionLog` have of it."""

    @property
    def log_start_offset(self) -> int: ...

    @property
    def log_end_offset(self) -> int: ...

    async def flush(self) -> int: ...


class LogOffsets(NamedTuple):
    """The checkpointed offsets of one log. The defaults describe a new log."""

    recovery_point: int = 0
    log_start_offset: int = 0
    high_watermark: int = 0
    first_dirty: int = 0

    @classmethod
    def of_restarted_log(cls, offset: int) -> LogOffsets:
        """Return the offsets of a log that deletes all its data and restarts at `offset`.

        Until the next flush, a power failure can bring back the old log, a part of it or no segment
        at all. Recovery must not take that for a loss of flushed records, so the recovery point
        is 0.
        """
        return cls(0, offset, offset, offset)

"""The state of a log that `PartitionLog` shares with its appender, reader and flush tracker."""

from collections.abc import Callable
from typing import Any, Protocol


class LogState(Protocol):
    """The attributes of a partition's log that its appender, reader and flush tracker need.

    They are documented in `PartitionLog`.
    """

    topic: str
    partition: int
    log_start_offset: int
    log_end_offset: int
    recovery_point: int
    on_flush_due: Callable[[Any], None] | None

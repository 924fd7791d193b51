"""What the parts of a log share: where it stands, and whom to tell that a flush is due."""

from collections.abc import Callable
from typing import Any, Protocol


class LogState(Protocol):
    """The part of `PartitionLog` that its own parts know; the fields are described there."""

    topic: str
    partition: int
    log_start_offset: int
    log_end_offset: int
    recovery_point: int
    on_flush_due: Callable[[Any], None] | None

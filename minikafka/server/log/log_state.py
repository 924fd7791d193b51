"""The state of a log that `PartitionLog` shares with its appender, reader and flush tracker."""

from collections.abc import Callable
from typing import Any, Protocol

from minikafka.server.settings.topic import TopicSettings


class LogState(Protocol):
    """The attributes of a partition's log that its appender, reader and flush tracker need.

    They are documented in `PartitionLog`.
    """

    topic: str
    partition: int
    settings: TopicSettings
    log_start_offset: int
    log_end_offset: int
    may_have_gaps: bool
    recovery_point: int
    on_flush_due: Callable[[Any], None] | None

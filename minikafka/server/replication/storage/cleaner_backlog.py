"""What the log cleaner has left to do, for the metrics."""

from dataclasses import dataclass, field

from minikafka.server.log.partition_log import PartitionLog


@dataclass(slots=True)
class CleanerBacklog:
    """The findings of the log cleaner's latest checks.

    `dirty_ratios` covers each log that can be compacted, whether or not it is due. `last_run_ms` is
    the time on the `AgeClock` at which the cleaner last looked for work or began a pass. It is None
    if the cleaner has not been started.
    """

    dirty_ratios: dict[PartitionLog, float] = field(default_factory=dict)
    last_run_ms: float | None = None

    @property
    def max_dirty_percent(self) -> int:
        return int(100 * max(self.dirty_ratios.values(), default=0))

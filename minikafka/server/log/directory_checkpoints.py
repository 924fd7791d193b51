"""The offsets that a log directory keeps for each of its logs, and when they must be durable.

recovery-point-offset-checkpoint    below it all is flushed: where recovery begins
log-start-offset-checkpoint         where logs start that do not start at 0
replication-offset-checkpoint       high watermarks
"""

from collections.abc import Iterable, Mapping

from minikafka.protocol.types import TopicPartition
from minikafka.runtime.disk import Disk
from minikafka.server.log.checkpoints import HIGH_WATERMARKS, LOG_START_OFFSETS, RECOVERY_POINTS
from minikafka.server.log.offset_checkpoint import OffsetCheckpoint
from minikafka.server.log.partition_log import PartitionLog


class DirectoryCheckpoints:
    """The checkpoints of the open `logs` in `path`. `high_watermarks` are those of the last run."""

    def __init__(self, disk: Disk, path: str, logs: Mapping[TopicPartition, PartitionLog]) -> None:
        self._logs = logs
        self.recovery_points = OffsetCheckpoint(disk, path, RECOVERY_POINTS)
        self.log_start_offsets = OffsetCheckpoint(disk, path, LOG_START_OFFSETS)
        self._high_watermarks = OffsetCheckpoint(disk, path, HIGH_WATERMARKS)
        self.high_watermarks = self._high_watermarks.offsets

    def had_records(self, topic: str, partition: int) -> bool:
        """Whether a log of this partition has been flushed here, though it may be gone by now."""
        return self.recovery_points.offsets.get((topic, partition), 0) > 0

    def forget(self, topic: str, partition: int, *, durably: bool = False) -> None:
        """What the checkpoints say of a partition is void: its log was another topic's.

        `durably` before a new log of that name is made: a crash must not give it the beginning of
        the other one.
        """
        self.high_watermarks.pop((topic, partition), None)
        for checkpoint in (self.log_start_offsets, self.recovery_points):
            if durably:
                checkpoint.forget_now((topic, partition))
            else:
                checkpoint.forget((topic, partition))

    async def lower(self, key: TopicPartition, recovery_point: int, log_start_offset: int) -> None:
        """Return when the files promise no more than this of a log that is to be truncated."""
        # Again if they were written meanwhile, by `write_recovery_points`: the log is not cut yet.
        while self.recovery_points.exceeds(key, recovery_point) or self.log_start_offsets.exceeds(
            key, log_start_offset
        ):
            await self.recovery_points.lower(key, recovery_point)
            await self.log_start_offsets.lower(key, log_start_offset)

    async def write_recovery_points(self) -> None:
        """Checkpoint how far each log is flushed (each 60 s in Kafka)."""
        points = {key: log.recovery_point for key, log in self._logs.items()}
        await self.recovery_points.write(points)

    async def write_log_start_offsets(self) -> None:
        """Checkpoint where each log starts (each 60 s in Kafka).

        Kafka leaves out those that start with their first segment. But a loss of power may bring
        back segments that have just been deleted.
        """
        starts = {key: log.log_start_offset for key, log in self._logs.items()}
        await self.log_start_offsets.write({key: at for key, at in starts.items() if at})

    async def keep_log_starts(self, partitions: Iterable[TopicPartition]) -> None:
        """Return when no crash brings back records below the present starts of these logs."""
        wanted, durable = list(partitions), self.log_start_offsets.durable
        while any(
            self._logs[key].log_start_offset > durable.get(key, 0)
            for key in wanted
            if key in self._logs
        ):
            await self.write_log_start_offsets()
            durable = self.log_start_offsets.durable

    async def write_high_watermarks(self, offsets: Mapping[TopicPartition, int]) -> None:
        """Checkpoint the high watermarks (each 5 s in Kafka)."""
        await self._high_watermarks.write(offsets)

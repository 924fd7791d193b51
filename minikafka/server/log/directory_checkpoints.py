"""The checkpoint files in which a log directory stores offsets for each of its logs.

recovery-point-offset-checkpoint    the offset up to which each log has been flushed
log-start-offset-checkpoint         the start offset of each log that does not start at 0
replication-offset-checkpoint       the high watermarks
"""

from collections.abc import Iterable, Mapping

from minikafka.protocol.types import TopicPartition
from minikafka.runtime.disk import Disk
from minikafka.server.log.checkpoints import HIGH_WATERMARKS, LOG_START_OFFSETS, RECOVERY_POINTS
from minikafka.server.log.offset_checkpoint import OffsetCheckpoint
from minikafka.server.log.partition_log import PartitionLog


class DirectoryCheckpoints:
    """The recovery point, log start offset and high watermark checkpoint files of one log
    directory.

    `high_watermarks` holds the values that were read at startup.
    """

    def __init__(self, disk: Disk, path: str, logs: Mapping[TopicPartition, PartitionLog]) -> None:
        self._logs = logs
        self.recovery_points = OffsetCheckpoint(disk, path, RECOVERY_POINTS)
        self.log_start_offsets = OffsetCheckpoint(disk, path, LOG_START_OFFSETS)
        self._high_watermarks = OffsetCheckpoint(disk, path, HIGH_WATERMARKS)
        self.high_watermarks = self._high_watermarks.offsets

    def had_records(self, topic: str, partition: int) -> bool:
        """Return whether the checkpoint shows that records of the partition were flushed in this
        directory.

        The result can be true even if the partition's log no longer exists.
        """
        return self.recovery_points.offsets.get((topic, partition), 0) > 0

    def forget(self, topic: str, partition: int, *, durably: bool = False) -> None:
        """Drop the checkpointed offsets of a partition whose log has been deleted.

        If `durably` is true, the recovery point and log start offset are also removed from their
        files immediately. Pass it before creating a new log with the same name. Otherwise, after a
        crash, the new log could inherit the old log's start offset.
        """
        self.high_watermarks.pop((topic, partition), None)
        for checkpoint in (self.log_start_offsets, self.recovery_points):
            if durably:
                checkpoint.forget_now((topic, partition))
            else:
                checkpoint.forget((topic, partition))

    async def lower(self, key: TopicPartition, recovery_point: int, log_start_offset: int) -> None:
        """Lower a log's checkpointed recovery point and log start offset to at most the given
        values.

        Call this before truncating the log.
        """
        # Repeat if a periodic checkpoint raised the offsets again, as the log is not truncated yet.
        while self.recovery_points.exceeds(key, recovery_point) or self.log_start_offsets.exceeds(
            key, log_start_offset
        ):
            await self.recovery_points.lower(key, recovery_point)
            await self.log_start_offsets.lower(key, log_start_offset)

    async def write_recovery_points(self) -> None:
        """Write the recovery point of each log to disk. Kafka does this every 60 seconds."""
        points = {key: log.recovery_point for key, log in self._logs.items()}
        await self.recovery_points.write(points)

    async def write_log_start_offsets(self) -> None:
        """Write the start offset of each log to disk. Kafka does this every 60 seconds.

        Kafka omits logs that start at the base of their first segment. minikafka includes them,
        because a power failure may restore recently deleted segments.
        """
        starts = {key: log.log_start_offset for key, log in self._logs.items()}
        await self.log_start_offsets.write({key: at for key, at in starts.items() if at})

    async def keep_log_starts(self, partitions: Iterable[TopicPartition]) -> None:
        """Write the start offsets of the given logs to disk, so that deleted records do not
        reappear after a crash.
        """
        wanted, durable = list(partitions), self.log_start_offsets.durable
        while any(
            self._logs[key].log_start_offset > durable.get(key, 0)
            for key in wanted
            if key in self._logs
        ):
            await self.write_log_start_offsets()
            durable = self.log_start_offsets.durable

    async def write_high_watermarks(self, offsets: Mapping[TopicPartition, int]) -> None:
        """Write the high watermarks to disk. Kafka does this every 5 seconds."""
        await self._high_watermarks.write(offsets)

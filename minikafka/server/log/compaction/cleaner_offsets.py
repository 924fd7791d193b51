"""Tracks how far each log in a directory has been compacted, in `cleaner-offset-checkpoint`."""

from collections.abc import Mapping

from minikafka.protocol.types import TopicPartition
from minikafka.runtime.disk import Disk
from minikafka.server.log.checkpoints import CLEANER_OFFSETS
from minikafka.server.log.offset_checkpoint import OffsetCheckpoint
from minikafka.server.log.partition_log import PartitionLog


class CleanerOffsets:
    """The first dirty (not yet compacted) offset of each log in one log directory.

    A checkpoint entry from the previous run applies only to the first log that is opened under that
    name. A recreated topic or a truncated log is entirely dirty, and so is a log without an entry.
    `compacted` is the set of partitions that had an entry at startup.
    """

    def __init__(
        self, disk: Disk, directory: str, open_logs: Mapping[TopicPartition, PartitionLog]
    ) -> None:
        self._open_logs = open_logs
        self._checkpoint = OffsetCheckpoint(disk, directory, CLEANER_OFFSETS)
        self.compacted = frozenset(self._checkpoint.offsets)
        # These are the checkpoint entries that have not been used since startup.
        self._from_last_run = dict(self._checkpoint.offsets)
        # Maps each log to its first dirty offset and its truncation count at that time.
        self._clean: dict[PartitionLog, tuple[int, int]] = {}

    def first_dirty(self, log: PartitionLog) -> int:
        """Return the first offset of `log` that has not been compacted.

        Return 0 if the log has never been compacted or has been truncated since its last
        compaction.
        """
        if log not in self._clean:
            known = self._from_last_run.pop((log.topic, log.partition), 0)
            self._clean[log] = (known, log.segments.truncation_count)
        offset, truncation_count = self._clean[log]
        return offset if truncation_count == log.segments.truncation_count else 0

    async def record_gaps(self, log: PartitionLog) -> None:
        """Record durably that `log` may have offset gaps, so that recovery accepts them.

        Call this before compacting the log, or before replicating from a leader that has compacted
        it.
        """
        key, checkpoint = (log.topic, log.partition), self._checkpoint
        # The two differ while a write is in progress, and after one has failed.
        if key not in checkpoint.offsets or key not in checkpoint.durable:
            await self.advance(log, self.first_dirty(log))
        log.may_have_gaps = True

    async def advance(self, log: PartitionLog, first_dirty: int) -> None:
        """Record durably that `log` has been compacted up to `first_dirty`."""
        self._clean[log] = (first_dirty, log.segments.truncation_count)
        open_logs = self._open_logs
        self._clean = {
            log: known
            for log, known in self._clean.items()
            if open_logs.get((log.topic, log.partition)) is log
        }
        offsets = {key: offset for key, offset in self._from_last_run.items() if key in open_logs}
        for known, (offset, _) in self._clean.items():
            offsets[known.topic, known.partition] = offset
        await self._checkpoint.write(offsets)

"""How far the logs of one directory are clean: `cleaner-offset-checkpoint`, in Kafka's format."""

from collections.abc import Mapping

from minikafka.protocol.types import TopicPartition
from minikafka.runtime.disk import Disk
from minikafka.server.log.checkpoints import CLEANER_OFFSETS
from minikafka.server.log.offset_checkpoint import OffsetCheckpoint
from minikafka.server.log.partition_log import PartitionLog


class CleanerOffsets:
    """How far the logs of one directory are clean, and which have been compacted at all.

    What the checkpoint says of a log is believed once, for the log that is open then: neither a
    topic made anew under the same name nor a log that was truncated afterwards is clean. A log
    without an entry is dirty from its start. `compacted` are those that had one at the start.
    """

    def __init__(
        self, disk: Disk, directory: str, open_logs: Mapping[TopicPartition, PartitionLog]
    ) -> None:
        self._open_logs = open_logs
        self._checkpoint = OffsetCheckpoint(disk, directory, CLEANER_OFFSETS)
        self.compacted = frozenset(self._checkpoint.offsets)
        # Of logs that nobody has asked for since the start.
        self._from_last_run = dict(self._checkpoint.offsets)
        # Log → (its first dirty offset, its truncation count then).
        self._clean: dict[PartitionLog, tuple[int, int]] = {}

    def first_dirty(self, log: PartitionLog) -> int:
        """The offset from which on `log` is dirty."""
        if log not in self._clean:
            known = self._from_last_run.pop((log.topic, log.partition), 0)
            self._clean[log] = (known, log.segments.truncation_count)
        offset, truncation_count = self._clean[log]
        return offset if truncation_count == log.segments.truncation_count else 0

    async def record_gaps(self, log: PartitionLog) -> None:
        """A pass over `log` begins, or its leader has had one: recovery must know, durably, that
        offsets may be missing from it.
        """
        if (log.topic, log.partition) not in self._checkpoint.offsets:
            await self.advance(log, self.first_dirty(log))
        log.may_have_gaps = True

    async def advance(self, log: PartitionLog, first_dirty: int) -> None:
        """Record, durably, that `log` is clean up to `first_dirty`."""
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

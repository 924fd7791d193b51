"""Keeps the offsets that a log directory stores for each of its logs correct.

recovery-point-offset-checkpoint    the offset up to which each log has been flushed
log-start-offset-checkpoint         the start offsets that DeleteRecords and retention have set
replication-offset-checkpoint       the high watermarks
cleaner-offset-checkpoint           the first dirty offset of each log that may have offset gaps

The files identify a log only by its name. Three rules tie each entry to the right log:

1. The entries are replaced durably before a new or moved log takes the name. Finishing a move, or
   reusing a name immediately, blocks the event loop for up to four flushes.
2. The entries are lowered durably before the log is truncated, and periodic writes cannot raise
   them meanwhile. Opening a log lowers them if they lie beyond the recovered data.
3. The entries stay until the log is deleted, even if it is missing or fails to open. A directory
   with an unrecovered log is not marked as clean. A deleted log's entries are removed in the
   background, so that deletion needs no free space, and its `-delete` directory stays until then.

All but the high watermarks have a checksum. Kafka and earlier releases drop it when they write a
file. If the checksums show that neither has used the directory since, a log that contradicts these
files is damaged (docs/design/replication.md#checkpoint-checksums).

There is no separate file for each partition, because Kafka would not update it, and each periodic
checkpoint would need one fsync per log.

A stored cleaner offset can still be too high. It is reset if it lies beyond the sealed segments, or
if compaction finds a tombstone below it that no pass has seen. Discarding such offsets would make
every restart compact every log again, because the file does not say which version wrote it.

See docs/design/log.md#checkpoints.
"""

import logging
from collections.abc import AsyncIterator, Collection, Iterable, Mapping
from contextlib import ExitStack, asynccontextmanager

from minikafka.protocol.types import TopicPartition
from minikafka.runtime.disk import Disk
from minikafka.server.log.directories.offset_checkpoint import OffsetCheckpoint
from minikafka.server.log.errors import tolerating_shortage
from minikafka.server.log.formats.checkpoints import (
    CLEANER_OFFSETS,
    HIGH_WATERMARKS,
    LOG_START_OFFSETS,
    RECOVERY_POINTS,
    directory_label,
)
from minikafka.server.log.log_state import LogOffsets
from minikafka.server.log.partition_log import PartitionLog
from minikafka.server.log.recovery.losses.loss_detection import Expectations

_LOG = logging.getLogger("minikafka.log")


class DirectoryCheckpoints:
    """The four offset checkpoint files of one log directory. `logs` holds its open logs.

    `has_lost_starts` is true if the start offsets were missing or damaged at startup.
    `gaps_unrecorded` holds the logs for which `Gaps.are_recorded` is not true yet. While
    `are_logs_closing` is set, the logs' recovery points are ahead of their flushed data, so they
    are not saved. The methods that write a file raise `OSError` if the disk fails.
    """

    def __init__(self, disk: Disk, path: str, logs: Mapping[TopicPartition, PartitionLog]) -> None:
        self._logs = logs
        self.recovery_points = OffsetCheckpoint(disk, path, RECOVERY_POINTS)
        self.log_starts = OffsetCheckpoint(disk, path, LOG_START_OFFSETS)
        self._high_watermarks = OffsetCheckpoint(disk, path, HIGH_WATERMARKS)
        self._cleaner = OffsetCheckpoint(disk, path, CLEANER_OFFSETS, directory_label(path))
        # These are in the order of the fields of `LogOffsets`.
        self._files = (self.recovery_points, self.log_starts, self._high_watermarks, self._cleaner)
        self.gaps_unrecorded: set[TopicPartition] = set()
        self.are_logs_closing = False
        starts = self.log_starts
        self.has_lost_starts = starts.is_verified is False or (
            bool(self.recovery_points.is_verified) and not starts.is_verified
        )
        if self.has_lost_starts and starts.offsets:
            # A start offset that is too high would delete records, here and on the followers.
            _LOG.error("%s: ignoring this damaged checkpoint (wrong checksum)", starts.path)
            starts.offsets = {}
        if (cleaner := self._cleaner).is_verified is False:
            # Compaction would skip records, so deleted keys could outlive their tombstones.
            _LOG.error("%s: wrong checksum; compacting these logs from their start", cleaner.path)
            cleaner.offsets = dict.fromkeys(cleaner.offsets, 0)
        # Kafka rewrites this file after each compaction, and the others only once a minute.
        self._compacted_elsewhere = set(cleaner.offsets if cleaner.is_verified is None else ())
        starts.has_checksum, cleaner.has_checksum = True, not self._compacted_elsewhere

    # -- queries ----------------------------------------------------------------------------------

    def offsets_of(self, key: TopicPartition) -> LogOffsets:
        return LogOffsets(*[file.offsets.get(key, 0) for file in self._files])

    def is_trusted(self, key: TopicPartition) -> bool:
        """Return whether the checksums show that no other broker has changed a log's files."""
        return bool(self.recovery_points.is_verified) and key not in self._compacted_elsewhere

    def allow_replay(self, log: PartitionLog) -> bool:
        """Return whether the journal could restore the records of a log after a crash now.

        Unless the log then `is_trusted`, recovery takes a sealed segment that has lost its end for
        a compacted one, and replay cannot fill a gap.
        """
        cleaner = self._cleaner
        return not log.gaps.are_expected(log.settings) or (
            self.recovery_points.has_stored_checksum
            and (cleaner.has_stored_checksum or not cleaner.durable)
        )

    def expectations(self, key: TopicPartition, *, is_only_copy: bool) -> Expectations | None:
        """Return what a log that is about to be opened must contain, or None if that is unknown."""
        if not self.is_trusted(key):
            return None
        saved = self.offsets_of(key)
        start_offset = None if self.has_lost_starts else saved.log_start_offset
        return Expectations(saved.recovery_point, is_only_copy, start_offset=start_offset)

    @property
    def high_watermarks(self) -> Mapping[TopicPartition, int]:
        return self._high_watermarks.offsets

    def first_dirty(self, log: PartitionLog) -> int:
        """Return the first offset of an open log that has not been compacted."""
        return self._cleaner.offsets.get((log.topic, log.partition), 0)

    @property
    def gaps_allowed(self) -> Collection[TopicPartition]:
        """The logs in which recovery must accept missing offsets, whatever their cleanup policy."""
        return self._cleaner.offsets.keys()

    def had_records(self, topic: str, partition: int) -> bool:
        """Return whether the checkpoint shows that records of the partition were flushed in this
        directory.

        The result can be true even if the partition's log no longer exists.
        """
        return self.recovery_points.offsets.get((topic, partition), 0) > 0

    # -- creating, opening, truncating and deleting logs ------------------------------------------

    def replace(self, key: TopicPartition, offsets: LogOffsets, *, gaps_allowed: bool) -> None:
        """Store the offsets of a log that is about to be created in or moved to this directory.

        This blocks until they are durable. A new log with an unused name needs no write.
        """
        self.forget(key)
        for file, offset in zip(self._files, offsets, strict=True):
            # In the cleaner's file, even an offset of 0 differs from having no entry.
            is_cleaner = file is self._cleaner
            if offset or (is_cleaner and gaps_allowed):
                file.offsets[key] = offset
            if file.exceeds(key, -1 if is_cleaner else 0):
                file.write_now()

    def reconcile(self, log: PartitionLog) -> None:
        """Correct the entries of a log that was just opened, before anything is appended to it.

        If data was lost, the records that take its offsets must not count as flushed, committed or
        compacted.
        """
        key = log.topic, log.partition
        flushed_end = self.offsets_of(key).recovery_point
        if (committed := self.high_watermarks.get(key, 0)) > log.log_end_offset:
            _LOG.warning(
                "%s: the log ends at offset %d, but records up to offset %d were committed",
                log.directory,
                log.log_end_offset,
                committed - 1,
            )
        # A power failure can shorten every log, so these are saved together after loading.
        self._high_watermarks.lower(key, log.log_end_offset)
        if self.recovery_points.exceeds(key, log.recovery_point):
            self.recovery_points.lower(key, log.recovery_point)
            self.recovery_points.write_now()
        # The active segment is never compacted, so such an entry may be that of an earlier log.
        if self._cleaner.exceeds(key, log.segments.active.base_offset):
            self._cleaner.lower(key, 0)
            self._cleaner.write_now()
        if _may_have_lost_end(log, flushed_end):
            self.restart_compaction(key)
        log.gaps.are_allowed = key in self._cleaner.durable

    def restart_compaction(self, key: TopicPartition) -> None:
        """Count a whole log as dirty, because its segments may be older than these files.

        Compaction would otherwise skip records, so deleted keys could outlive their tombstones.
        """
        if self._cleaner.exceeds(key, 0):
            self._cleaner.lower(key, 0)
            with tolerating_shortage():  # The log must open, and a later write catches up.
                self._cleaner.write_now()

    def assume_gaps(self, key: TopicPartition) -> None:
        """Accept gaps in a log that is about to be loaded or compacted. This writes no file."""
        self._cleaner.offsets.setdefault(key, 0)

    @asynccontextmanager
    async def lowered(self, key: TopicPartition, limits: LogOffsets) -> AsyncIterator[None]:
        """Lower a log's offsets durably to at most `limits`. Truncate the log inside the block.

        Periodic checkpoints cannot raise the offsets again until the block ends.
        """
        file_limits = list(zip(self._files, limits, strict=True))
        with ExitStack() as stack:
            for file, limit in file_limits:
                stack.enter_context(file.limited(key, limit))
            for file, limit in file_limits:
                if file.exceeds(key, limit):
                    await file.write()
            yield

    def forget(self, key: TopicPartition) -> None:
        """Drop the entries of a log that has left this directory. This does not write the files."""
        for file in self._files:
            file.forget(key)

    def forget_compaction(self, key: TopicPartition) -> None:
        """Drop the cleaner offset of a log that was created anew in another directory.

        Kafka's cleaner dies if two directories have one. This does not write the file.
        """
        self._cleaner.forget(key)

    def retain(self, keys: Collection[TopicPartition]) -> None:
        """Drop the entries of all logs except the given ones. This does not write the files."""
        for file in self._files:
            for key in file.offsets.keys() - keys:
                file.forget(key)

    def write_corrections(self) -> None:
        """Write the files that loading has changed. This blocks, so use it only at startup."""
        for file in self._files:
            _correct(file)

    def correct_cleaner_offsets(self) -> None:
        """Rewrite the cleaner's file if Kafka may fail on it. This blocks.

        It need not wait for the logs, which a node without a quorum never loads.
        """
        _correct(self._cleaner)

    async def write_removals(self) -> None:
        """Rewrite the files that still have entries of logs that have left this directory.

        On a full disk, the entries stay until the next call.
        """
        for file in self._files:
            if file.has_removals:
                with tolerating_shortage():
                    await file.write()

    # -- progress of the open logs ----------------------------------------------------------------

    async def record_gaps(self, log: PartitionLog) -> None:
        """Record durably that `log` may have offset gaps, so that recovery accepts them.

        Call this before compacting the log, or before replicating from a leader that has compacted
        it. The write also covers the other logs with a `compact` policy, in which recovery accepts
        gaps anyway, because one write for each of them would take quadratic time.
        """
        if (log.topic, log.partition) not in self._cleaner.durable:
            for key, other in self._logs.items():
                if "compact" in other.settings.cleanup_policy:
                    self.assume_gaps(key)
            await self.record_compaction(log, self.first_dirty(log))
        log.gaps.are_allowed = True

    async def record_compaction(self, log: PartitionLog, first_dirty: int) -> None:
        """Record durably that `log` has been compacted up to `first_dirty`, if it is still open."""
        self.note_compaction(log, first_dirty)
        await self._cleaner.write()

    def note_compaction(self, log: PartitionLog, first_dirty: int) -> None:
        """Take the first dirty offset of a log for the next write, if the log is still open.

        If a crash comes first, the log is only compacted again.
        """
        key = log.topic, log.partition
        if self._logs.get(key) is log:
            self._cleaner.offsets[key] = first_dirty

    async def write_cleaner_offsets(self) -> None:
        """Write the first dirty offsets to disk, unless the file is up to date."""
        if self._cleaner.is_outdated:
            await self._cleaner.write()

    async def write_recovery_points(self) -> None:
        """Write the recovery point of each log to disk. Kafka does this every 60 seconds."""
        if not self.recovery_points.has_checksum and not self.gaps_unrecorded:
            await self.write_log_start_offsets()  # From now on, they must have a checksum too.
        if not self._cleaner.has_checksum and not self.gaps_unrecorded:
            self._cleaner.has_checksum = True
            await self._cleaner.write()
        await self.write_cleaner_offsets()
        if self.are_logs_closing:
            return
        self.recovery_points.has_checksum = not self.gaps_unrecorded
        self.recovery_points.offsets |= {key: log.recovery_point for key, log in self._logs.items()}
        await self.recovery_points.write()

    async def write_log_start_offsets(self) -> None:
        """Write the start offset of each log to disk. Kafka does this every 60 seconds.

        Kafka omits logs that start at the base of their first segment. minikafka includes them,
        because a power failure may restore recently deleted segments. A skipped start is not
        stored (see `loss_marks`).
        """
        file = self.log_starts
        starts = file.offsets | {key: _final_start(log) for key, log in self._logs.items()}
        file.offsets = {key: offset for key, offset in starts.items() if offset}
        await file.write()

    async def keep_log_starts(self, partitions: Iterable[TopicPartition]) -> None:
        """Write the start offsets of the given logs to disk, so that deleted records do not
        reappear after a crash.
        """
        wanted = list(partitions)
        while any(
            _final_start(self._logs[key]) > self.log_starts.durable.get(key, 0)
            for key in wanted
            if key in self._logs
        ):
            await self.write_log_start_offsets()

    def note_high_watermarks(self, offsets: Mapping[TopicPartition, int]) -> None:
        """Take the current high watermarks of some logs for the next write."""
        self._high_watermarks.offsets.update(
            {key: offset for key, offset in offsets.items() if key in self._logs}
        )

    async def write_high_watermarks(self, offsets: Mapping[TopicPartition, int]) -> None:
        """Write the given and the noted high watermarks. Kafka does this every 5 seconds."""
        self.note_high_watermarks(offsets)
        await self._high_watermarks.write()


def _correct(file: OffsetCheckpoint) -> None:
    if file.is_outdated:
        try:
            file.write_now()
        except OSError as error:
            # The node must start. If the fault lasts, a periodic write will report it.
            _LOG.warning("postponed the correction of a checkpoint file: %s", error)


def _final_start(log: PartitionLog) -> int:
    return log.marks.final_start(log.log_start_offset)


def _may_have_lost_end(log: PartitionLog, flushed_end: int) -> bool:
    """Return whether loading may have added a segment because the files ended too early."""
    is_marked = any(segment.damage for segment in log.segments.all[-2:])
    return is_marked or any(lost.stop >= flushed_end for lost in log.lost_offsets)

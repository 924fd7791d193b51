"""One partition's log: append at the end, read from anywhere, truncate, delete what is old, flush.

`PartitionLog` has the parts that Kafka's UnifiedLog has: the segments, the leader epoch cache, the
producer state with its snapshots; and a reader, and what is not flushed yet. It keeps them in step.
How far records are replicated and who may read them is the partition's matter
(`minikafka.replication`): the log knows no high watermark but the one it is told.

The same class holds data, the coordinators' topics and the cluster metadata.
"""

import weakref
from collections.abc import Callable, Sequence
from random import Random

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.types import Buffer
from minikafka.runtime.disk import Disk
from minikafka.server.log.appending import LogAppender
from minikafka.server.log.log_loader import load
from minikafka.server.log.producers.recovery import rebuild_producers
from minikafka.server.log.reading import LogReader
from minikafka.server.log.recovery import LoadedLog
from minikafka.server.log.retention import deletable_counts
from minikafka.server.log.segment import Segment
from minikafka.server.log.segment_files import LOG_SUFFIX
from minikafka.server.log.segments import LogSegments
from minikafka.server.log.unflushed_files import UnflushedFiles
from minikafka.server.settings.topic import TopicSettings


class PartitionLog:
    """The log of one partition; see the module. Not to be used after `close`.

    `log_start_offset` is the first offset that a reader may ask for, `log_end_offset` the next to
    be given out; below `recovery_point` all is known to be durable.

    `append` and `read` are those of its appender and its reader:
    attributes, not methods, for a second call would be felt in every produce and fetch. `reader`
    answers more that changes nothing.

    `on_flush_due`, if set, is called when somebody should `flush` soon: a segment was sealed, or a
    new log gets its first batch. `may_have_gaps`: recovery knows that offsets may be missing,
    whatever the cleanup policy is by then.
    """

    __slots__ = (
        "__weakref__",
        "_appender",
        "_disk",
        "_snapshots",
        "_unflushed",
        "append",
        "directory",
        "leader_epochs",
        "log_end_offset",
        "log_start_offset",
        "may_have_gaps",
        "on_flush_due",
        "partition",
        "producers",
        "read",
        "reader",
        "recovery_point",
        "segments",
        "topic",
    )

    def __init__(
        self,
        disk: Disk,
        directory: str,
        topic: str,
        partition: int,
        segments: LogSegments,
        loaded: LoadedLog,
    ) -> None:
        self._disk = disk
        self._snapshots = loaded.snapshots
        self.directory = directory
        self.topic = topic
        self.partition = partition
        self.segments = segments
        self.leader_epochs = loaded.leader_epochs
        self.producers = loaded.producers
        self.log_end_offset = self.recovery_point = loaded.log_end_offset
        self.log_start_offset = segments.base_offsets[0]
        self.may_have_gaps = False
        self.on_flush_due: Callable[[PartitionLog], None] | None = None
        self._unflushed = UnflushedFiles(disk, directory, segments, self)
        self._appender = LogAppender(
            self, segments, self.leader_epochs, self.producers, self._snapshots, self._unflushed
        )
        self.append = self._appender.append
        self.reader = LogReader(self, segments, self.leader_epochs, self._snapshots)
        self.read = self.reader.read
        self.producers.earlier_batches = self.reader.earlier_batches

    @classmethod
    def open(
        cls,
        disk: Disk,
        directory_path: str,
        *,
        topic: str,
        partition: int,
        settings: TopicSettings,
        wall_ms: int,
        clean: bool,
        producer_expiration_ms: int,
        recovery_point: int = 0,
        log_start_offset: int = 0,
        was_compacted: bool = False,
        keep_below: int = 0,
        random: Random | None = None,
    ) -> "PartitionLog":
        """Open the log in `directory_path`, or begin one there.

        `clean`, `recovery_point` and `log_start_offset` come from the log directory's marker and
        checkpoints; the metadata log is always opened as not clean, from 0. Offsets may be missing
        from a log that `was_compacted`, whatever its policy is now. Recovery cuts no
        damage before the offset `keep_below`. `random` spreads `segment.jitter.ms`.
        Raises CorruptLogError and OSError.
        """
        if not disk.exists(directory_path):
            disk.mkdir(directory_path)
        loaded = load(
            disk,
            directory_path,
            clean=clean,
            recovery_point=recovery_point,
            log_start_offset=log_start_offset,
            settings=settings,
            producer_expiration_ms=producer_expiration_ms,
            wall_ms=wall_ms,
            may_have_gaps=was_compacted or "compact" in settings.cleanup_policy,
            keep_below=keep_below,
        )
        segments = LogSegments(disk, directory_path, loaded.segments, settings, random, wall_ms)
        log = cls(disk, directory_path, topic, partition, segments, loaded)
        log.may_have_gaps = was_compacted
        if not clean:
            log.recovery_point = min(recovery_point, log.log_end_offset)
        # After a crash it is not known whether the process before came to flush these names.
        log._unflushed.is_directory_new = not clean or not log.log_end_offset
        if log_start_offset > log.log_end_offset:
            log.truncate_fully_and_start_at(log_start_offset)
        log.log_start_offset = max(log_start_offset, log.log_start_offset)
        log.leader_epochs.truncate_from_start(log.log_start_offset)
        return log

    @property
    def settings(self) -> TopicSettings:
        """The topic's settings; assign to change them while running."""
        return self.segments.settings

    @settings.setter
    def settings(self, settings: TopicSettings) -> None:
        self.segments.configure(settings)

    def assign_leader_epoch(self, epoch: int) -> None:
        """This replica leads from the log end on, in `epoch`.

        OffsetForLeaderEpoch knows it at once; the checkpoint learns it with the epoch's first
        batch, for an epoch that has written nothing is missed by nobody: ten thousand idle
        partitions would rewrite theirs at every stop.
        """
        epochs = self.leader_epochs
        was_dirty = epochs.dirty
        epochs.assign(epoch, self.log_end_offset)
        epochs.dirty = was_dirty

    def append_replicated(
        self, batches: Buffer, wall_ms: int, *, may_have_gaps: bool = True
    ) -> int:
        """Append batches that have their offsets already: `LogAppender.append_replicated`."""
        return self._appender.append_replicated(batches, wall_ms, may_have_gaps=may_have_gaps)

    # -- segments ---------------------------------------------------------------------------------

    def roll(self, wall_ms: int) -> None:
        """Seal the active segment and begin a new one at the log end, unless it is empty."""
        self._appender.roll(wall_ms)

    def replace_segments(self, old: Sequence[Segment], cleaned: Segment) -> Segment:
        """Let a durable segment that compaction has written take the place of sealed ones.

        Returns the new segment. The names are durable after `fsync_dir` of the directory.
        """
        segment = self.segments.replace(old, cleaned)
        self._snapshots.keep_only(self.segments.base_offsets)
        return segment

    # -- truncating and deleting ----------------------------------------------------------------

    def advance_log_start(self, offset: int) -> None:
        """Records below `offset` are gone for readers; their segments go at the next clean-up.

        Never moves back. Raises KafkaError 1 beyond the log end.
        """
        if offset > self.log_end_offset:
            raise KafkaError(ErrorCode.OFFSET_OUT_OF_RANGE)
        if offset > self.log_start_offset:
            self.log_start_offset = offset
            self.leader_epochs.truncate_from_start(offset)
            self._unflushed.write_leader_epochs(self.leader_epochs)
            self.producers.transactions.forget_ended_below(offset)

    def truncate_to(self, offset: int) -> None:
        """Truncate the log to end at `offset`; no-op at or beyond the end.

        An offset inside a batch takes the whole batch with it. Regions being sent of what is
        truncated lose their `intact`.
        """
        segments = self.segments
        if offset >= self.log_end_offset:
            return
        if offset < segments.base_offsets[0]:
            self.truncate_fully_and_start_at(offset)
            return
        self._require_descriptor()
        self.log_end_offset = segments.truncate(offset)
        # Until these are durable, a loss of power may bring back what was truncated.
        self._unflushed.add(self.directory, segments.active.files.path(LOG_SUFFIX))
        self.log_start_offset = min(self.log_start_offset, self.log_end_offset)
        # And recovery must read the segment that it may come back to.
        self.recovery_point = min(self.recovery_point, segments.active.base_offset)
        self.leader_epochs.truncate_from_end(self.log_end_offset)
        self._unflushed.write_leader_epochs(self.leader_epochs)
        self._snapshots.delete_above(self.log_end_offset)
        rebuild_producers(
            segments.all,
            self.producers,
            self._snapshots,
            log_start_offset=self.log_start_offset,
            end_offset=self.log_end_offset,
            wall_ms=segments.wall_ms,
        )

    def truncate_fully_and_start_at(self, offset: int) -> None:
        """Delete everything and begin anew at `offset`, as after a snapshot of the leader's."""
        self._require_descriptor()
        self.segments.start_anew(offset)
        self.log_start_offset = self.log_end_offset = self.recovery_point = offset
        self.leader_epochs.clear()
        self._unflushed.write_leader_epochs(self.leader_epochs)
        self._snapshots.delete_above(-1)
        self.producers.clear()
        self._unflushed.add(self.segments.active.files.path(LOG_SUFFIX))

    def _require_descriptor(self) -> None:
        """Fail for want of one before a truncation, not in its middle: one is all that it needs."""
        self._disk.listdir(self.directory)

    def delete_old_segments(self, wall_ms: int, high_watermark: int) -> int:
        """Apply retention; returns how many segments went. Their files go with `segments.purge`."""
        return sum(self.apply_retention(wall_ms, high_watermark, len(self.segments.all)).values())

    def apply_retention(self, wall_ms: int, high_watermark: int, max_count: int) -> dict[str, int]:
        """The same for at most `max_count` segments; how many went for which reason."""
        segments = self.segments
        counts = deletable_counts(
            segments.all,
            disk=self._disk,
            settings=segments.settings,
            log_start_offset=self.log_start_offset,
            log_end_offset=self.log_end_offset,
            high_watermark=high_watermark,
            wall_ms=wall_ms,
            max_count=max_count,
        )
        if count := sum(counts.values()):
            if count == len(segments.all):
                self.roll(wall_ms)
            segments.wall_ms = wall_ms
            segments.delete_oldest(count)
            self._snapshots.delete_below(segments.base_offsets[0])
            self.advance_log_start(segments.base_offsets[0])
        return counts

    # -- durability -------------------------------------------------------------------------------

    async def flush(self) -> int:
        """Make all appended so far durable; returns the recovery point.

        The fsync starts after the call; callers that wait together share one. OSError means that
        nothing may be said about durability any more: the directory must go offline.
        """
        return await self._unflushed.flush()

    def close(self, clean: bool = True) -> list[str]:
        """Leave the files as a clean stop must, or just let go of them.

        Returns the paths that must be made durable before the directory may be called clean. A log
        whose flush has failed cannot be closed clean: OSError.
        """
        segments, unflushed = self.segments.all, self._unflushed
        paths: list[str] = []
        if clean:
            unflushed.require_no_failure()
            for segment in segments:
                if not segment.indexes_written:
                    unflushed.add(*segment.write_indexes())
            end_offset = self.log_end_offset
            if end_offset > 0 and self._snapshots.offsets[-1:] != [end_offset]:
                unflushed.add(self._snapshots.write(end_offset, self.producers))
            unflushed.write_leader_epochs(self.leader_epochs)
            paths = unflushed.take_all()
            self.recovery_point = end_offset
        for segment in segments:
            segment.close()
        # Without these cycles the log is freed with its last user. The collector would come late,
        # and never for a log that the broker has started with.
        self.reader._log = self._appender._log = unflushed._log = weakref.proxy(self)
        return paths

    # -- what replication asks --------------------------------------------------------------------

    def last_stable_offset(self, high_watermark: int) -> int:
        """Where read-committed readers stop: below every transaction that is open or undecided.

        That may be below the log start, for it is always where a batch begins.
        """
        transactions = self.producers.transactions
        if not (transactions.open or transactions.ended):
            return high_watermark
        first = transactions.first_offset(high_watermark)
        if first is None:
            return high_watermark
        if first < self.log_start_offset:
            _, _, first, _ = self.segments.at(self.log_start_offset).find(self.log_start_offset)
        return min(first, high_watermark)

    def end_offset_for_epoch(self, epoch: int) -> tuple[int, int]:
        """(largest known epoch ≤ `epoch`, its end offset), (-1, -1) beyond the newest."""
        return self.leader_epochs.end_offset(epoch, self.log_end_offset)

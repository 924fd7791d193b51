"""The log of one partition, with operations to append, read, truncate, delete and flush.

`PartitionLog` corresponds to Kafka's UnifiedLog. It keeps the segments, the leader epoch cache, and
the producer state and its snapshots consistent with each other. It knows nothing about replication.
The high watermark is managed in `minikafka.server.replication` and passed in where needed.

The same class stores user topics, the coordinators' internal topics and the cluster metadata.

A change that fails for lack of space or file descriptors has not taken effect, and the log stays
readable. `pending_operations` explains how.
"""

import weakref
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from random import Random
from typing import Any

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.types import Buffer
from minikafka.runtime.disk import Disk
from minikafka.runtime.slices import Steps, run_to_completion
from minikafka.server.log.errors import CorruptLogError, tolerating_shortage
from minikafka.server.log.formats.checkpoints import LEADER_EPOCHS
from minikafka.server.log.formats.segment_files import LOG_SUFFIX
from minikafka.server.log.producers.replay import has_producer_batches, rebuild_producers
from minikafka.server.log.producers.state import ProducerStates
from minikafka.server.log.reading.log_reader import LogReader
from minikafka.server.log.recovery.loaded_log import LoadedLog, LoadOptions
from minikafka.server.log.recovery.log_loader import load
from minikafka.server.log.recovery.losses import Expectations
from minikafka.server.log.recovery.only_copy import report_lost_start
from minikafka.server.log.segments.gaps import end_of_batches
from minikafka.server.log.segments.indexing import find_offset, load_indexes, write_indexes
from minikafka.server.log.segments.log_segments import LogSegments, check_end
from minikafka.server.log.segments.pending_operations import PendingOperations
from minikafka.server.log.segments.retention import deletable_counts
from minikafka.server.log.segments.segment import Segment
from minikafka.server.log.writing.appending import LogAppender
from minikafka.server.log.writing.snapshotter import Snapshotter
from minikafka.server.log.writing.unflushed_files import UnflushedFiles
from minikafka.server.settings.topic import TopicSettings


class PartitionLog:
    """The log of one partition. It must not be used after `close`.

    `log_start_offset` is the first readable offset, and `log_end_offset` is the offset of the next
    record. Everything below `recovery_point` is known to be durable.

    `append` and `read` are the bound methods of the log's appender and reader. They are stored as
    attributes to save a call in every produce and fetch. `reader` offers further read-only queries.
    `snapshotter` takes the snapshots at which recovery and truncation resume.

    `on_flush_due`, if set, is called when the log should be flushed soon, because a segment was
    sealed or a new log is getting its first batch. `may_have_gaps` is true if recovery will accept
    missing offsets, regardless of the cleanup policy at that time. `lost_offsets` lists what the
    log has lost while it was the only replica (see `only_copy`).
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
        "lost_offsets",
        "may_have_gaps",
        "on_flush_due",
        "partition",
        "producers",
        "read",
        "reader",
        "recovery_point",
        "segments",
        "snapshotter",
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
        self.lost_offsets = loaded.lost_offsets
        self.on_flush_due: Callable[[PartitionLog], None] | None = None
        self._unflushed = UnflushedFiles(disk, directory, segments, self._snapshots, self)
        self._unflushed.add(*loaded.written_paths)
        self.snapshotter = Snapshotter(
            self, segments, self.producers, self._snapshots, self._unflushed
        )
        self.snapshotter.batch_count = loaded.replayed_count
        self._appender = LogAppender(
            self, segments, self.leader_epochs, self.producers, self.snapshotter, self._unflushed
        )
        self.append = self._appender.append
        self.reader = LogReader(
            self, segments, self.leader_epochs, self._snapshots, self._unflushed.add
        )
        self.read = self.reader.read
        self.producers.earlier_batches = self.reader.earlier_batches

    @classmethod
    def open(cls, disk: Disk, directory_path: str, **options: Any) -> "PartitionLog":
        """Open a log without yielding to the event loop. See `open_in_steps` for the options."""
        return run_to_completion(cls.open_in_steps(disk, directory_path, **options))

    @classmethod
    def open_in_steps(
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
        expected: Expectations | None = None,
        random: Random | None = None,
    ) -> Steps["PartitionLog"]:
        """Open the log in `directory_path`, or create an empty log there.

        `clean`, `recovery_point` and `log_start_offset` come from the log directory's clean
        shutdown marker and checkpoints. If `was_compacted` is true, offsets may be missing
        regardless of the current cleanup policy. Recovery refuses to truncate below the offset
        `keep_below`. With `expected`, the log notices the records that it has lost, and keeps
        their offsets. `random` is used for `segment.jitter.ms`.

        Raises `CorruptLogError` or `OSError` if the log cannot be opened.
        """
        if not disk.exists(directory_path):
            disk.mkdir(directory_path)
        options = LoadOptions(
            clean=clean,
            recovery_point=recovery_point,
            log_start_offset=log_start_offset,
            settings=settings,
            producer_expiration_ms=producer_expiration_ms,
            wall_ms=wall_ms,
            may_have_gaps=was_compacted or "compact" in settings.cleanup_policy,
            keep_below=keep_below,
            expected=expected,
        )
        loaded = yield from load(disk, directory_path, options)
        segments = LogSegments(
            disk,
            directory_path,
            loaded.segments,
            loaded.gaps,
            loaded.inventory,
            settings,
            random,
            wall_ms,
        )
        log = cls(disk, directory_path, topic, partition, segments, loaded)
        log.may_have_gaps = was_compacted
        if not clean:
            log.recovery_point = min(recovery_point, log.log_end_offset)
        # After a crash, it is unknown whether the previous process flushed the directory entries.
        log._unflushed.is_directory_new = not clean or not log.log_end_offset
        if log_start_offset > log.log_end_offset:
            log.truncate_fully_and_start_at(log_start_offset)
        log.log_start_offset = max(log_start_offset, log.log_start_offset)
        log.leader_epochs.truncate_from_start(log.log_start_offset)
        return log

    @property
    def settings(self) -> TopicSettings:
        """The topic's settings. Assign to this property to reconfigure the open log."""
        return self.segments.settings

    @settings.setter
    def settings(self, settings: TopicSettings) -> None:
        self.segments.configure(settings)

    @property
    def damage(self) -> str:
        """The path and the fault of the first damaged segment that is not deleted, or ""."""
        for segment in self.segments.from_offset(self.log_start_offset):
            if segment.damage:
                return f"{segment.files.path(LOG_SUFFIX)}: {segment.damage}"
        return ""

    def assign_leader_epoch(self, epoch: int) -> None:
        """Record that this replica is the leader in `epoch`, starting at the log end offset.

        The epoch is visible to OffsetForLeaderEpoch immediately, but is checkpointed only with its
        first batch. Losing an epoch without records is harmless, and this saves thousands of idle
        partitions from rewriting their checkpoints at every shutdown.
        """
        epochs = self.leader_epochs
        was_dirty = epochs.dirty
        epochs.assign(epoch, self.log_end_offset)
        epochs.dirty = was_dirty

    def append_replicated(
        self, batches: Buffer, wall_ms: int, *, may_have_gaps: bool = True
    ) -> int:
        """Append record batches that were fetched from the leader, keeping their offsets, and
        return the new log end offset.

        `LogAppender.append_replicated` lists the exceptions.
        """
        return self._appender.append_replicated(batches, wall_ms, may_have_gaps=may_have_gaps)

    # -- segments ---------------------------------------------------------------------------------

    def roll(self, wall_ms: int, base_offset: int = -1) -> None:
        """Seal the active segment and start a new one. See `LogAppender.roll`."""
        self._appender.roll(wall_ms, base_offset)

    def replace_segments(self, old: Sequence[Segment], cleaned: Segment) -> Segment:
        """Replace sealed segments with a flushed, compacted segment, and return the new segment.

        The renames are durable only after `fsync_dir` of the log's directory.
        """
        with self._change() as pending:
            segment = self.segments.replace(old, cleaned)
            pending.add(partial(self._snapshots.delete_superseded, self.segments.all))
        return segment

    @contextmanager
    def _change(self) -> Iterator[PendingOperations]:
        """Finish the previous change, let the `with` block change the log in memory, and run the
        file operations that the block has queued.

        The change has taken effect by then, so a shortage does not fail it. A flush retries the
        remaining operations and reports the shortage.
        """
        pending = self.segments.pending
        pending.finish()
        yield pending
        with tolerating_shortage():
            pending.finish()
            # This needs space, but it can wait for the next batch, because recovery ignores the
            # epochs outside the log.
            self._unflushed.write_leader_epochs(self.leader_epochs)
        if pending.queue:
            self._unflushed.request_flush()

    # -- truncating and deleting ----------------------------------------------------------------

    def advance_log_start(self, offset: int) -> None:
        """Raise the log start offset. The segments below it are deleted by the next retention
        check.

        The offset never moves back. Raises `OFFSET_OUT_OF_RANGE` if `offset` is beyond the log end.
        """
        if offset > self.log_end_offset:
            raise KafkaError(ErrorCode.OFFSET_OUT_OF_RANGE)
        if offset > self.log_start_offset:
            with self._change():
                self._start_at(offset)

    def skip_lost_start(self, lost: range) -> None:
        """Report that the partition's only replica has lost its oldest offsets, and skip them."""
        self.advance_log_start(lost.stop)
        self.lost_offsets = [*self.lost_offsets, lost]
        report_lost_start(self._disk, self.directory, lost)

    def _start_at(self, offset: int) -> None:
        if offset > self.log_start_offset:
            self.log_start_offset = offset
            self.leader_epochs.truncate_from_start(offset)
            self.producers.transactions.forget_ended_below(offset)
            # The records that supersede the deleted ones should be durable as soon as possible.
            self._unflushed.request_flush()

    def producers_after_truncation(self, offset: int) -> Steps[ProducerStates]:
        """Return the producer state that the log would have after a truncation to `offset`.

        Run the steps through `reader.consistently`, and do not append between them. They also load
        the indexes that the truncation needs.
        """
        segments = self.segments
        producers = ProducerStates(self.producers.expiration_ms)
        if offset < segments.base_offsets[0]:
            return producers
        if offset >= self.log_end_offset:
            return self.producers
        segment = segments.at(offset)
        yield from load_indexes(segment)
        yield from segment.transaction_index.load()
        _, _, base_offset, _ = yield from find_offset(segment, offset)
        for each in segments.from_offset(offset)[:-1]:
            with suppress(CorruptLogError):  # The segment is now marked as damaged.
                yield from check_end(segments, each)
            if each is not segment:
                each.forget_indexes()  # Its file stays open, because compaction may be reading it.
        if not (yield from has_producer_batches(segments.all, offset)):
            return self.producers
        end_offset = min(offset, base_offset)
        replayed_count = yield from rebuild_producers(
            segments.all,
            producers,
            self._snapshots,
            log_start_offset=min(self.log_start_offset, end_offset),
            end_offset=end_offset,
            wall_ms=segments.wall_ms,
        )
        self.snapshotter.batch_count = max(self.snapshotter.batch_count, replayed_count)
        return producers

    def recovery_point_after_truncation(self, offset: int) -> int:
        """Return the highest recovery point that is safe for a truncation to `offset`.

        A power failure can bring back the truncated data, so recovery must start before it, at a
        snapshot or at the start of a segment.
        """
        base_offset = self.segments.from_offset(offset)[0].base_offset
        return min(offset, max(base_offset, self._snapshots.newest(offset)))

    def truncate_to(self, offset: int, producers: ProducerStates | None = None) -> None:
        """Truncate the log so that it ends at `offset`. Do nothing if the log ends at or before
        that offset.

        If `offset` is inside a batch, the whole batch is removed. A `FileRegion` from an earlier
        read that covers removed data becomes invalid, and its `intact` property becomes false.

        `producers` is the result of `producers_after_truncation`. Without it, this method blocks
        while it computes that result, which is quick only if no removed batch has a producer id.
        """
        segments = self.segments
        if offset >= self.log_end_offset:
            return
        if offset < segments.base_offsets[0]:
            self.truncate_fully_and_start_at(offset)
            return
        if producers is None:
            producers = run_to_completion(self.producers_after_truncation(offset))
        recovery_point = self.recovery_point_after_truncation(offset)
        with self._change() as pending:
            end_offset = self.log_end_offset = segments.truncate(offset)
            self.log_start_offset = min(self.log_start_offset, end_offset)
            self.recovery_point = min(self.recovery_point, recovery_point)
            self.leader_epochs.truncate_from_end(end_offset)
            self._snapshots.cancel_above(end_offset)
            self.producers.replace_with(producers)
            pending.add(partial(self._snapshots.delete_above, end_offset))
            if self.may_have_gaps and not segments.active.damage:
                pending.add(self._record_final_gap)
            # Until these paths are flushed, a power failure may restore the truncated data.
            self._unflushed.add(self.directory, segments.active.files.path(LOG_SUFFIX))
            if segments.active.transaction_index.exists:
                self._unflushed.add(segments.active.transaction_index.path)
        if segments.active.damage:  # Within one segment, lost offsets would look like a gap.
            with tolerating_shortage():
                self.roll(segments.wall_ms)

    def _record_final_gap(self) -> None:
        """Record that the log ends after its last batch, if it was truncated inside a gap."""
        with suppress(CorruptLogError):  # The segment is now marked as damaged.
            end_offset = run_to_completion(end_of_batches(self.segments.active))
            if end_offset < self.log_end_offset:
                self.segments.gaps.add(end_offset)

    def truncate_fully_and_start_at(self, offset: int) -> None:
        """Delete all data and restart the log at `offset`, as after fetching a Raft snapshot."""

        def remove_derived_files() -> None:
            self._snapshots.delete_above(-1)
            with suppress(FileNotFoundError):
                self._disk.unlink(f"{self.directory}/{LEADER_EPOCHS}")

        with self._change():
            self.segments.reset_to(offset, remove_derived_files)
            self.log_start_offset = self.log_end_offset = self.recovery_point = offset
            self.leader_epochs.clear()
            self._snapshots.cancel_above(-1)
            self.producers.clear()
            self._unflushed.add(self.segments.active.files.path(LOG_SUFFIX))

    def delete_old_segments(self, wall_ms: int, high_watermark: int) -> int:
        """Delete the segments that the topic's retention settings no longer keep, and return their
        number.

        The files are removed from the disk later, by `segments.purge`.
        """
        return sum(self.apply_retention(wall_ms, high_watermark, len(self.segments.all)).values())

    def apply_retention(
        self,
        wall_ms: int,
        high_watermark: int,
        max_count: int,
        is_space_low: bool = False,
        is_leader: bool = True,
    ) -> dict[str, int]:
        """Delete at most `max_count` old segments according to the retention rules.

        Return a dict that maps each reason for deletion to the number of segments that were deleted
        for that reason. This needs no free space.
        """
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
            is_space_low=is_space_low,
            is_leader=is_leader,
        )
        if not (count := sum(counts.values())):
            return counts
        segments.wall_ms = wall_ms
        if count == len(segments.all):
            with tolerating_shortage():
                self.roll(wall_ms)
        if count == len(segments.all) > 1:
            # The disk may not even have an inode for a new segment, so free the others first.
            sealed = Counter(self.apply_retention(wall_ms, high_watermark, count - 1))
            with tolerating_shortage():
                sealed.update(self.apply_retention(wall_ms, high_watermark, 1, is_space_low))
            return sealed
        with self._change() as pending:
            if count == len(segments.all):
                # Roll without the indexes and the producer snapshot, which need space.
                segments.add(self.log_end_offset)
                self._unflushed.add(segments.active.files.path(LOG_SUFFIX))
            segments.delete_oldest(count)
            self._start_at(segments.base_offsets[0])
            pending.add(partial(self._snapshots.delete_below, segments.base_offsets[0]))
        return counts

    # -- durability -------------------------------------------------------------------------------

    async def flush(self) -> int:
        """Flush everything that has been appended so far, and return the new recovery point.

        Concurrent callers share an fsync. After an `OSError`, none of the log's data can be assumed
        to be durable, and the caller must take the directory offline.
        """
        return await self._unflushed.flush()

    def close(self, clean: bool = True, *, finish_snapshots: bool = True) -> list[str]:
        """Close the log.

        If `clean` is true, first write the indexes, a producer state snapshot and the leader epoch
        checkpoint. Without `finish_snapshots`, a snapshot of very many producers is left out, so
        that it does not block the event loop.

        Return the paths that must be flushed before the directory is marked as cleanly shut down. A
        clean close raises `OSError` if an earlier flush has failed.
        """
        segments, unflushed = self.segments.all, self._unflushed
        paths: list[str] = []
        if clean:
            unflushed.require_no_failure()
            self.segments.pending.finish()
            for segment in segments:
                if not segment.indexes.is_written:
                    unflushed.add(*write_indexes(segment))
            end_offset = self.log_end_offset
            if end_offset > 0 and self._snapshots.offsets[-1:] != [end_offset]:
                self.snapshotter.begin(end_offset)
            if finish_snapshots:
                run_to_completion(self._snapshots.finish())
            unflushed.write_leader_epochs(self.leader_epochs)
            paths = unflushed.take_all()
            self.recovery_point = end_offset
        unflushed.is_closed = True
        self.segments.pending.queue.clear()  # Another log may take over the paths.
        self._snapshots.cancel_above(-1)
        self.reader.close()
        for segment in segments:
            segment.close()
        # Break the reference cycles, so that the log is freed with its last user. The garbage
        # collector would free it late, or never if it was opened at startup.
        for part in (self.reader, self._appender, self.snapshotter, unflushed):
            part._log = weakref.proxy(self)
        return paths

    # -- queries for replication ------------------------------------------------------------------

    def last_stable_offset(self, high_watermark: int) -> int:
        """Return the last stable offset, the limit for consumers with `read_committed` isolation.

        It is the start of the oldest transaction that is open or whose marker is not yet committed,
        and at most the high watermark. It is always a batch boundary, so it may be below the log
        start offset.
        """
        transactions = self.producers.transactions
        if not (transactions.open or transactions.ended):
            return high_watermark
        first = transactions.first_offset(high_watermark)
        if first is None:
            return high_watermark
        if first < self.log_start_offset:
            # The lower offset is safe too. An error here would fail the other partitions of a
            # fetch, so it is left to the reads of that batch.
            with suppress(CorruptLogError, OSError):
                _, _, first, _ = run_to_completion(
                    find_offset(self.segments.at(self.log_start_offset), self.log_start_offset)
                )
        return min(first, high_watermark)

    def end_offset_for_epoch(self, epoch: int) -> tuple[int, int]:
        """Return (leader epoch, end offset) for the requested `epoch`.

        The result is normally the largest epoch in this log that does not exceed `epoch`, and the
        offset at which that epoch ends.

        If `epoch` is older than all epochs in the log, return `epoch` itself and the start offset
        of the oldest epoch. If `epoch` is negative or newer than all epochs in the log, return (-1,
        -1).
        """
        return self.leader_epochs.end_offset(epoch, self.log_end_offset)

"""Moves live replicas between the log directories of this broker (KIP-113).

1. Copy the log to a future log in the target directory.
2. When the copy is almost complete, report the target directory to the controller (KIP-858).
3. When the metadata shows the target directory, replace the log with the copy, without yielding to
   the event loop.

A crash at any point leaves one complete log. Before the replacement, that is the old log, so the
next startup discards the copy and restarts the move. After the replacement, the metadata identifies
which log is current. Only one replica is copied at a time.
"""

from __future__ import annotations

import asyncio
import logging
from typing import TYPE_CHECKING, Protocol

from minikafka.protocol.errors import KafkaError
from minikafka.records.errors import CorruptRecordError
from minikafka.runtime.entropy import random_uuid
from minikafka.runtime.slices import in_slices
from minikafka.server.disk_reserve import Writer
from minikafka.server.log.directories.future_log import (
    COPY_STEP_BYTES,
    SourceReadError,
    copy_next_batches,
    create_future_log,
    load_next_batches,
    replace_log,
)
from minikafka.server.log.errors import CorruptLogError, UnusableNameError, failing_directory
from minikafka.server.log.jobs import LogJob
from minikafka.server.log.partition_log import PartitionLog
from minikafka.server.replication.loop_time import loop_time_ms
from minikafka.server.replication.throttling import ReplicationQuota

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from random import Random
    from uuid import UUID

    from minikafka.runtime.clock import WallClock
    from minikafka.runtime.tasks import Scope
    from minikafka.server.log.directories.directory import LogDirectory
    from minikafka.server.metadata.delta import MetadataDelta
    from minikafka.server.replication.partition import Partition
    from minikafka.server.replication.storage.log_manager import LogManager
    from minikafka.server.settings.broker import BrokerSettings

_LOG = logging.getLogger("minikafka.replicas")

_NAME_IS_TAKEN = "cannot move %s to %s. %s"
_FINAL_COPY_BYTES = 1 << 20
"""The amount of data that may remain for the last step of moving a log to another directory.

That step blocks the event loop while it copies and flushes the data.
"""


class Replicas(Protocol):
    """The part of the replica manager's interface that is needed to move replicas between log
    directories.
    """

    log_manager: LogManager
    on_misplaced: Callable[[str, int], object]

    def partition(self, topic: str, index: int) -> Partition: ...
    def assigned_directory(self, topic: str, index: int) -> UUID | None: ...
    def storage_failed(self, partition: Partition, error: OSError) -> None: ...
    def directory_failed(self, directory: LogDirectory, error: OSError) -> None: ...
    def log_replaced(
        self, partition: Partition, log: PartitionLog, directory: LogDirectory
    ) -> None: ...


class FutureReplica:
    """A replica that is being moved to another log directory of the same broker.

    `directory` is the target directory, and `log` is the copy there. `is_reported` is true once the
    copy is almost complete and the new directory is being reported to the controller. `first_dirty`
    is the offset up to which the copy is known to be compacted.
    """

    def __init__(self, partition: Partition, directory: LogDirectory, log: PartitionLog) -> None:
        self.partition = partition
        self.directory = directory
        self.log = log
        self.is_reported = False
        self.first_dirty = 0
        self.metadata_changed = asyncio.Event()
        self.task: asyncio.Task[None] | None = None
        self.job = LogJob(partition.log)

    @property
    def directory_id(self) -> UUID | None:
        return self.directory.meta.directory_id


class ReplicaAlterLogDirsManager:
    """Moves replicas between the log directories of one broker."""

    def __init__(
        self,
        replicas: Replicas,
        settings: BrokerSettings,
        wall_clock: WallClock,
        random: Random,
    ) -> None:
        self._replicas = replicas
        self._wall_clock = wall_clock
        self._random = random
        self._scope: Scope | None = None
        self._futures: dict[tuple[str, int], FutureReplica] = {}
        self._copying = asyncio.Lock()
        self._quota = ReplicationQuota(
            settings.alter_log_dirs_replication_quota_window_num,
            settings.alter_log_dirs_replication_quota_window_size_seconds * 1000,
        )

    def start(self, scope: Scope) -> None:
        """Restart the replica moves between log directories that were unfinished when the broker
        last stopped.
        """
        self._scope = scope
        logs = self._replicas.log_manager
        for key, directory in logs.interrupted_moves.items():
            if directory in logs.online_directories:
                try:
                    self.move(self._replicas.partition(*key), directory)
                except KafkaError:
                    continue  # The replica is offline, or its name is taken.
                except OSError as error:
                    _LOG.error("failed to move %s-%d to %s: %s", *key, directory.path, error)
                    self._replicas.directory_failed(directory, error)
        logs.interrupted_moves.clear()

    def reconfigure(self, settings: BrokerSettings) -> None:
        """Apply a change of `replica.alter.log.dirs.io.max.bytes.per.second`."""
        self._quota.limit = settings.replica_alter_log_dirs_io_max_bytes_per_second

    def publish(self, delta: MetadataDelta) -> None:
        """Notify each task that is moving a replica to another log directory if its partition's
        metadata changed.

        Before it switches to the copy of the log, such a task waits until the metadata shows that
        the controller has assigned the replica to the target directory.
        """
        for key, future in self._futures.items():
            if key in delta.changed_partitions:
                future.metadata_changed.set()

    def future(self, topic: str, index: int) -> FutureReplica | None:
        """Return the state of a replica's move to another log directory, or None if it is not being
        moved.
        """
        return self._futures.get((topic, index))

    def copy_of(self, log: PartitionLog) -> PartitionLog | None:
        """Return the unfinished copy of a log, or None if the log is not being moved."""
        future = self.future(log.topic, log.partition)
        return None if future is None else future.log

    def __iter__(self) -> Iterator[FutureReplica]:
        return iter(list(self._futures.values()))

    def move(self, partition: Partition, directory: LogDirectory) -> None:
        """Start moving a replica to the log directory `directory`, unless it is already there or
        being moved there.

        If the replica is being moved to a different directory, that move is cancelled. Raises
        `UnusableNameError` if the log's name is taken there, and `OSError` if the copy of the log
        cannot be created.
        """
        key = partition.topic, partition.index
        if key not in directory.logs:
            try:
                directory.require_free_name(key)
            except UnusableNameError as error:
                _LOG.error(_NAME_IS_TAKEN, partition.name, directory.path, error.message)
                raise
        present = self._futures.get(key)
        if present is not None:
            if present.directory is directory:
                return
            self.cancel(*key)
        if key in directory.logs:
            return
        assert self._scope is not None, "`start` must be called before a replica is moved"
        log = create_future_log(
            directory,
            partition.log,
            partition.topic_id,
            random_uuid(self._random),
            self._wall_clock.now_ms(),
        )
        future = FutureReplica(partition, directory, log)
        try:
            if source := self._replicas.log_manager.directory_of(*key):
                future.first_dirty = source.checkpoints.first_dirty(partition.log)
            future.task = self._scope.spawn(self._move(future), f"move {partition.name}")
        except Exception:
            self._discard(future)  # Without its task, the move would never end.
            raise
        self._futures[key] = future

    def cancel(self, topic: str, index: int) -> None:
        """Cancel a replica's move to another log directory, if there is one, and discard the
        partial copy.
        """
        future = self._futures.pop((topic, index), None)
        if future is None:
            return
        if future.task is not None:
            future.task.cancel()
        self._discard(future)

    def directory_failed(self, directory: LogDirectory) -> None:
        """Cancel all replica moves whose target is a log directory that has failed."""
        for key, future in list(self._futures.items()):
            if future.directory is directory:
                self.cancel(*key)

    def close(self) -> None:
        """Stop moving replicas, because the broker is shutting down.

        The partial copies stay on disk, so that the next startup finds them and restarts the moves.
        """
        for future in self:
            if future.task is not None:
                future.task.cancel()
            future.log.close(clean=False)
        self._futures.clear()

    def _discard(self, future: FutureReplica) -> None:
        future.log.close(clean=False)
        try:
            future.directory.discard_future(future.log.directory, self._wall_clock.now_ms())
        except OSError as error:
            _LOG.error("could not delete the unfinished copy %s: %s", future.log.directory, error)
        if future.is_reported:
            self._replicas.on_misplaced(future.partition.topic, future.partition.index)

    # -- one move ---------------------------------------------------------------------------------

    async def _move(self, future: FutureReplica) -> None:
        partition = future.partition
        key = partition.topic, partition.index
        try:
            async with self._copying:
                await self._copy(future)
            future.is_reported = True
            self._replicas.on_misplaced(*key)
            while self._replicas.assigned_directory(*key) not in (None, future.directory_id):
                await future.metadata_changed.wait()
                future.metadata_changed.clear()
            async with self._copying:
                await self._copy(future)
                self._replace(future)
        except (CorruptRecordError, CorruptLogError) as error:
            _LOG.error(
                "cancelled the move of %s because its log is corrupt: %s", partition.name, error
            )
            self._give_up(key, future)
        except UnusableNameError as error:
            _LOG.error(_NAME_IS_TAKEN, partition.name, future.directory.path, error.message)
            self._give_up(key, future)
        except OSError as error:
            _LOG.error("failed to move %s to %s: %s", partition.name, future.directory.path, error)
            self._give_up(key, future)
            if isinstance(error, SourceReadError):
                self._replicas.storage_failed(partition, error)
            else:
                self._replicas.directory_failed(future.directory, error)
        except Exception:  # noqa: BLE001  # The original is intact, so only the copy is discarded.
            _LOG.exception("failed to move %s to %s", partition.name, future.directory.path)
            self._give_up(key, future)

    def _give_up(self, key: tuple[str, int], future: FutureReplica) -> None:
        if self._futures.get(key) is future:
            del self._futures[key]
            self._discard(future)

    async def _copy(self, future: FutureReplica) -> None:
        """Copy a replica's log to its new log directory in rounds, flushing after each, until one
        round copies only a little data.

        That amount starts at 1 MiB and doubles after each round, so that a log with a high write
        rate is also moved eventually.
        """
        threshold_bytes = _FINAL_COPY_BYTES
        while True:
            copied_bytes = await self._copy_to_the_end(future)
            await future.log.flush()
            if copied_bytes <= threshold_bytes and not future.job.is_outdated:
                return
            threshold_bytes *= 2

    async def _copy_to_the_end(self, future: FutureReplica) -> int:
        """Copy batches of a replica's log to its new log directory, at the configured rate, until
        the copy has nearly caught up.

        Return the number of bytes copied.
        """
        copied_bytes = 0
        while True:
            await future.log.purge(self._wall_clock.now_ms())
            await in_slices(load_next_batches(future.partition.log, future.log))
            if not (step_bytes := self._copy_step(future)):
                break
            if wait := future.log.write_delay(self, step_bytes):
                await wait()
            copied_bytes += step_bytes
            now_ms = loop_time_ms()
            self._quota.record(step_bytes, now_ms)
            await asyncio.sleep(self._quota.throttle_time_ms(now_ms) / 1000)
            # A step also ends with its segment, which compaction may have made small.
            sealed_end = future.partition.log.sealed_end_offset
            if step_bytes < COPY_STEP_BYTES // 2 and future.log.log_end_offset > sealed_end:
                break
        return copied_bytes

    def _copy_step(self, future: FutureReplica) -> int:
        source = future.partition.log
        if future.job.is_outdated:
            future.job, future.first_dirty = LogJob(source), 0
            future.log.truncate_fully_and_start_at(source.log_start_offset)
        step_bytes = min(COPY_STEP_BYTES, source.size_bytes)
        future.directory.space_state.claim(step_bytes, Writer.BACKGROUND)
        return copy_next_batches(source, future.log, self._wall_clock.now_ms())

    def _replace(self, future: FutureReplica) -> None:
        """Finish moving a replica to another log directory: copy the remaining batches and switch
        the replica to the copy.

        This does not yield to the event loop, so no append can happen in between.
        """
        while self._copy_step(future):
            pass
        partition, wall_ms = future.partition, self._wall_clock.now_ms()
        source = partition.log
        future.directory.require_free_name((partition.topic, partition.index))
        log = replace_log(
            future.directory,
            future.log,
            source,
            wall_ms,
            high_watermark=partition.high_watermark,
            first_dirty=future.first_dirty,
        )
        del self._futures[partition.topic, partition.index]
        try:
            with failing_directory(future.directory.path):
                self._replicas.log_replaced(partition, log, future.directory)
        except OSError as error:
            # A restart prefers the copy, so the original must not get another record either.
            self._replicas.storage_failed(partition, error)
            raise
        _LOG.info("moved %s to %s", partition.name, future.directory.path)

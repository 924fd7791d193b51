"""The log cleaner, which compacts logs in descending order of their dirty ratio.

Every `log.cleaner.backoff.ms` on the `AgeClock`, the cleaner finds the logs that are due and
compacts them one at a time (see `minikafka.server.log.compaction`). It shares the event loop with
requests and runs for a fraction of a millisecond at a time (see `cleaner_pace` and ADR 22).

If a log cannot be compacted, the cleaner logs the reason and skips that log until the next restart.
"""

from __future__ import annotations

import asyncio
import logging
from functools import partial
from typing import NamedTuple

from minikafka.protocol.topic_names import INTERNAL_TOPICS
from minikafka.records.errors import MissingExtraError, OversizedRecordError
from minikafka.runtime.clock import AgeClock, AgeTimer, WallClock
from minikafka.runtime.disk import Disk
from minikafka.runtime.slices import Steps
from minikafka.runtime.tasks import Scope
from minikafka.server.log.compaction.dirty_range import (
    DirtySpan,
    dirty_span,
    is_due,
    is_due_once_rolled,
    load_timestamps,
)
from minikafka.server.log.directory import LogDirectory
from minikafka.server.log.errors import CorruptLogError, LogChangedError
from minikafka.server.log.partition_log import PartitionLog
from minikafka.server.replication.partition import Partition
from minikafka.server.replication.replica_manager import ReplicaManager
from minikafka.server.replication.storage.cleaner_pace import CleanerPace
from minikafka.server.settings.broker import BrokerSettings

logger = logging.getLogger("minikafka.cleaner")

PARTITIONS_PER_STEP = 100
INTERNAL_ROLL_BYTES = 1 << 20
"""The size from which the cleaner seals the active segment of an internal topic to compact it.

A new coordinator must read its whole log before it serves requests, so the cleaner does not wait
for `segment.bytes` (ADR 65).
"""


class LogToClean(NamedTuple):
    """A log that is due for compaction, with its log directory and the range of offsets that has
    not been compacted yet.
    """

    log: PartitionLog
    directory: LogDirectory
    dirty: DirtySpan


class LogCleaner:
    """Compacts the logs of one broker. `settings` may be replaced while the cleaner runs."""

    def __init__(
        self,
        *,
        settings: BrokerSettings,
        replicas: ReplicaManager,
        disk: Disk,
        wall_clock: WallClock,
        age_clock: AgeClock,
        scope: Scope,
    ) -> None:
        self.settings = settings
        self._replicas = replicas
        self._disk = disk
        self._wall_clock = wall_clock
        self._age_clock = age_clock
        self._scope = scope
        self._task: asyncio.Task[None] | None = None
        self._backoff: AgeTimer | None = None
        # Logs that failed to compact stay here until they are closed or their policy changes.
        self._uncleanable: set[PartitionLog] = set()

    def reconfigure(self, settings: BrokerSettings) -> None:
        """Apply new log cleaner settings. If `log.cleaner.backoff.ms` has changed, restart the
        timer for the next check.
        """
        has_changed = settings.log_cleaner_backoff_ms != self.settings.log_cleaner_backoff_ms
        self.settings = settings
        if has_changed and self._backoff is not None and not self._backoff.cancelled:
            self._backoff.cancel()
            self._run_later()

    def start(self) -> None:
        """Start compacting logs periodically, unless `log.cleaner.enable` is false.

        The log cleaner runs until `stop` is called or the clock that schedules it is closed.
        """
        if self.settings.log_cleaner_enable:
            self._run_later()

    async def stop(self) -> None:
        """Stop the log cleaner and cancel any compaction in progress. Call this before closing the
        logs.
        """
        if self._backoff is not None:
            self._backoff.cancel()
        task, self._task = self._task, None
        if task is not None:
            task.cancel()
            await asyncio.wait([task])

    def _run_later(self) -> None:
        self._backoff = self._age_clock.call_later(self.settings.log_cleaner_backoff_ms, self._run)

    def _run(self) -> None:
        self._task = self._scope.spawn(self._clean_all(), "log cleaner")

    async def _clean_all(self) -> None:
        """Compact logs until none is due or an I/O error occurs, and check again after
        `log.cleaner.backoff.ms`.
        """
        try:
            while await self._clean_filthiest_log():
                pass
        except Exception as error:
            logger.error("the log cleaner failed", exc_info=error)
        self._task = None
        self._run_later()

    async def _clean_filthiest_log(self) -> bool:
        """Compact the log with the highest dirty ratio among those that are due. Return False if no
        log is due or an I/O error occurred.
        """
        pace = CleanerPace(self.settings.log_cleaner_io_max_bytes_per_second)
        filthiest = await self._find_filthiest_log(pace)
        return filthiest is not None and await self._clean(filthiest, pace)

    async def _find_filthiest_log(self, pace: CleanerPace) -> LogToClean | None:
        """Return the log with the highest dirty ratio among those due for compaction, or None."""
        found: LogToClean | None = None
        wall_ms = self._wall_clock.now_ms()
        partitions = self._replicas.compacted()
        self._uncleanable.intersection_update([partition.log for partition in partitions])
        for number, partition in enumerate(partitions, 1):
            if not number % PARTITIONS_PER_STEP and pace.is_over(0):
                await pace.rest()
            log = partition.log
            if "compact" not in log.settings.cleanup_policy or log in self._uncleanable:
                continue
            directory = self._replicas.log_manager.directory_of(log.topic, log.partition)
            if directory is None or partition.retired:
                continue
            try:
                for wait in log.reader.consistently(partial(_load_for_check, directory, log)):
                    await (pace.rest() if wait is None else wait())
                    if not is_open(directory, log):
                        return None
                dirty = self._dirty_span(partition, log, directory, wall_ms)
            except CorruptLogError as error:
                self._mark_uncleanable(log, error)
                continue
            except OSError as error:
                self._replicas.directory_failed(directory, error)
                return None
            if dirty and (found is None or dirty.dirty_ratio > found.dirty.dirty_ratio):
                found = LogToClean(log, directory, dirty)
        return found

    def _dirty_span(
        self, partition: Partition, log: PartitionLog, directory: LogDirectory, wall_ms: int
    ) -> DirtySpan | None:
        """Return the range of a log that needs compaction, or None if compaction is not due.

        This may seal the active segment of an internal topic. Raises `CorruptLogError` or `OSError`
        if the log cannot be read or rolled.
        """
        first_dirty = directory.cleaner_offsets.first_dirty(log)
        committed = partition.high_watermark
        span = dirty_span(log, first_dirty, high_watermark=committed, wall_ms=wall_ms)
        if _may_roll_early(log) and is_due_once_rolled(log, span):
            log.roll(wall_ms)
            span = dirty_span(log, first_dirty, high_watermark=committed, wall_ms=wall_ms)
        return span if is_due(log, span) else None

    async def _clean(self, filthiest: LogToClean, pace: CleanerPace) -> bool:
        """Run one compaction pass over a log. Return False after an I/O error."""
        # Imported on first use, because no log is compacted during startup (ADR 16).
        from minikafka.server.log.compaction.compaction_pass import compact
        from minikafka.server.log.compaction.offset_map import OffsetMap

        log, directory, dirty = filthiest
        settings = self.settings
        size_before = log.segments.size_bytes
        keys = OffsetMap(
            settings.log_cleaner_dedupe_buffer_size, settings.log_cleaner_io_buffer_load_factor
        )
        has_io_error = False
        try:
            await directory.cleaner_offsets.record_gaps(log)
            first_dirty = await compact(
                self._disk,
                log,
                dirty,
                keys,
                wall_ms=self._wall_clock.now_ms(),
                pace=pace,
                is_open=lambda: is_open(directory, log),
            )
            if is_open(directory, log):
                await directory.cleaner_offsets.advance(log, first_dirty)
        except LogChangedError:
            logger.info(
                "%s-%d: the log changed during compaction, which will be retried",
                log.topic,
                log.partition,
            )
        except (CorruptLogError, MissingExtraError, OversizedRecordError) as error:
            self._mark_uncleanable(log, error)
        except OSError as error:
            if is_open(directory, log):
                self._replicas.directory_failed(directory, error)
            has_io_error = True
        else:
            logger.info(
                "%s-%d: compacted up to offset %d; %d of %d bytes remain",
                log.topic,
                log.partition,
                first_dirty,
                log.segments.size_bytes,
                size_before,
            )
        for _ in keys.clear():
            if pace.is_over(0):
                await pace.rest()
        return not has_io_error

    def _mark_uncleanable(self, log: PartitionLog, error: Exception) -> None:
        self._uncleanable.add(log)
        logger.error(
            "%s-%d: compaction failed and is disabled for this log until a restart: %s",
            log.topic,
            log.partition,
            error,
        )


def _may_roll_early(log: PartitionLog) -> bool:
    return log.topic in INTERNAL_TOPICS and log.segments.active.size >= INTERNAL_ROLL_BYTES


def _load_for_check(directory: LogDirectory, log: PartitionLog) -> Steps[None]:
    """Load what is needed to check whether a log is due for compaction, and to roll it."""
    yield from load_timestamps(log, directory.cleaner_offsets.first_dirty(log))
    if _may_roll_early(log):
        yield from log.segments.active.load_indexes()


def is_open(directory: LogDirectory, log: PartitionLog) -> bool:
    """Return whether `log` is still the open log of its partition in `directory`."""
    return directory.logs.get((log.topic, log.partition)) is log

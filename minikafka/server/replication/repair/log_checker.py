"""Slowly reads all logs of a broker once a day, to find damage before a reader does.

A round visits the replicas in the order of their names, and the next one begins
`log.retention.check.interval.ms` later. It skips the intact logs that were read within a day. The
reads bypass the page cache, so they test the disk itself and evict nothing.

Two files in one log directory survive a restart: `log-check-checkpoint` has the position in the
round, and `log-check-times` has the time at which each log was last found intact. Neither counts
for a segment that may have been modified while the broker was down.
"""

from __future__ import annotations

import asyncio
import logging
from contextlib import aclosing, suppress
from typing import TYPE_CHECKING

from minikafka.protocol.errors import KafkaError
from minikafka.runtime.slices import Steps, in_slices
from minikafka.server.log.damage.background_check import SegmentCheck, first_modified
from minikafka.server.log.damage.marked_segments import damage_of
from minikafka.server.log.directories.offset_checkpoint import OffsetCheckpoint
from minikafka.server.log.errors import CorruptLogError

if TYPE_CHECKING:
    from collections.abc import Iterable

    from minikafka.runtime.clock import WallClock
    from minikafka.runtime.tasks import Scope
    from minikafka.server.log.directories.directory import LogDirectory
    from minikafka.server.log.partition_log import PartitionLog
    from minikafka.server.replication.partition import Partition
    from minikafka.server.replication.storage.log_manager import LogManager
    from minikafka.server.settings.broker import BrokerSettings

_LOG = logging.getLogger("minikafka.replicas")

CHECKPOINT = "log-check-checkpoint"
CHECK_TIMES = "log-check-times"
_SAVE_INTERVAL_S = 60
_RECHECK_MS = 86_400_000
_BATCH_COST_BYTES = 2 << 10
_READ_COST_BYTES = 64 << 10
"""Small batches and small reads count as this much, which limits the CPU time as well."""

_Position = tuple[tuple[str, int], int]
"""A partition, and the next offset to check in it."""


class LogChecker:
    """The background check of one broker's logs. `checked_bytes` counts what it has verified."""

    def __init__(
        self,
        settings: BrokerSettings,
        replicas: Iterable[Partition],
        logs: LogManager,
        wall_clock: WallClock,
    ) -> None:
        self._logs = logs
        self._settings = settings
        self._replicas = replicas
        self._task: asyncio.Task[None] | None = None
        self._wall_clock = wall_clock
        self._files: tuple[OffsetCheckpoint, OffsetCheckpoint] | None = None
        self._position: _Position | None = None
        self._save_at_s = 0.0
        self._intact_ms: dict[PartitionLog, int] = {}
        self.checked_bytes = 0

    def start(self, scope: Scope) -> None:
        if self._settings.minikafka_log_check_bytes_per_second:
            self._task = scope.keep_running(self._run, "check the logs")

    async def stop(self) -> None:
        """Stop checking, and save the progress."""
        task, self._task = self._task, None
        if task is not None:
            task.cancel()
            await asyncio.wait([task])
            await self._save()

    async def _run(self) -> None:
        with suppress(OSError):  # The round then starts from the beginning.
            for directory in self._logs.online_directories[:1]:
                await in_slices(self._restore(directory))
        await self._save()  # A later start could not notice the modifications again.
        await asyncio.sleep(self._settings.log_initial_task_delay_ms / 1000)
        self._save_at_s = asyncio.get_running_loop().time() + _SAVE_INTERVAL_S
        while True:
            first_key, first_offset = self._position or (("", 0), 0)
            for partition in sorted(self._replicas, key=_key):
                if _key(partition) >= first_key and self._is_due(partition.log):
                    await self._check(
                        partition, first_offset if _key(partition) == first_key else 0
                    )
            self._position = None
            await self._save()
            await asyncio.sleep(self._settings.log_retention_check_interval_ms / 1000)

    def _restore(self, home: LogDirectory) -> Steps[None]:
        """Take over the previous run's progress, except for the segments modified since then."""
        times = OffsetCheckpoint(home.disk, home.path, CHECK_TIMES)
        position = OffsetCheckpoint(home.disk, home.path, CHECKPOINT)
        times_ms, position_ms = (
            home.disk.stat(each.path).modified_ms if each.offsets else 0
            for each in (times, position)
        )
        for directory in self._logs.online_directories:
            # After a crash, the broker's own later writes count as modifications too.
            since_ms = directory.stopped_ms or times_ms
            position_since_ms = directory.stopped_ms or position_ms
            if max(since_ms, position_since_ms) > self._wall_clock.now_ms():
                continue  # The clock was set back, so a modification can look older than it is.
            for key, log in list(directory.logs.items()):
                if key in times.offsets and (yield from first_modified(log, since_ms)) is None:
                    self._intact_ms[log] = times.offsets[key]
                if (offset := position.offsets.get(key)) is not None:
                    modified = yield from first_modified(log, position_since_ms)
                    self._position = key, offset if modified is None else min(offset, modified)
        self._files = times, position

    def _is_due(self, log: PartitionLog) -> bool:
        """Return whether to read a log. An operator may have restored a damaged one's files."""
        if log not in self._intact_ms or damage_of(log):
            return True
        return not 0 <= self._wall_clock.now_ms() - self._intact_ms[log] < _RECHECK_MS

    async def _check(self, partition: Partition, offset: int) -> None:
        """Check a replica from `offset` up to its current end."""
        end_offset = partition.log.log_end_offset
        await self._pace(0)
        while not partition.retired:
            offset = max(offset, partition.log.log_start_offset)
            if offset >= min(end_offset, partition.log.log_end_offset):
                if partition.log.size_bytes:
                    self._intact_ms[partition.log] = self._wall_clock.now_ms()
                return
            try:
                offset = await self._check_segment(partition.log, offset)
            except (KafkaError, OSError) as error:
                _LOG.debug("%s: the background check has stopped: %s", partition.name, error)
                return
            except Exception:  # noqa: BLE001  # One log must not hold up the rest.
                _LOG.exception("%s: the background check failed", partition.name)
                return

    async def _check_segment(self, log: PartitionLog, offset: int) -> int:
        """Check the rest of the segment that contains `offset`, and return where to continue."""
        check = SegmentCheck(log, offset)
        try:
            async with aclosing(check.blocks()) as blocks:
                async for block in blocks:
                    offset, size = block.headers[-1][1].next_offset, block.end - block.start
                    self._position = (log.topic, log.partition), offset
                    self.checked_bytes += size
                    await self._pace(max(size, len(block.headers) * _BATCH_COST_BYTES))
        except CorruptLogError:  # The log has reported it.
            await self._pace(0)
            return max(offset, check.end_offset)
        if check.is_outdated:
            return offset
        if (base_offset := check.clear_damage()) is not None:
            _LOG.warning("%s: the damage in segment %d is gone", log.directory, base_offset)
        return max(offset, check.end_offset)

    async def _pace(self, cost_bytes: int) -> None:
        rate = self._settings.minikafka_log_check_bytes_per_second
        await asyncio.sleep(max(cost_bytes, _READ_COST_BYTES) / rate)
        if (now_s := asyncio.get_running_loop().time()) >= self._save_at_s:
            self._save_at_s = now_s + _SAVE_INTERVAL_S
            await self._save()

    async def _save(self) -> None:
        # A recreated topic must not inherit the time of the deleted log with the same name.
        logs = {log for each in self._logs.online_directories for log in each.logs.values()}
        # A repair keeps the files' times, so the next start could not tell that it needs a check.
        self._intact_ms = {
            log: at_ms
            for log, at_ms in self._intact_ms.items()
            if log in logs and not damage_of(log)
        }
        if self._files is None:
            return
        times, position = self._files
        times.offsets = {(log.topic, log.partition): at for log, at in self._intact_ms.items()}
        position.offsets = dict([self._position] if self._position else [])
        try:
            for each in self._files:
                if each.offsets != each.durable:
                    await each.write()
        except OSError as error:  # The next start then repeats a part of the round.
            _LOG.debug("cannot save the progress of the background check: %s", error)


def _key(partition: Partition) -> tuple[str, int]:
    return partition.topic, partition.index

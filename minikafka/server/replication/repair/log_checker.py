"""Slowly reads all logs of a broker once a day, to find damage before a reader does.

A round visits the replicas in the order of their names, and the next one begins
`log.retention.check.interval.ms` later. It skips the intact logs that this run of the broker has
read within a day. The position in a round survives a restart in the file `log-check-checkpoint` of
one log directory. The reads bypass the page cache, so they test the disk itself and evict nothing.
"""

from __future__ import annotations

import asyncio
import logging
from contextlib import aclosing, suppress
from typing import TYPE_CHECKING

from minikafka.protocol.errors import KafkaError
from minikafka.server.log.directories.offset_checkpoint import OffsetCheckpoint
from minikafka.server.log.errors import CorruptLogError
from minikafka.server.log.reading.checking import check_segment, clear_damage

if TYPE_CHECKING:
    from collections.abc import Iterable

    from minikafka.runtime.tasks import Scope
    from minikafka.server.log.partition_log import PartitionLog
    from minikafka.server.replication.partition import Partition
    from minikafka.server.replication.storage.log_manager import LogManager
    from minikafka.server.settings.broker import BrokerSettings

_LOG = logging.getLogger("minikafka.replicas")

CHECKPOINT = "log-check-checkpoint"
_SAVE_INTERVAL_S = 60
_RECHECK_S = 86_400
_BATCH_COST_BYTES = 2 << 10
_READ_COST_BYTES = 64 << 10
"""Small batches and small reads count as this much, which limits the CPU time as well."""

_Position = tuple[tuple[str, int], int]
"""A partition, and the next offset to check in it."""


class LogChecker:
    """The background check of one broker's logs. `checked_bytes` counts what it has verified."""

    def __init__(
        self, settings: BrokerSettings, replicas: Iterable[Partition], logs: LogManager
    ) -> None:
        self._logs = logs
        self._settings = settings
        self._replicas = replicas
        self._task: asyncio.Task[None] | None = None
        self._checkpoint: OffsetCheckpoint | None = None
        self._position: _Position | None = None
        self._save_at_s = 0.0
        self._due_s: dict[Partition, float] = {}
        self.checked_bytes = 0

    def start(self, scope: Scope) -> None:
        if self._settings.minikafka_log_check_bytes_per_second:
            self._task = scope.spawn(self._run(), "check the logs")

    async def stop(self) -> None:
        """Stop checking, and save the position."""
        task, self._task = self._task, None
        if task is not None:
            task.cancel()
            await asyncio.wait([task])
            await self._save()

    async def _run(self) -> None:
        await asyncio.sleep(self._settings.log_initial_task_delay_ms / 1000)
        with suppress(OSError):  # The round then starts from the beginning.
            for directory in self._logs.online_directories[:1]:
                self._checkpoint = OffsetCheckpoint(directory.disk, directory.path, CHECKPOINT)
                self._position = next(iter(self._checkpoint.offsets.items()), None)
        self._save_at_s = asyncio.get_running_loop().time() + _SAVE_INTERVAL_S
        while True:
            first_key, first_offset = self._position or (("", 0), 0)
            for partition in sorted(self._replicas, key=_key):
                if _key(partition) >= first_key and self._is_due(partition):
                    await self._check(
                        partition, first_offset if _key(partition) == first_key else 0
                    )
            self._position = None
            self._due_s = {each: at_s for each, at_s in self._due_s.items() if not each.retired}
            await self._save()
            await asyncio.sleep(self._settings.log_retention_check_interval_ms / 1000)

    def _is_due(self, partition: Partition) -> bool:
        """Return whether to read a log. An operator may have restored a damaged one's files."""
        now_s = asyncio.get_running_loop().time()
        return self._due_s.get(partition, now_s) <= now_s or bool(partition.log.damage)

    async def _check(self, partition: Partition, offset: int) -> None:
        """Check a replica from `offset` up to its current end."""
        is_whole, end_offset = not offset, partition.log.log_end_offset
        await self._pace(0)
        while not partition.retired:
            offset = max(offset, partition.log.log_start_offset)
            if offset >= min(end_offset, partition.log.log_end_offset):
                if is_whole and partition.log.segments.size_bytes:
                    self._due_s[partition] = asyncio.get_running_loop().time() + _RECHECK_S
                return
            try:
                offset = await self._check_segment(partition.log, offset)
            except (KafkaError, OSError) as error:
                _LOG.debug("%s: the background check has stopped: %s", partition.name, error)
                return

    async def _check_segment(self, log: PartitionLog, offset: int) -> int:
        """Check the rest of the segment that contains `offset`, and return where to continue."""
        segments = log.segments
        version, segment = segments.version, segments.from_offset(offset)[0]
        end_offset = segments.end_offset(segment, log.log_end_offset)
        # Only a check of all readable records can show that earlier damage is gone.
        may_clear = segment.damage and offset <= max(segment.base_offset, log.log_start_offset)
        try:
            async with aclosing(check_segment(segments, log.reader, offset)) as blocks:
                async for block in blocks:
                    offset, size = block.headers[-1][1].next_offset, block.end - block.start
                    self._position = (log.topic, log.partition), offset
                    self.checked_bytes += size
                    await self._pace(max(size, len(block.headers) * _BATCH_COST_BYTES))
        except CorruptLogError:  # The log has reported it.
            await self._pace(0)
            return max(offset, end_offset)
        if segments.version != version:
            return offset
        if may_clear:
            clear_damage(segment)
            _LOG.warning("%s: the damage in segment %d is gone", log.directory, segment.base_offset)
        return max(offset, end_offset)

    async def _pace(self, cost_bytes: int) -> None:
        rate = self._settings.minikafka_log_check_bytes_per_second
        await asyncio.sleep(max(cost_bytes, _READ_COST_BYTES) / rate)
        if (now_s := asyncio.get_running_loop().time()) >= self._save_at_s:
            self._save_at_s = now_s + _SAVE_INTERVAL_S
            await self._save()

    async def _save(self) -> None:
        checkpoint, offsets = self._checkpoint, dict([self._position] if self._position else [])
        if checkpoint is not None and offsets != checkpoint.durable:
            checkpoint.offsets = offsets
            try:
                await checkpoint.write()
            except OSError as error:  # The next start then repeats a part of the round.
                _LOG.debug("cannot save the position of the background check: %s", error)


def _key(partition: Partition) -> tuple[str, int]:
    return partition.topic, partition.index

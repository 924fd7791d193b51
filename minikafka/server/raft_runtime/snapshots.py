"""Writes metadata snapshots, so that the log need not be kept from its beginning (KIP-630).

A snapshot is written after `metadata.log.max.record.bytes.between.snapshots` of new records, or
after `metadata.log.max.snapshot.interval.ms` if anything has changed.

As in Kafka, only retention deletes old data. It applies when the log and snapshots exceed
`metadata.max.retention.bytes`, or the second oldest snapshot is older than
`metadata.max.retention.ms`. The oldest snapshot is then deleted, together with the segments that
the next snapshot covers. One snapshot is always kept.

The image's records are collected in one step, because the next commit changes the image. They are
then encoded in small slices between other work. With 10,000 partitions, collecting takes only a
fraction of the time of encoding.
"""

from __future__ import annotations

import asyncio
import logging
from typing import TYPE_CHECKING

from minikafka.protocol.metadata_records import encode_record
from minikafka.runtime.tasks import yield_to_loop
from minikafka.server.log.errors import LogFailedError
from minikafka.server.metadata.record_versions import record_version
from minikafka.server.metadata.snapshot import snapshot_records
from minikafka.server.raft_core.snapshots import Snapshot, parse_snapshot_name, snapshot_name

if TYPE_CHECKING:
    from collections.abc import Callable

    from minikafka.runtime.clock import AgeClock, WallClock
    from minikafka.runtime.disk import Disk, FileStatus
    from minikafka.runtime.tasks import Scope
    from minikafka.server.metadata.delta import MetadataDelta
    from minikafka.server.metadata.image import MetadataImage
    from minikafka.server.raft_core.node import RaftNode
    from minikafka.server.raft_runtime.log import RaftLog
    from minikafka.server.settings.broker import BrokerSettings

_LOG = logging.getLogger("minikafka.quorum")

MAX_BATCHES_PER_INTERVAL = 10_000
"""The number of new batches at which a node does not wait for the end of the snapshot interval.

This bounds the replay at startup on a busy cluster, and on a node that never runs for a whole
interval.
"""
MIN_RECORDS_PER_INTERVAL = 10_000
"""The number of new records from which a node does not wait either, once they also outnumber the
records of its last snapshot.

A start holds the records after the snapshot in memory until the quorum confirms them. That memory
then depends on the size of the metadata, and not on how often it has changed.
"""
_RECORDS_PER_SLICE = 20
"""The number of records to encode per event loop iteration, which takes about 0.4 ms."""


class MetadataSnapshots:
    """Writes a node's snapshots and deletes old ones. Call `publish` after every commit.

    A snapshot is taken only while `is_allowed` returns True. A failed write is logged and retried
    when the next snapshot is due. Its only effect is a slower restart.
    """

    def __init__(
        self,
        *,
        settings: BrokerSettings,
        disk: Disk,
        log: RaftLog,
        node: RaftNode,
        wall_clock: WallClock,
        age_clock: AgeClock,
        scope: Scope,
        is_allowed: Callable[[], bool],
    ) -> None:
        self._settings = settings
        self._disk = disk
        self._directory = log.directory
        self._quorum_log = log
        self._log = log.log
        self._node = node
        self._wall_clock = wall_clock
        self._age_clock = age_clock
        self._scope = scope
        self._is_allowed = is_allowed
        self._writing: asyncio.Task[None] | None = None
        self._image: MetadataImage | None = None
        self._count_from_latest()

    @property
    def _latest(self) -> tuple[int, int]:
        """The (end offset, epoch) of the newest snapshot that the log uses.

        A file with a later name is damaged, or was fetched and is not installed yet.
        """
        return self._quorum_log.latest_snapshot or (0, 0)

    def _count_from_latest(self) -> None:
        """Count the bytes and records for the next snapshot from the end of the newest one."""
        self._end_offset = self._latest[0]
        self._size_at_snapshot = self._size_below(self._end_offset)
        self._due_offset = self._end_offset + MIN_RECORDS_PER_INTERVAL

    def start(self) -> None:
        """Start the timer that triggers a metadata snapshot every
        `metadata.log.max.snapshot.interval.ms`, unless that setting is 0. The timer runs until the
        node shuts down.
        """
        if (interval_ms := self._settings.metadata_log_max_snapshot_interval_ms) > 0:
            self._age_clock.call_every(interval_ms, self._interval_passed)

    async def stop(self) -> None:
        """Cancel any snapshot in progress.

        This is safe because snapshots are written atomically.
        """
        task, self._writing = self._writing, None
        if task is not None and not task.done():
            task.cancel()
            await asyncio.wait([task])

    def publish(self, image: MetadataImage, delta: MetadataDelta) -> None:
        """Handle a metadata commit by starting to write a snapshot if enough bytes, batches or
        records have been appended since the last snapshot. No snapshot is started while another is
        being written.
        """
        self._image = image
        if self._latest[0] > self._end_offset:  # The leader's snapshot has replaced the log.
            self._count_from_latest()
        new_bytes = self._log.size_bytes - self._size_at_snapshot
        settings = self._settings
        is_long = (
            self._log.snapshotter.batch_count >= MAX_BATCHES_PER_INTERVAL
            or image.offset >= self._due_offset
        )
        if new_bytes >= settings.metadata_log_max_record_bytes_between_snapshots or (
            settings.metadata_log_max_snapshot_interval_ms > 0 and is_long
        ):
            self._start_snapshot(image)

    def _interval_passed(self) -> None:
        image = self._image
        if image is not None and image.offset >= self._end_offset:
            self._start_snapshot(image)

    def _start_snapshot(self, image: MetadataImage) -> None:
        if self._is_allowed() and (self._writing is None or self._writing.done()):
            self._size_at_snapshot = self._log.size_bytes
            self._writing = self._scope.spawn(self._write(image), "metadata snapshot")

    async def _write(self, image: MetadataImage) -> None:
        end_offset, epoch, contained_ms = image.offset + 1, image.epoch, image.wall_ms
        # Use the voters as of this offset, because a later change may never be committed.
        kraft_version, voters = self._node.voters_before(end_offset)
        level = image.metadata_version
        records = list(snapshot_records(image))
        self._due_offset = end_offset + max(MIN_RECORDS_PER_INTERVAL, len(records))
        values: list[bytes] = []
        for start in range(0, len(records), _RECORDS_PER_SLICE):
            values += [
                encode_record(record, record_version(record, level))
                for record in records[start : start + _RECORDS_PER_SLICE]
            ]
            await yield_to_loop()
        snapshot = Snapshot(
            values,
            last_contained_ms=contained_ms,
            kraft_version=kraft_version,
            voters=voters if kraft_version > 0 else None,
        )
        data = snapshot.encode(epoch=epoch, wall_ms=self._wall_clock.now_ms())
        name = snapshot_name(end_offset, epoch)
        try:
            # A restart skips the batches below the snapshot, so they must be durable and indexed.
            await self._log.snapshotter.take()
            await self._disk.replace_atomically(f"{self._directory}/{name}", data)
            self._end_offset = max(self._end_offset, end_offset)
            self._quorum_log.snapshot_written(end_offset, epoch)
            await self._clean()
        except LogFailedError as error:
            self._scope.on_fatal("metadata snapshot", error)
            return
        except OSError as error:
            _LOG.error("failed to write metadata snapshot %s/%s: %s", self._directory, name, error)
            return
        _LOG.info("wrote snapshot %s with %d records, %d bytes", name, len(records), len(data))

    async def _clean(self) -> None:
        """Enforce the retention limits of the metadata log by deleting the oldest snapshots and the
        log segments that the remaining snapshots cover.
        """
        present = [each for each in self._snapshots_on_disk() if each[:2] <= self._latest]
        total = self._log.size_bytes + sum(status.size for _, _, status in present)
        old: list[str] = []
        while len(present) > 1 and self._exceeds_retention(total, present[1][2]):
            _, _, status = present.pop(0)
            total -= status.size
            old.append(f"{self._directory}/{status.name}")
        if not old:
            return
        self._quorum_log.advance_start_to_snapshot(*present[0][:2])
        wall_ms = self._wall_clock.now_ms()
        size_before = self._log.size_bytes
        self._log.delete_old_segments(wall_ms, max(self._node.high_watermark, 0))
        self._size_at_snapshot -= size_before - self._log.size_bytes
        await self._disk.remove(old)
        await self._log.purge(wall_ms)

    def _exceeds_retention(self, total: int, second: FileStatus) -> bool:
        settings = self._settings
        if 0 <= settings.metadata_max_retention_bytes < total:
            return True
        age_ms = self._wall_clock.now_ms() - second.modified_ms
        return 0 <= settings.metadata_max_retention_ms < age_ms

    def _snapshots_on_disk(self) -> list[tuple[int, int, FileStatus]]:
        """Return the (end offset, epoch, file status) of each snapshot, oldest first."""
        found = []
        for status in self._disk.scan(self._directory):
            parsed = parse_snapshot_name(status.name)
            if parsed is not None:
                found.append((*parsed, status))
        return sorted(found, key=lambda snapshot: snapshot[:2])

    def _size_below(self, offset: int) -> int:
        log = self._log
        count = log.log_end_offset - log.log_start_offset
        below = min(max(offset - log.log_start_offset, 0), count)
        return log.size_bytes * below // count if count else 0

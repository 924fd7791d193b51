"""Snapshots of the metadata: its log need not be kept, nor read, from the beginning (KIP-630).

A new one is written after `metadata.log.max.record.bytes.between.snapshots` of new records, and
after `metadata.log.max.snapshot.interval.ms` if anything has changed. Old log segments are removed
by retention only, as in Kafka: when log and snapshots exceed `metadata.max.retention.bytes`,
or the second oldest snapshot is older than `metadata.max.retention.ms`, the oldest goes, and with
it what only it needs. One snapshot always stays.

The records of the image are collected in one go, for the image changes with the next commit; they
are encoded and written piece by piece beside it. Measured with 10,000 partitions (CPython 3.11,
2-vCPU machine): 36 ms to collect, 190 ms to encode, in pieces of less than a millisecond.
"""

from __future__ import annotations

import asyncio
import logging
from typing import TYPE_CHECKING

from minikafka.protocol.metadata_records import encode_record
from minikafka.runtime.tasks import yield_to_loop
from minikafka.server.metadata.features import METADATA_VERSION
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

_RECORDS_PER_SLICE = 20
"""Encoded between two turns of the loop: about 0.4 ms."""


class MetadataSnapshots:
    """Writes the snapshots of one node and removes old ones; `publish` is told of every commit.

    None is taken while a metadata transaction is open (`in_transaction`), for the image lacks its
    records. If writing fails, that is logged, and the next snapshot is due after as many records
    again: the node only needs longer to restart.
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
        in_transaction: Callable[[], bool],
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
        self._in_transaction = in_transaction
        self._writing: asyncio.Task[None] | None = None
        self._end_offset = max((found[0] for found in self._snapshots_on_disk()), default=0)
        self._size_at_snapshot = self._size_below(self._end_offset)
        self._image: MetadataImage | None = None

    def start(self) -> None:
        """Begin to count time; ends with the age clock."""
        if self._settings.metadata_log_max_snapshot_interval_ms > 0:
            self._wait_for_interval()

    async def stop(self) -> None:
        """Cancel a snapshot that is being written; it becomes visible in one last step."""
        task, self._writing = self._writing, None
        if task is not None and not task.done():
            task.cancel()
            await asyncio.wait([task])

    def publish(self, image: MetadataImage, delta: MetadataDelta) -> None:
        """Called after each commit, with the image as it is now."""
        self._image = image
        new_bytes = self._log.segments.size_bytes - self._size_at_snapshot
        if new_bytes >= self._settings.metadata_log_max_record_bytes_between_snapshots:
            self._start_snapshot(image)

    def _wait_for_interval(self) -> None:
        interval_ms = self._settings.metadata_log_max_snapshot_interval_ms
        self._age_clock.call_later(interval_ms, self._interval_passed)

    def _interval_passed(self) -> None:
        self._wait_for_interval()
        image = self._image
        if image is not None and image.offset >= self._end_offset:
            self._start_snapshot(image)

    def _start_snapshot(self, image: MetadataImage) -> None:
        if not self._in_transaction() and (self._writing is None or self._writing.done()):
            self._size_at_snapshot = self._log.segments.size_bytes
            self._writing = self._scope.spawn(self._write(image), "metadata snapshot")

    async def _write(self, image: MetadataImage) -> None:
        end_offset, epoch, contained_ms = image.offset + 1, image.epoch, image.wall_ms
        # Not those of now: a change behind this offset may never be committed.
        kraft_version, voters = self._node.voters_before(end_offset)
        level = image.features.get(METADATA_VERSION, 0)
        records = list(snapshot_records(image))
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
            await self._disk.replace_atomically(f"{self._directory}/{name}", data)
            self._end_offset = end_offset
            self._quorum_log.snapshot_written(end_offset, epoch)
            await self._clean()
        except OSError as error:
            _LOG.error("%s/%s: no snapshot was written: %s", self._directory, name, error)
            return
        _LOG.info("wrote snapshot %s of %d records, %d bytes", name, len(records), len(data))

    async def _clean(self) -> None:
        """Apply retention: the oldest snapshots go, and the log below the oldest that stays."""
        present = self._snapshots_on_disk()
        total = self._log.segments.size_bytes + sum(status.size for _, _, status in present)
        old: list[str] = []
        while len(present) > 1 and self._exceeds_retention(total, present[1][2]):
            _, _, status = present.pop(0)
            total -= status.size
            old.append(f"{self._directory}/{status.name}")
        if not old:
            return
        self._quorum_log.advance_start_to_snapshot(*present[0][:2])
        wall_ms = self._wall_clock.now_ms()
        size_before = self._log.segments.size_bytes
        self._log.delete_old_segments(wall_ms, max(self._node.high_watermark, 0))
        self._size_at_snapshot -= size_before - self._log.segments.size_bytes
        await self._disk.remove(old)
        await self._log.segments.purge(wall_ms)

    def _exceeds_retention(self, total: int, second: FileStatus) -> bool:
        settings = self._settings
        if 0 <= settings.metadata_max_retention_bytes < total:
            return True
        age_ms = self._wall_clock.now_ms() - second.modified_ms
        return 0 <= settings.metadata_max_retention_ms < age_ms

    def _snapshots_on_disk(self) -> list[tuple[int, int, FileStatus]]:
        """(end offset, epoch, file) of the snapshots, oldest first."""
        found = []
        for status in self._disk.scan(self._directory):
            parsed = parse_snapshot_name(status.name)
            if parsed is not None:
                found.append((*parsed, status))
        return sorted(found, key=lambda snapshot: snapshot[:2])

    def _size_below(self, offset: int) -> int:
        """About how many bytes of the log lie below `offset`."""
        log = self._log
        count = log.log_end_offset - log.log_start_offset
        below = min(max(offset - log.log_start_offset, 0), count)
        return log.segments.size_bytes * below // count if count else 0

"""The clocks of a test node, which `Cluster.advance` moves ahead of the clients' clocks.

Clients keep stamping records with real time, so after an advance new records would look old on
arrival. The records are not modified. Instead, each segment is assigned the time at which it was
written according to the node's clock. That time is derived from the file's modification time, so it
survives a restart.
"""

import asyncio
import os
from collections.abc import Iterator, Sequence
from contextlib import suppress
from uuid import UUID

from minikafka.runtime.clock import AgeClock, WallClock
from minikafka.runtime.slices import run_to_completion, slices_of
from minikafka.runtime.system import native_path
from minikafka.server.log.formats.segment_files import LOG_SUFFIX
from minikafka.server.log.partition_log import PartitionLog
from minikafka.server.log.segments.indexing import load_timestamps
from minikafka.server.log.segments.segment import Segment
from minikafka.server.replication.partition import Partition
from minikafka.server.replication.replica_manager import ReplicaManager

_BACKDATED_MS = 60_000
_Position = tuple[UUID, int, int]
"""A tuple of topic id, partition index and offset."""


class MovableClock(AgeClock):
    """The clock that a test node uses to measure the age of its data. A test can make this clock
    jump forward, which also moves the node's wall clock.

    `replicas` is set once the broker has created its replica manager.

    If `spares_backdated` is true and the clock has not been moved, periodic retention checks never
    treat a log segment as older than its file. Otherwise such a check would occasionally delete the
    records of a producer whose clock is frozen in the past.
    """

    def __init__(self) -> None:
        self.wall = WallClock()
        super().__init__(asyncio.get_running_loop(), self.wall)
        self.replicas: ReplicaManager | None = None
        self.spares_backdated = False
        self._history: Sequence[tuple[int, int]] = ()
        # The key is the segment's end offset, which stays the same when compaction rewrites the
        # file.
        self._last_written_ms: dict[_Position, int] = {}
        self._first_written_ms: dict[Segment, int] = {}

    def set_history(self, history: Sequence[tuple[int, int]]) -> None:
        """Store the history of how far the cluster's clock has been ahead of real time, and move
        this clock to the latest entry.

        Each entry is a pair in milliseconds: the real time at which the clock was moved, and the
        clock's new offset from real time.
        """
        offset_ms = history[-1][1] if history else 0
        missed_ms = offset_ms - self.wall.offset_ms
        self._history = history
        if missed_ms < 0:
            self.wall.offset_ms = offset_ms
            self._last_written_ms.clear()
            self._date_segments()
        elif missed_ms:  # This node missed an advance while it was paused or down.
            self.jump(missed_ms)

    async def step(self, offset_ms: int) -> None:
        """Set the clock to `offset_ms` ahead of real time, run every periodic task once, and wait
        for those tasks to finish.
        """
        by_ms = offset_ms - self.wall.offset_ms
        self._date_segments()
        self._roll_old_segments(self.wall.now_ms() + by_ms)
        before = asyncio.all_tasks()
        # The test has asked for these checks, so they spare nothing, even if `by_ms` is 0.
        spares, self.spares_backdated = self.spares_backdated, False
        try:
            self.jump(by_ms)
        finally:
            self.spares_backdated = spares
        if begun := asyncio.all_tasks() - before:
            await asyncio.wait(begun)

    def _fire(self) -> int:
        # Run without yielding to the event loop. The test inspects the result immediately
        # afterwards, and backdated records are protected only during this call.
        with slices_of():
            return self._fire_with_dates()

    def _fire_with_dates(self) -> int:
        if self.wall.offset_ms:
            self._date_segments()
        if self.wall.offset_ms or not self.spares_backdated:
            return super()._fire()
        limit_ms = self.wall.now_ms() - _BACKDATED_MS
        segments = [each for _, log in self._logs() for each in log.segments.all if each.size]
        backdated = [each for each in segments if each.indexes.largest.timestamp < limit_ms]
        for segment in backdated:
            with suppress(OSError):  # The broker will encounter and report the same error.
                segment.written_ms = _modified_ms(segment)
        fired = super()._fire()
        for segment in backdated:
            segment.written_ms = -1
        return fired

    def _logs(self) -> Iterator[tuple[Partition, PartitionLog]]:
        for partition in list(self.replicas or ()):
            yield partition, partition.log

    def _date_segments(self) -> None:
        last, first = {}, {}
        for partition, log in self._logs():
            ends = [*log.segments.base_offsets[1:], log.log_end_offset]
            for segment, end in zip(log.segments.all, ends, strict=True):
                if segment.size:
                    key = (partition.topic_id, partition.index, end)
                    if key not in self._last_written_ms:
                        self._last_written_ms[key] = self._written_ms(segment)
                        _date_producers(log, segment.base_offset, self._last_written_ms[key])
                    segment.written_ms = last[key] = self._last_written_ms[key]
                    first[segment] = self._first_written_ms.get(segment, segment.written_ms)
        self._last_written_ms, self._first_written_ms = last, first

    def _written_ms(self, segment: Segment) -> int:
        """Return the time that the node's clock showed at the last append to a segment.

        Return -1 if that append happened before the clock was first moved.
        """
        real_ms = _modified_ms(segment)
        offsets = [offset_ms for since_ms, offset_ms in self._history if since_ms < real_ms]
        return real_ms + min(offsets[-1], self.wall.offset_ms) if offsets else -1

    def _roll_old_segments(self, wall_ms: int) -> None:
        """Roll the active segments that will have reached their maximum age at `wall_ms`.

        Kafka would roll them only on the next append, and could not compact them until then.
        """
        for partition, log in self._logs():
            active, settings = log.segments.active, log.settings
            limit_ms = settings.segment_ms
            if "compact" in settings.cleanup_policy:
                limit_ms = min(limit_ms, settings.max_compaction_lag_ms)
            try:
                run_to_completion(load_timestamps(active))
                began_ms = max(
                    active.indexes.first_timestamp, self._first_written_ms.get(active, wall_ms)
                )
                if wall_ms - began_ms >= limit_ms:
                    log.roll(wall_ms)
            except OSError as error:
                assert self.replicas is not None
                self.replicas.storage_failed(partition, error)


def _modified_ms(segment: Segment) -> int:
    return os.stat(native_path(segment.files.path(LOG_SUFFIX))).st_mtime_ns // 1_000_000


def _date_producers(log: PartitionLog, from_offset: int, written_ms: int) -> None:
    """Set the last-write timestamp of each producer that wrote at or after `from_offset` to at
    least `written_ms`.

    A producer's state expires based on that timestamp. If the state expired too early, the
    producer's retries would create duplicates.
    """
    for producer in log.producers.entries.values():
        if producer.last_offset >= from_offset:
            producer.last_timestamp = max(producer.last_timestamp, written_ms)

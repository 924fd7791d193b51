"""The periodic work on a broker's replicas: retention, checkpoints, expiry, removal of files.

It runs by the age clock, so that a test that moves that clock by a week sees a week of retention at
once. An I/O error takes the log directory offline, as everywhere.
"""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable

from minikafka.log.directory import LogDirectory
from minikafka.log.errors import CorruptLogError
from minikafka.replication.purgatory import Purgatory
from minikafka.replication.replica_manager import ReplicaManager
from minikafka.runtime.clock import AgeClock, WallClock
from minikafka.runtime.tasks import Scope, yield_to_loop
from minikafka.settings.broker import BrokerSettings

logger = logging.getLogger("minikafka.replicas")

# An interval of Kafka that has no setting.
PURGE_CHECK_MS = 1_000
PARTITIONS_PER_STEP = 2_000


class Maintenance:
    """The periodic work on one broker's replicas."""

    def __init__(
        self,
        *,
        settings: BrokerSettings,
        replicas: ReplicaManager,
        purgatory: Purgatory,
        wall_clock: WallClock,
        age_clock: AgeClock,
        scope: Scope,
    ) -> None:
        self._settings = settings
        self._replicas = replicas
        self._purgatory = purgatory
        self._wall_clock = wall_clock
        self._age_clock = age_clock
        self._scope = scope

    def start(self) -> None:
        """Begin; ends when the age clock or the scope is closed."""
        settings = self._settings
        first_ms = settings.log_initial_task_delay_ms
        self._every(
            settings.log_retention_check_interval_ms,
            self.delete_old_segments,
            "retention",
            first_ms=first_ms,
        )
        self._every(
            settings.producer_id_expiration_check_interval_ms,
            self.expire_producers,
            "expiry of producers",
        )
        self._every_async(
            settings.replica_high_watermark_checkpoint_interval_ms,
            self._checkpoint_high_watermarks,
            "checkpoint high watermarks",
        )
        self._every_async(
            settings.log_flush_offset_checkpoint_interval_ms,
            lambda directory: directory.checkpoints.write_recovery_points(),
            "checkpoint recovery points",
            first_ms=first_ms,
        )
        self._every_async(
            settings.log_flush_start_offset_checkpoint_interval_ms,
            lambda directory: directory.checkpoints.write_log_start_offsets(),
            "checkpoint log start offsets",
            first_ms=first_ms,
        )
        self._every_async(PURGE_CHECK_MS, self._purge, "remove deleted files")

    def delete_old_segments(self) -> None:
        """Retention by time, size and log start offset, partition by partition."""
        wall_ms = self._wall_clock.now_ms()
        for directory in list(self._replicas.log_manager.online_directories):
            for partition in list(self._replicas.in_directory(directory)):
                log = partition.log
                try:
                    deleted_count = log.delete_old_segments(wall_ms, partition.high_watermark)
                except OSError as error:
                    self._replicas.directory_failed(directory, error)
                    break
                except CorruptLogError as error:
                    logger.error("retention passes over a corrupt log: %s", error)
                    continue
                if deleted_count:
                    self._purgatory.changed(partition)

    def expire_producers(self) -> None:
        """Forget producers that have not written for `producer.id.expiration.ms`."""
        wall_ms = self._wall_clock.now_ms()
        for partition in self._replicas:
            partition.log.producers.expire(wall_ms)

    async def _checkpoint_high_watermarks(self, directory: LogDirectory) -> None:
        keys, step = list(directory.logs), PARTITIONS_PER_STEP
        offsets = self._replicas.high_watermarks(keys[:step])
        for at in range(step, len(keys), step):
            await yield_to_loop()
            offsets |= self._replicas.high_watermarks(keys[at : at + step])
        await directory.checkpoints.write_high_watermarks(offsets)

    async def _purge(self, directory: LogDirectory) -> None:
        await directory.purge(self._wall_clock.now_ms())

    def _every(
        self, interval_ms: int, work: Callable[[], None], name: str, *, first_ms: int | None = None
    ) -> None:
        """Do it again and again, the first time after `first_ms`, else after one interval."""

        def run() -> None:
            self._age_clock.call_later(interval_ms, run)
            try:
                work()
            except Exception as error:
                logger.error("%s failed", name, exc_info=error)

        self._age_clock.call_later(interval_ms if first_ms is None else first_ms, run)

    def _every_async(
        self,
        interval_ms: int,
        work: Callable[[LogDirectory], Awaitable[None]],
        name: str,
        *,
        first_ms: int | None = None,
    ) -> None:
        async def over_all() -> None:
            for directory in list(self._replicas.log_manager.online_directories):
                try:
                    await work(directory)
                except OSError as error:
                    self._replicas.directory_failed(directory, error)
                except Exception as error:
                    logger.error("%s: %s failed", directory.path, name, exc_info=error)
            self._age_clock.call_later(interval_ms, run)

        def run() -> None:
            self._scope.spawn(over_all(), name)

        self._age_clock.call_later(interval_ms if first_ms is None else first_ms, run)

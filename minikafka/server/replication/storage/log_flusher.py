"""Flushes the broker's logs to disk, when that is due.

By default that is after the first batch and when a segment is full, as in Kafka: acknowledged
records are in the page cache, and replication is what keeps them. `flush.messages` and `flush.ms`
ask for more; with `flush.messages=1` a record is acknowledged after an fsync that began when it was
in the log. Appends that come while one fsync runs share the next; see docs/durability.md.
"""

from __future__ import annotations

import logging

from minikafka.protocol.errors import KafkaError
from minikafka.runtime.clock import AgeClock
from minikafka.runtime.tasks import Scope
from minikafka.server.log.partition_log import PartitionLog
from minikafka.server.replication.partition import NEVER_FLUSH, Partition
from minikafka.server.replication.purgatory import Purgatory
from minikafka.server.replication.replica_manager import ReplicaManager
from minikafka.server.settings.broker import BrokerSettings

logger = logging.getLogger("minikafka.replicas")


class LogFlusher:
    """Flushes the partitions that are due, one after the other, in one task while there are any.

    They are on one disk, whose thread does one fsync at a time in any case.
    """

    def __init__(
        self,
        *,
        settings: BrokerSettings,
        replicas: ReplicaManager,
        purgatory: Purgatory,
        age_clock: AgeClock,
        scope: Scope,
    ) -> None:
        self._replicas = replicas
        self._purgatory = purgatory
        self._age_clock = age_clock
        self._scope = scope
        self._check_interval_ms = max(1, settings.log_flush_scheduler_interval_ms)
        self._due: dict[Partition, None] = {}
        self._is_running = False
        # Partitions with something to flush, and the first check that found them so.
        self._unflushed_since_ms: dict[Partition, int] = {}

    def start(self) -> None:
        """Flush every replica that is served, now or later; check for `flush.ms` if that is set."""
        for partition in self._replicas:
            self._add(partition)
        self._replicas.on_started.append(self._add)
        if self._check_interval_ms != NEVER_FLUSH:
            self._age_clock.call_later(self._check_interval_ms, self._check)

    def request(self, partition: Partition) -> None:
        """Flush a partition soon, with all that has been appended until its turn comes."""
        self._due[partition] = None
        if not self._is_running:
            self._is_running = True
            self._scope.spawn(self._run(), "flush")

    def _add(self, partition: Partition) -> None:
        partition.flush_soon = self.request
        partition.log.on_flush_due = self._request_for
        partition.flush_if_due()

    def _request_for(self, log: PartitionLog) -> None:
        try:
            self.request(self._replicas.partition(log.topic, log.partition))
        except KafkaError:
            return  # it is leaving this broker, and its files are deleted

    def _check(self) -> None:
        """Flush what has waited for `flush.ms`."""
        self._age_clock.call_later(self._check_interval_ms, self._check)
        now_ms = self._age_clock.now_ms()
        before, self._unflushed_since_ms = self._unflushed_since_ms, {}
        for partition in self._replicas:
            log = partition.log
            if log.recovery_point < log.log_end_offset:
                since_ms = before.get(partition, now_ms)
                if now_ms - since_ms >= log.settings.flush_ms:
                    self.request(partition)
                else:
                    self._unflushed_since_ms[partition] = since_ms

    async def _run(self) -> None:
        try:
            while self._due:
                partition = next(iter(self._due))
                del self._due[partition]
                await self._flush(partition)
        finally:
            self._is_running = False

    async def _flush(self, partition: Partition) -> None:
        log = partition.log
        if partition.retired:
            return
        try:
            await log.flush()
        except OSError as error:
            if partition.log is log and not partition.retired:  # else its files have gone
                self._replicas.storage_failed(partition, error)
            return
        partition.advance_high_watermark()
        self._purgatory.committed(partition)

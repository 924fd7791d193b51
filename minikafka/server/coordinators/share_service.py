"""Runs a broker's share coordinators, one per partition of `__share_group_state` that it leads."""

from __future__ import annotations

import logging
from typing import TYPE_CHECKING

from minikafka.protocol.topic_names import SHARE_GROUP_STATE_TOPIC
from minikafka.runtime.slices import Steps
from minikafka.server.coordinators.runtime.coordinator_runtime import CoordinatorRuntime
from minikafka.server.coordinators.runtime.interfaces import BrokerParts, CoordinatorConfig, Replica
lazy from minikafka.server.coordinators.share.coordinator_shard import ShareCoordinatorShard

if TYPE_CHECKING:
    from minikafka.protocol.errors import KafkaError
    from minikafka.server.coordinators.runtime.coordinator_context import CoordinatorContext
    from minikafka.server.settings.broker import BrokerSettings

logger = logging.getLogger("minikafka.coordinators")

LENGTH_CHECK_MS = 15_000


class ShareCoordinators(CoordinatorRuntime["ShareCoordinatorShard"]):
    """Runs a broker's share coordinators, and periodically deletes obsolete records from their
    logs.

    This is necessary because `__share_group_state` has neither compaction nor a retention time.
    """

    __slots__ = ("_prune_interval_ms",)

    def __init__(self, settings: BrokerSettings, broker: BrokerParts) -> None:
        def make_shard() -> ShareCoordinatorShard:
            return ShareCoordinatorShard(settings, broker.image)

        config = CoordinatorConfig(
            write_timeout_ms=settings.share_coordinator_write_timeout_ms,
            codec=settings.share_coordinator_state_topic_compression_codec,
            expiration_interval_ms=settings.share_coordinator_cold_partition_snapshot_interval_ms,
            is_compacted=False,
        )
        super().__init__(SHARE_GROUP_STATE_TOPIC, make_shard, broker, config)
        self._prune_interval_ms = settings.share_coordinator_state_topic_prune_interval_ms

    def start(self) -> None:
        """Start loading the share coordinators that this broker runs, and schedule the periodic
        deletion of their obsolete log records.
        """
        super().start()
        self._repeat(LENGTH_CHECK_MS, self._prune_if_long)
        self._broker.age_clock.call_every(self._prune_interval_ms, self._prune)

    def _prune(self) -> None:
        for context in self.contexts():
            self._prune_log(context)

    def _prune_log(self, context: CoordinatorContext[ShareCoordinatorShard]) -> None:
        pruning = _Pruning(context.replica, self._broker)
        context.read(pruning, lambda shard: shard.first_needed_offset())

    def _prune_if_long(self, context: CoordinatorContext[ShareCoordinatorShard]) -> Steps[None]:
        """Prune a busy log without waiting for the prune interval, because the next coordinator has
        to replay every record.
        """
        log = context.replica.log
        if log.log_end_offset - log.log_start_offset > context.shard.max_log_records:
            yield from context.remove_expired()
            self._prune_log(context)


class _Pruning:
    """Deletes obsolete records from one partition of `__share_group_state`.

    The share coordinator calls `answer` with the first offset that it still needs, and this object
    advances the log start offset to that offset. The call comes only after the records that replace
    the obsolete ones are committed.
    """

    def __init__(self, replica: Replica, broker: BrokerParts) -> None:
        self._replica = replica
        self._broker = broker

    def answer(self, offset: int) -> None:
        if self._replica.is_leader:
            try:
                self._replica.delete_records(offset)
            except OSError as error:
                self._broker.replicas.storage_failed(self._replica, error)

    def fail(self, error: KafkaError) -> None:
        logger.debug(
            "could not delete obsolete records from partition %s; the broker will retry later: %s",
            self._replica.name,
            error,
        )

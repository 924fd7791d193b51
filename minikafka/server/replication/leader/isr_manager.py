"""Maintains the in-sync replica set (ISR) of each partition that this broker leads.

The leader checks whether a follower can join whenever the follower fetches or its broker's
registration changes. It checks for lagging followers twice per `replica.lag.time.max.ms`. The rules
are in `isr`, and `alter_partition_manager` sends the changes to the controller.
"""

from __future__ import annotations

import asyncio
import logging
from functools import partial
from typing import TYPE_CHECKING

from minikafka.protocol.errors import error_code
from minikafka.protocol.ids import NO_EPOCH
from minikafka.server.metadata.directory_ids import is_online_directory
from minikafka.server.replication.leader.alter_partition_manager import AlterPartitionManager
from minikafka.server.replication.leader.isr import (
    IsrChange,
    Outcome,
    apply_answer,
    outcome_of,
    prepare_isr_expand,
    prepare_isr_shrink,
    update_joining,
)
from minikafka.server.replication.loop_time import loop_time_ms

if TYPE_CHECKING:
    from collections.abc import Callable
    from random import Random

    from minikafka.protocol.messages.alter_partition import AlterPartitionResponsePartitionData
    from minikafka.runtime.tasks import Scope
    from minikafka.server.metadata.delta import MetadataDelta
    from minikafka.server.metadata.image import MetadataImage
    from minikafka.server.replication.leader.alter_partition_manager import Controller
    from minikafka.server.replication.partition import Partition
    from minikafka.server.replication.purgatory import Purgatory
    from minikafka.server.settings.broker import BrokerSettings

logger = logging.getLogger("minikafka.replicas")


class IsrManager:
    """Expands and shrinks the ISRs of the partitions that this broker leads."""

    def __init__(
        self, *, settings: BrokerSettings, image: MetadataImage, purgatory: Purgatory
    ) -> None:
        self._lag_max_ms = settings.replica_lag_time_max_ms
        self._image = image
        self._purgatory = purgatory
        self._alter_partition = AlterPartitionManager(settings.node_id, self._handle_answer)
        self._leading: dict[Partition, None] = {}
        self._timer: asyncio.TimerHandle | None = None

    def start(
        self, controller: Controller, broker_epoch: Callable[[], int], scope: Scope, random: Random
    ) -> None:
        """Start proposing ISR changes. `broker_epoch` returns this broker's current epoch."""
        self._alter_partition.start(controller, broker_epoch, scope, random)
        self._check_all()

    def stop(self) -> None:
        self._alter_partition.stop()
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def role_changed(self, partition: Partition) -> None:
        """Start or stop managing a partition's ISR, depending on whether this broker leads it."""
        if partition.is_leader:
            self._leading[partition] = None
            partition.is_eligible = partial(self.is_eligible, (partition.topic, partition.index))
            self.maybe_expand_isr(partition)
        else:
            self._leading.pop(partition, None)

    def publish(self, delta: MetadataDelta) -> None:
        """After a metadata change, check whether followers whose broker registration has changed
        can now join an ISR.

        Also retry the DeleteRecords requests that wait for those followers.
        """
        if not delta.changed_brokers:
            return
        for partition in self._leading:
            if not delta.changed_brokers.isdisjoint(partition.followers):
                self.maybe_expand_isr(partition)
                # DeleteRecords waits only for live followers, so it may be able to complete now.
                self._purgatory.deleted(partition)

    def is_eligible(self, key: tuple[str, int], broker_id: int, broker_epoch: int) -> bool:
        """Return whether a broker's replica of the partition `key` may join the ISR.

        The broker must be registered with the given broker epoch, and must be neither fenced nor
        shutting down. An epoch of -1 matches any broker epoch. The replica's log directory must be
        online, because the last fetch of a failed replica can still make it look caught up.
        """
        broker = self._image.brokers.get(broker_id)
        if broker is None or not broker.is_active or broker_epoch not in (NO_EPOCH, broker.epoch):
            return False
        partition = self._image.partition(*key)
        directory = None if partition is None else partition.directory_of(broker_id)
        return directory is None or is_online_directory(directory, broker.log_dirs)

    def maybe_expand_isr(self, partition: Partition) -> None:
        """Propose to the controller that the followers that have caught up join the partition's
        ISR.
        """
        if len(partition.isr) > len(partition.followers):
            return
        now_ms = loop_time_ms()
        if update_joining(partition, now_ms, self._lag_max_ms):
            self._purgatory.committed(partition)
        if self._alter_partition.is_running:
            self._propose(prepare_isr_expand, partition, now_ms)

    def maybe_shrink_isr(self, partition: Partition) -> None:
        """Propose removing the followers that have fallen behind from the partition's ISR."""
        self._propose(prepare_isr_shrink, partition, loop_time_ms())

    def _propose(
        self,
        prepare: Callable[[Partition, int, int], IsrChange | None],
        partition: Partition,
        now_ms: int,
    ) -> None:
        was_proposing = partition.pending_isr is not None
        try:
            if (change := prepare(partition, now_ms, self._lag_max_ms)) is not None:
                self._alter_partition.submit(change)
        except Exception:
            if not was_proposing:
                partition.withdraw()  # It was not sent, and would block all later proposals.
            raise

    def _check_all(self) -> None:
        delay_s = max(1, self._lag_max_ms // 2) / 1000
        self._timer = asyncio.get_running_loop().call_later(delay_s, self._check_all)
        for partition in self._leading:
            if partition.followers:
                try:
                    self.maybe_expand_isr(partition)
                    self.maybe_shrink_isr(partition)
                except Exception:  # One partition must not hold up the rest.
                    logger.exception("%r: checking the ISR failed", partition)

    def _handle_answer(
        self, change: IsrChange, answer: AlterPartitionResponsePartitionData
    ) -> Outcome:
        partition = change.partition
        code = error_code(answer.error_code)
        outcome = outcome_of(code)
        if outcome is Outcome.DECIDED:
            apply_answer(change, answer)
            self._purgatory.committed(partition)
            if partition.is_leader:
                self.maybe_expand_isr(partition)
            return outcome
        logger.debug(
            "%r: the controller rejected the ISR %s: %s", partition, sorted(change.isr), code.name
        )
        if outcome is Outcome.REFUSED and change.is_pending:
            partition.withdraw()
            if partition.advance_high_watermark():
                self._purgatory.committed(partition)
        return outcome

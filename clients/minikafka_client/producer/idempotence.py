"""Manages the producer id and epoch with which batches are written (KIP-98, KIP-360)."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Final, Protocol

from minikafka.protocol.messages.init_producer_id import (
    InitProducerIdRequest,
    InitProducerIdResponse,
)
from minikafka_client.cluster import Cluster
from minikafka_client.errors import BrokerError, ClientError
from minikafka_client.producer.batch import ProducerIdAndEpoch
from minikafka_client.producer.incomplete_batches import IncompleteBatches
from minikafka_client.producer.partition_queue import PartitionQueue

PRODUCE_AT_MOST: Final = 12
"""The last version of Produce that identifies topics by name instead of by id."""
_MAX_EPOCH: Final = 32_767


class Admission(Protocol):
    """The interface that gives batches a producer id and decides whether they may be sent yet.

    `Idempotence` implements it for ordinary producers, and `TransactionManager` for transactional
    ones.
    """

    @property
    def produce_at_most(self) -> int:
        """The highest version of the Produce API that the producer may use."""

    async def start(self, deadline: float) -> None:
        """Obtain a producer id from the cluster if one is needed. Raise ClientError on failure."""

    def admit(self, queue: PartitionQueue, wake: Callable[[], None]) -> bool:
        """Return whether a partition's next batch may be sent now, and set the queue's producer id.

        If another request, such as InitProducerId or AddPartitionsToTxn, must succeed first, return
        False and call `wake` when that request has finished.
        """


class Idempotence:
    """Holds the producer id of a non-transactional producer, and bumps its epoch locally."""

    produce_at_most = PRODUCE_AT_MOST

    def __init__(self, cluster: Cluster, incomplete: IncompleteBatches, *, enabled: bool) -> None:
        self._cluster = cluster
        self._incomplete = incomplete
        self._enabled = enabled
        self._producer = ProducerIdAndEpoch()
        self._renewal: asyncio.Task[None] | None = None

    async def start(self, deadline: float) -> None:
        """Obtain a producer id from any broker if idempotence is on. May raise ClientError."""
        request = InitProducerIdRequest(transactional_id=None, transaction_timeout_ms=60_000)

        async def attempt() -> None:
            response = await self._cluster.ask(None, request, InitProducerIdResponse, deadline)
            if response.error_code:
                raise BrokerError(response.error_code, "InitProducerId")
            self._producer = ProducerIdAndEpoch(response.producer_id, response.producer_epoch)

        if self._enabled:
            await self._cluster.retry(attempt, deadline)

    def admit(self, queue: PartitionQueue, wake: Callable[[], None]) -> bool:
        """Return whether a partition's next batch may be sent now.

        If the partition's sequence numbers must restart, give it a higher producer epoch. Brokers
        track epochs per partition, so the other partitions keep their current epoch. If the epochs
        are exhausted, request a new producer id, return False, and call `wake` when that request
        has finished.
        """
        if not self._enabled:
            queue.has_gap = False
            return True
        if queue.producer.producer_id >= 0 and not queue.needs_new_epoch:
            return True
        if queue.producer == self._producer:
            if self._producer.epoch == _MAX_EPOCH:
                if self._renewal is None:
                    self._renewal = self._cluster.scope.spawn(self._renew(wake), "new producer id")
                return False
            self._producer = self._producer._replace(epoch=self._producer.epoch + 1)
        queue.restart(self._producer)
        return True

    async def _renew(self, wake: Callable[[], None]) -> None:
        try:
            await self.start(self._cluster.deadline())
        except ClientError as error:
            if not error.retriable:
                self._incomplete.fail_all(error)
        self._renewal = None
        wake()

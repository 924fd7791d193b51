"""Manages the producer id and epoch with which batches are written (KIP-98, KIP-360)."""

from collections.abc import Callable, Iterable
from functools import partial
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

_PRODUCE_BY_NAME: Final = 12
_PRODUCE_BY_ID: Final = 13
"""A retry gets a new producer id once its topic is recreated, so the earlier attempt must not have
reached the new topic. Only a request with the topic id ensures that.
"""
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

    def __init__(self, cluster: Cluster, incomplete: IncompleteBatches, *, enabled: bool) -> None:
        self._cluster = cluster
        self._incomplete = incomplete
        self._enabled = enabled
        self.produce_at_most = _PRODUCE_BY_ID if enabled else _PRODUCE_BY_NAME
        self._producer = ProducerIdAndEpoch()
        self._is_renewing = False
        self._replacement_count = 0
        self._issued_after = 0
        """The number of replacements that were known when the producer id was requested."""

    async def start(self, deadline: float) -> None:
        """Obtain a producer id from any broker if idempotence is on. May raise ClientError."""
        request = InitProducerIdRequest(transactional_id=None, transaction_timeout_ms=60_000)

        async def attempt() -> None:
            replacement_count = self._replacement_count
            response = await self._cluster.ask(None, request, InitProducerIdResponse, deadline)
            if response.error_code:
                raise BrokerError(response.error_code, "InitProducerId")
            self._producer = ProducerIdAndEpoch(response.producer_id, response.producer_epoch)
            self._issued_after = replacement_count

        if self._enabled:
            await self._cluster.retry(attempt, deadline)

    def require_new_id(self) -> None:
        """Obtain a new producer id before the next partition starts its sequence numbers."""
        self._replacement_count += 1

    def note_replaced(self, queues: Iterable[PartitionQueue]) -> None:
        """Use a new producer id for partitions that may now belong to another cluster.

        That cluster can issue the current id to another producer. It would then mistake our batches
        for that producer's retries, and acknowledge them without writing them.
        """
        self.require_new_id()
        for queue in queues:
            queue.log_replaced = True

    def admit(self, queue: PartitionQueue, wake: Callable[[], None]) -> bool:
        """Return whether a partition's next batch may be sent now.

        If the partition's sequence numbers must restart, give it a higher producer epoch. Brokers
        track epochs per partition, so the other partitions keep their current epoch. If the epochs
        are exhausted or the id may be another cluster's, request a new producer id, return False,
        and call `wake` when that request has finished.
        """
        if not self._enabled:
            queue.has_gap = False
            return True
        if queue.producer.producer_id >= 0 and not (queue.needs_new_epoch or queue.log_replaced):
            return True
        if queue.in_flight:
            return False
        is_exhausted = queue.producer == self._producer and self._producer.epoch == _MAX_EPOCH
        if is_exhausted or self._issued_after < self._replacement_count:
            if not self._is_renewing:
                self._is_renewing = True
                self._cluster.spawn_restartable(partial(self._renew, wake), "new producer id")
            return False
        if queue.producer == self._producer:
            self._producer = self._producer._replace(epoch=self._producer.epoch + 1)
        queue.restart(self._producer)
        return True

    async def _renew(self, wake: Callable[[], None]) -> None:
        try:
            await self.start(self._cluster.deadline())
        except ClientError as error:
            if not error.retriable:
                self._incomplete.fail_all(error)
        self._is_renewing = False
        wake()

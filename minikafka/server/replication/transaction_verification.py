"""Verifies a transaction with its coordinator before its first batch is appended (KIP-890).

A batch needs no verification if its transaction is already open in the partition. For other
transactional batches, the leader asks the coordinator, and `RecordAppender.append` requires the
result.
"""

from __future__ import annotations

from asyncio import Future
from typing import TYPE_CHECKING, Final

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.records.batch import (
    ATTRIBUTES_AT,
    HEADER_BYTES,
    MAGIC,
    MAGIC_AT,
    TRANSACTIONAL_BIT,
    read_header,
)
from minikafka.server.log.producers.verification_state import VerificationState
from minikafka.server.replication.transaction_verifier import TransactionSupportedOperation

if TYPE_CHECKING:
    from collections.abc import Mapping

    from minikafka.protocol.types import TopicPartition
    from minikafka.runtime.clock import WallClock
    from minikafka.server.replication.replica_manager import ReplicaManager
    from minikafka.server.replication.requested_partition import RequestedPartition
    from minikafka.server.replication.transaction_verifier import TransactionVerifier

_ATTRIBUTES_AT: Final = ATTRIBUTES_AT + 1  # This is the low byte of the attributes.
_VERSION_OF_TRANSACTION_ABORTABLE: Final = 11
_VERSION_OF_ADDING_PARTITIONS: Final = 12

Verified = dict["RequestedPartition", "VerificationState | KafkaError"]
"""The verification result for each partition in which a request starts a transaction."""
SKIPPED: Final = VerificationState(-1, -1, supports_epoch_bump=False, wall_ms=0)
"""The result for a partition that this broker does not lead. If it becomes the leader before the
append, the producer must get a retriable error instead of `INVALID_TXN_STATE`.
"""


class TransactionVerification:
    """Verifies the transactional batches of Produce requests with the transaction coordinator."""

    __slots__ = ("_replicas", "_wall_clock", "verifier")

    def __init__(
        self, replicas: ReplicaManager, wall_clock: WallClock, verifier: TransactionVerifier
    ) -> None:
        self._replicas = replicas
        self._wall_clock = wall_clock
        self.verifier = verifier

    def verify(
        self,
        transactional_id: str,
        batches: Mapping[RequestedPartition, memoryview | None],
        api_version: int,
    ) -> Future[Verified]:
        """Ask the transaction coordinator to confirm a producer's transaction for each partition of
        a Produce request where it is not open yet.

        Return a future, possibly already done, that maps each of these partitions to its
        verification state or error. Raises `INVALID_PRODUCER_ID_MAPPING` if the batches come from
        more than one producer.
        """
        transactional = {
            requested: read_header(records)
            for requested, records in batches.items()
            if records is not None and len(records) >= HEADER_BYTES and is_transactional(records)
        }
        producers = {(each.producer_id, each.producer_epoch) for each in transactional.values()}
        if len(producers) > 1:
            raise KafkaError(
                ErrorCode.INVALID_PRODUCER_ID_MAPPING,
                "Transactional records contained more than one producer ID",
            )
        operation = _operation(api_version)
        verified: Verified = {}
        unknown: dict[TopicPartition, RequestedPartition] = {}
        for requested, header in transactional.items():
            partition = self._replicas.find(requested.topic, requested.topic_id, requested.index)
            if partition is None or not partition.is_leader:
                verified[requested] = SKIPPED  # `append` reports the error.
                continue
            state = partition.log.producers.verification_guard(
                header.producer_id,
                header.producer_epoch,
                header.base_sequence,
                supports_epoch_bump=operation is TransactionSupportedOperation.ADD_PARTITION,
                wall_ms=self._wall_clock.now_ms(),
            )
            if state is not None:
                verified[requested] = state
                unknown[partition.topic, partition.index] = requested
        result: Future[Verified] = Future()
        if not unknown:
            result.set_result(verified)
            return result

        def received(errors: dict[TopicPartition, KafkaError]) -> None:
            if not result.done():  # A broker shutdown may have cancelled the future.
                result.set_result(verified | {unknown[key]: error for key, error in errors.items()})

        ((producer_id, producer_epoch),) = producers
        self.verifier.add_or_verify(
            transactional_id, producer_id, producer_epoch, unknown, operation, received
        )
        return result


def is_transactional(records: memoryview | None) -> bool:
    """Return whether an unvalidated batch has its transactional flag set."""
    if not records or len(records) <= _ATTRIBUTES_AT:
        return False
    return records[_ATTRIBUTES_AT] & TRANSACTIONAL_BIT != 0 and records[MAGIC_AT] == MAGIC


def _operation(api_version: int) -> TransactionSupportedOperation:
    if api_version >= _VERSION_OF_ADDING_PARTITIONS:
        return TransactionSupportedOperation.ADD_PARTITION
    if api_version >= _VERSION_OF_TRANSACTION_ABORTABLE:
        return TransactionSupportedOperation.GENERIC_ERROR_SUPPORTED
    return TransactionSupportedOperation.DEFAULT_ERROR

"""The interface through which a leader verifies a transaction with its coordinator (KIP-890).

Only the coordinator knows whether a partition is part of a transaction. Without verification, a
late record could open a transaction that never ends. The implementation is in
`broker_services/transactions/add_partitions_to_txn_manager.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from enum import IntEnum
from typing import TYPE_CHECKING, Protocol

from minikafka.protocol.types import TopicPartition

if TYPE_CHECKING:
    from minikafka.protocol.errors import KafkaError

OnVerified = Callable[[dict[TopicPartition, "KafkaError"]], None]
"""A callback that receives the error for each rejected partition, to be returned to the producer.
"""


class TransactionSupportedOperation(IntEnum):
    """The transaction features that a client supports.

    They depend on the version of the client's Produce or TxnOffsetCommit request.
    """

    DEFAULT_ERROR = 0
    """Up to Produce v10 and TxnOffsetCommit v3, a client must add partitions to its transaction
    explicitly.
    """
    GENERIC_ERROR_SUPPORTED = 1
    """With Produce v11 and TxnOffsetCommit v4, the client also understands `TRANSACTION_ABORTABLE`.
    """
    ADD_PARTITION = 2
    """From Produce v12 and TxnOffsetCommit v5 on, writing to a partition adds it to the
    transaction.
    """


class TransactionVerifier(Protocol):
    """Sends verification requests to transaction coordinators on any broker."""

    def add_or_verify(
        self,
        transactional_id: str,
        producer_id: int,
        producer_epoch: int,
        partitions: Collection[TopicPartition],
        operation: TransactionSupportedOperation,
        on_verified: OnVerified,
    ) -> None:
        """Ask the transaction coordinator to add `partitions` to a producer's transaction, or to
        verify that they are already part of it.

        `operation` selects which. `on_verified` is called once with the errors of the
        rejected partitions, possibly before this method returns. If it raises an exception, it is
        called again with retriable errors.
        """
        ...

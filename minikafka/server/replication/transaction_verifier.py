"""The interface by which a leader asks a transaction coordinator about a partition (KIP-890).

Only the coordinator knows whether the partition is part of the transaction. Without verification a
record that arrives late could open a transaction that nobody ends. Implemented by
`services/transactions/add_partitions_to_txn_manager.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from enum import IntEnum
from typing import TYPE_CHECKING, Protocol

from minikafka.protocol.types import TopicPartition

if TYPE_CHECKING:
    from minikafka.protocol.errors import KafkaError

OnVerified = Callable[[dict[TopicPartition, "KafkaError"]], None]
"""Gets the error of each partition that may not be written to, ready for the producer."""


class TransactionSupportedOperation(IntEnum):
    """What the client of a request knows of transactions; by Produce's and TxnOffsetCommit's
    version."""

    DEFAULT_ERROR = 0
    """Up to Produce 10, TxnOffsetCommit 3: a partition must have been added."""
    GENERIC_ERROR_SUPPORTED = 1
    """Produce 11, TxnOffsetCommit 4: the same, and it knows TRANSACTION_ABORTABLE."""
    ADD_PARTITION = 2
    """Since Produce 12, TxnOffsetCommit 5: partitions are added by writing to them."""


class TransactionVerifier(Protocol):
    """The way to the coordinators of transactions, on whatever broker they are."""

    def add_or_verify(
        self,
        transactional_id: str,
        producer_id: int,
        producer_epoch: int,
        partitions: Collection[TopicPartition],
        operation: TransactionSupportedOperation,
        on_verified: OnVerified,
    ) -> None:
        """Have `partitions` added to the transaction, or make sure that they are part of it.

        `on_verified` is called exactly once, perhaps before this returns.
        """
        ...

"""What a shard of the transaction coordinator keeps."""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from minikafka.protocol.types import TopicPartition
from minikafka.server.coordinators.decision import CurrentTime, Decision, Waiter
from minikafka.server.coordinators.transaction.transaction import (
    NO_PRODUCER_EPOCH,
    Transaction,
    to_record,
)


class MarkersToWrite(NamedTuple):
    """The end of a transaction, for every partition in it.

    With version 1 only `prepared_ms` tells two transactions of a producer apart.
    """

    transactional_id: str
    producer_id: int
    producer_epoch: int
    is_commit: bool
    partitions: frozenset[TopicPartition]
    client_version: int
    prepared_ms: int


class TransactionRules(NamedTuple):
    """Settings of the coordinator, and what it needs of its broker.

    `transaction_version` is the finalized level of that feature. `new_producer_id` raises
    KafkaError 14 while the broker has none. `markers` is given a `MarkersToWrite` once the end of a
    transaction is committed, and again at each look for timeouts until `markers_written`.
    """

    max_timeout_ms: int
    expiration_ms: int
    timeout_check_interval_ms: int
    transaction_version: Callable[[], int]
    new_producer_id: Callable[[], int]
    markers: Waiter


class TransactionsState:
    """Transactions by transactional id; changed by `replay`, but for `previous_epochs`.

    `previous_epochs`: the epoch that a producer had before its present one, where it may ask for
    that again: its request was answered, and the answer may be lost. As in Kafka this is forgotten
    when the coordinator moves.
    """

    __slots__ = ("previous_epochs", "rules", "transactions")

    def __init__(self, rules: TransactionRules) -> None:
        self.rules = rules
        self.transactions: dict[str, Transaction] = {}
        self.previous_epochs: dict[str, dict[int, int]] = {}

    def previous_epoch(self, transactional_id: str) -> int:
        """The epoch that the present one may be asked for with, -1 if there is none."""
        epochs = self.previous_epochs.get(transactional_id)
        if epochs is None:
            return NO_PRODUCER_EPOCH
        return epochs.get(self.transactions[transactional_id].producer_epoch, NO_PRODUCER_EPOCH)

    def remember_epoch(self, transactional_id: str, previous: int, epoch: int) -> None:
        """`epoch` follows `previous`, or nothing (-1): whoever had the id before is fenced."""
        # The present epoch keeps its entry, because the write of the next one may be refused.
        present = self.transactions[transactional_id].producer_epoch
        self.previous_epochs[transactional_id] = {
            present: self.previous_epoch(transactional_id),
            epoch: previous,
        }

    def write(
        self, decision: Decision, transactional_id: str, transaction: Transaction, now: CurrentTime
    ) -> Transaction:
        """Have `transaction` follow what was true before; returns it as it is written."""
        transaction = transaction._replace(updated_ms=now.wall_ms)
        version = min(self.rules.transaction_version(), 1)
        if version == 0:  # The record has no place for it: nobody shall know more than the log.
            transaction = transaction._replace(client_version=0)
        decision.records.append(to_record(transactional_id, transaction, version))
        return transaction

"""Builds DescribeTransactions and ListTransactions entries (KIP-664, KIP-994, KIP-1152)."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages import describe_transactions, list_transactions
from minikafka.server.coordinators.transaction.transaction import TransactionState, by_topic

if TYPE_CHECKING:
    from minikafka.server.coordinators.transaction.state import TransactionsState

STATES = frozenset(state.label for state in TransactionState) | {"Dead", "PrepareEpochFence"}
"""The transaction states that a ListTransactions filter may name. Two of them exist only in Apache
Kafka's coordinator.
"""


def describe(
    state: TransactionsState, transactional_id: str
) -> describe_transactions.TransactionState:
    """Describe a transactional id. An unknown id gets an entry with TRANSACTIONAL_ID_NOT_FOUND."""
    transaction = state.transactions.get(transactional_id)
    if transaction is None:
        return describe_transactions.TransactionState(
            error_code=int(ErrorCode.TRANSACTIONAL_ID_NOT_FOUND), transactional_id=transactional_id
        )
    return describe_transactions.TransactionState(
        transactional_id=transactional_id,
        transaction_state=transaction.state.label,
        transaction_timeout_ms=transaction.timeout_ms,
        transaction_start_time_ms=transaction.started_ms,
        producer_id=transaction.producer_id,
        producer_epoch=transaction.producer_epoch,
        topics=[
            describe_transactions.TopicData(topic=topic, partitions=indexes)
            for topic, indexes in by_topic(transaction.partitions).items()
        ],
    )


def list_matching(
    state: TransactionsState,
    request: list_transactions.ListTransactionsRequest,
    wall_ms: int,
) -> Iterator[list_transactions.TransactionState]:
    """Yield the transactions that match the state, producer id and duration filters of a
    ListTransactions request.

    An empty filter matches everything. The caller applies the request's transactional id pattern.
    """
    longer_than_ms = request.duration_filter
    states, producer_ids = set(request.state_filters), set(request.producer_id_filters)
    for transactional_id, transaction in state.transactions.copy().items():
        label = transaction.state.label
        if (
            (states and label not in states)
            or (producer_ids and transaction.producer_id not in producer_ids)
            or (longer_than_ms >= 0 and wall_ms - transaction.started_ms <= longer_than_ms)
        ):
            continue
        yield list_transactions.TransactionState(
            transactional_id=transactional_id,
            producer_id=transaction.producer_id,
            transaction_state=label,
        )

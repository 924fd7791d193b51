"""Adds partitions to a transaction, and verifies that partitions were added (KIP-890)."""

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.types import TopicPartition
from minikafka.server.coordinators.decision import CurrentTime, Decision
from minikafka.server.coordinators.transaction.state import TransactionsState
from minikafka.server.coordinators.transaction.transaction import Transaction, TransactionState


def add_partitions(
    state: TransactionsState,
    transactional_id: str,
    producer_id: int,
    producer_epoch: int,
    partitions: frozenset[TopicPartition],
    client_version: int,
    decision: Decision,
    now: CurrentTime,
) -> None:
    """Add partitions to a transaction, starting the transaction if necessary.

    Raises INVALID_PRODUCER_ID_MAPPING, CONCURRENT_TRANSACTIONS or PRODUCER_FENCED.
    """
    transaction = _require_transaction(state, transactional_id, producer_id, producer_epoch)
    is_ongoing = transaction.state == TransactionState.ONGOING
    if is_ongoing and partitions <= transaction.partitions:
        return
    following = transaction._replace(
        previous_producer_id=transaction.producer_id,
        state=TransactionState.ONGOING,
        partitions=transaction.partitions | partitions,
        started_ms=transaction.started_ms if is_ongoing else now.wall_ms,
        client_version=client_version if client_version >= 2 else 0,
    )
    state.write(decision, transactional_id, following, now)


def verify_partitions(
    state: TransactionsState,
    transactional_id: str,
    producer_id: int,
    producer_epoch: int,
    partitions: frozenset[TopicPartition],
) -> frozenset[TopicPartition]:
    """Return those of `partitions` that have not been added to a producer's transaction.

    Raises INVALID_PRODUCER_ID_MAPPING, CONCURRENT_TRANSACTIONS or PRODUCER_FENCED.
    """
    transaction = _require_transaction(state, transactional_id, producer_id, producer_epoch)
    return partitions - transaction.partitions


def _require_transaction(
    state: TransactionsState, transactional_id: str, producer_id: int, producer_epoch: int
) -> Transaction:
    """Return the state of a transactional id, after checking that the given producer id and epoch
    own it.

    Raises CONCURRENT_TRANSACTIONS if its transaction is being committed or aborted.
    """
    transaction = state.transactions.get(transactional_id)
    if transaction is None:
        raise KafkaError(ErrorCode.INVALID_PRODUCER_ID_MAPPING)
    if transaction.is_ending and producer_id == transaction.next_producer_id:
        raise KafkaError(ErrorCode.CONCURRENT_TRANSACTIONS)
    if transaction.producer_id != producer_id:
        raise KafkaError(ErrorCode.INVALID_PRODUCER_ID_MAPPING)
    if transaction.producer_epoch != producer_epoch:
        raise KafkaError(ErrorCode.PRODUCER_FENCED)
    if transaction.is_ending:
        raise KafkaError(ErrorCode.CONCURRENT_TRANSACTIONS)
    return transaction

"""The transaction coordinator of one partition of `__transaction_state`.

Requests are decided by the modules beside it. Timeouts are looked for as long as there is a
transaction that has not ended; who uses none pays for none.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.protocol.coordinator_records import TRANSACTION
from minikafka.protocol.records.transaction.transaction_log_key import TransactionLogKey
from minikafka.protocol.records.transaction.transaction_log_value import TransactionLogValue
from minikafka.server.coordinators.transaction import (
    descriptions,
    ending,
    initialization,
    participation,
)
from minikafka.server.coordinators.transaction.state import TransactionRules, TransactionsState
from minikafka.server.coordinators.transaction.transaction import (
    TransactionState,
    from_record,
    to_record,
)

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator

    from minikafka.protocol.messages import describe_transactions, list_transactions
    from minikafka.protocol.messages.end_txn import EndTxnRequest
    from minikafka.protocol.messages.init_producer_id import InitProducerIdRequest
    from minikafka.protocol.types import TopicPartition
    from minikafka.server.coordinators.decision import (
        CoordinatorRecord,
        CurrentTime,
        Decision,
        Waiter,
    )
    from minikafka.server.coordinators.transaction.state import MarkersToWrite

ProducerOfTransaction = tuple[str, int, int]
"""(transactional id, producer id, producer epoch)"""

_UNENDED = (
    TransactionState.ONGOING,
    TransactionState.PREPARE_COMMIT,
    TransactionState.PREPARE_ABORT,
)


class TransactionCoordinatorShard:
    """Owns the state; what the runtime calls is described in `runtime.interfaces`."""

    __slots__ = ("_next_check_ms", "_unended", "state")

    schemas = TRANSACTION

    def __init__(self, rules: TransactionRules) -> None:
        self.state = TransactionsState(rules)
        self._unended: dict[str, None] = {}
        # Loop time; meaningless without transactions that have not ended.
        self._next_check_ms = 0

    # -- the log ----------------------------------------------------------------------------------

    def replay(self, record: CoordinatorRecord, wall_ms: int) -> None:
        """Take in a record that is in the log."""
        key, value = record.key, record.value
        assert isinstance(key, TransactionLogKey)
        transactional_id, state = key.transactional_id, self.state
        if value is None:
            state.transactions.pop(transactional_id, None)
            state.previous_epochs.pop(transactional_id, None)
            self._unended.pop(transactional_id, None)
            return
        assert isinstance(value, TransactionLogValue)
        transaction = state.transactions[transactional_id] = from_record(value)
        if transaction.state in _UNENDED:
            self._unended[transactional_id] = None
        else:
            self._unended.pop(transactional_id, None)

    def replay_in_transaction(self, producer_id: int, record: CoordinatorRecord) -> None:
        """Nobody writes to this topic in a transaction."""

    def replay_end_transaction(self, producer_id: int, wall_ms: int, *, committed: bool) -> None:
        """Nobody writes to this topic in a transaction."""

    def on_refused(self, decision: Decision, now: CurrentTime) -> None:
        """Deciding changes nothing here."""

    def on_loaded(self, now: CurrentTime) -> None:
        """Look at once for markers that the coordinator before has not seen through."""
        self._next_check_ms = now.monotonic_ms

    def waiters(self) -> Iterator[Waiter]:
        """No request waits here for others."""
        return iter(())

    # -- time -------------------------------------------------------------------------------------

    def next_deadline_ms(self) -> int | None:
        """The next look for timeouts, while anything has not ended."""
        return self._next_check_ms if self._unended else None

    def expire_timers(self, decision: Decision, now: CurrentTime) -> None:
        """Abort what has timed out, and see that whatever is ending gets its markers."""
        if now.monotonic_ms < self._next_check_ms:
            return
        state = self.state
        self._next_check_ms = now.monotonic_ms + state.rules.timeout_check_interval_ms
        for transactional_id in self._unended:
            transaction = state.transactions[transactional_id]
            if transaction.is_ending:
                order = ending.markers_of(transactional_id, transaction)
                decision.answer(state.rules.markers, order)
        ending.abort_timed_out(state, self._unended, decision, now)

    def expirable(self) -> list[str]:
        """All transactional ids."""
        return list(self.state.transactions)

    def remove_expired(
        self, decision: Decision, now: CurrentTime, keys: Collection[str] | None = None
    ) -> None:
        """Forget ids that have not been used for `transactional.id.expiration.ms`."""
        longest_ago_ms = now.wall_ms - self.state.rules.expiration_ms
        for transactional_id in self.expirable() if keys is None else keys:
            transaction = self.state.transactions.get(transactional_id)
            if transaction is None or transactional_id in self._unended:
                continue
            if transaction.updated_ms <= longest_ago_ms:
                decision.records.append(to_record(transactional_id, None, 0))
                decision.log(
                    "transactional id %s is forgotten: unused for transactional.id.expiration.ms",
                    transactional_id,
                )

    def on_topics_changed(self, names: Collection[str]) -> None:
        """Transactions do not look at topics."""

    def on_topics_deleted(self, names: Collection[str], decision: Decision) -> None:
        """Their partitions stay in the transactions; who writes the markers passes over them."""

    # -- requests ---------------------------------------------------------------------------------

    def init_producer_id(
        self, request: InitProducerIdRequest, waiter: Waiter, decision: Decision, now: CurrentTime
    ) -> None:
        """InitProducerId with a transactional id."""
        initialization.init_producer_id(self.state, request, waiter, decision, now)

    def add_partitions(
        self,
        producer: ProducerOfTransaction,
        partitions: frozenset[TopicPartition],
        client_version: int,
        decision: Decision,
        now: CurrentTime,
    ) -> None:
        """AddPartitionsToTxn and AddOffsetsToTxn; the caller answers."""
        participation.add_partitions(
            self.state, *producer, partitions, client_version, decision, now
        )

    def verify_partitions(
        self, producer: ProducerOfTransaction, partitions: frozenset[TopicPartition]
    ) -> frozenset[TopicPartition]:
        """AddPartitionsToTxn that only asks: those that are not part of the transaction."""
        return participation.verify_partitions(self.state, *producer, partitions)

    def end_transaction(
        self,
        request: EndTxnRequest,
        client_version: int,
        waiter: Waiter,
        decision: Decision,
        now: CurrentTime,
    ) -> None:
        """EndTxn."""
        ending.end_transaction(self.state, request, client_version, waiter, decision, now)

    def markers_written(
        self, markers: MarkersToWrite, waiter: Waiter, decision: Decision, now: CurrentTime
    ) -> None:
        """Every partition has its marker; `waiter` hears when that is written down."""
        ending.markers_written(self.state, markers, decision, now)
        decision.answer(waiter, markers)

    def describe(self, transactional_id: str) -> describe_transactions.TransactionState:
        """DescribeTransactions of one id."""
        return descriptions.describe(self.state, transactional_id)

    def list_transactions(
        self, request: list_transactions.ListTransactionsRequest, wall_ms: int
    ) -> Iterator[list_transactions.TransactionState]:
        """ListTransactions of this shard as it is when the first is taken."""
        return descriptions.list_matching(self.state, request, wall_ms)

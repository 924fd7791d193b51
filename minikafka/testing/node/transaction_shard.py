"""Reads and modifies the transactions in one partition of `__transaction_state`."""

from functools import partial

from minikafka.protocol.messages.init_producer_id import InitProducerIdRequest
from minikafka.server.coordinators.decision import CurrentTime, Decision
from minikafka.server.coordinators.runtime.coordinator_context import CoordinatorContext
from minikafka.server.coordinators.transaction.coordinator_shard import TransactionCoordinatorShard
from minikafka.server.coordinators.transaction.ending import abort_and_fence
from minikafka.server.coordinators.transaction.transaction import TransactionState, to_record
from minikafka.testing.node.shard_writer import ShardWriter


class TransactionShard(ShardWriter):
    """Gives the test kit short-lived access to the transactions in one loaded partition of
    `__transaction_state`.

    In all methods, the parameter `name` is a transactional id.
    """

    def __init__(self, context: CoordinatorContext[TransactionCoordinatorShard]) -> None:
        super().__init__(context)
        self._shard = context.shard
        self._transactions = context.shard.state.transactions

    def ids(self) -> list[str]:
        return list(self._transactions)

    def open_ids(self) -> list[str]:
        """Return the transactional ids that have an open transaction."""
        return list(filter(self._is_open, self._transactions))

    def is_ending(self) -> bool:
        """Return whether any transaction is waiting for its markers to be written."""
        return any(each.is_ending for each in self._transactions.values())

    def ending(self) -> list[tuple[str, str, int]]:
        """Return (transactional id, topic, index) for the partitions of ending transactions."""
        found = self._transactions.items()
        return [(name, *key) for name, each in found if each.is_ending for key in each.partitions]

    def times_out_within(self, name: str, duration_ms: int) -> bool:
        """Return whether the transactional id `name` has an open transaction that times out within
        `duration_ms`.
        """
        found, then_ms = self._transactions[name], self._context.now().wall_ms + duration_ms
        return self._is_open(name) and found.started_ms + found.timeout_ms <= then_ms

    def keep_alive(self, name: str, by_ms: int) -> None:
        """Make the transactional id `name` survive a clock jump of `by_ms`, by postponing its
        expiry and the timeout of its open transaction.

        Nothing happens while the transaction is being committed or aborted.
        """
        found = self._transactions[name]
        if self._is_open(name):
            found = found._replace(started_ms=found.started_ms + by_ms)

        def decide(decision: Decision, now: CurrentTime) -> None:
            self._shard.state.write(
                decision, name, found, now._replace(wall_ms=now.wall_ms + by_ms)
            )

        if not found.is_ending:
            self.write(decide)

    def abort(self, name: str) -> None:
        """Abort an open transaction and fence its producer, as a transaction timeout does."""
        self.write(partial(abort_and_fence, self._shard.state, name))

    def fence(self, name: str) -> None:
        """Fence the producer with the transactional id `name` by running InitProducerId, as a new
        producer would. Raises ValueError for an unknown id.
        """
        if name not in self._transactions:
            raise ValueError(f"no producer has the transactional id {name!r}")
        request = InitProducerIdRequest(
            transactional_id=name, transaction_timeout_ms=self._transactions[name].timeout_ms
        )
        self.write(partial(self._shard.init_producer_id, request, self))

    def forget_all(self) -> None:
        """Remove all transactional ids as if they had expired."""
        tombstones = [to_record(name, None, 0) for name in self._transactions]
        self.write(lambda decision, now: decision.records.extend(tombstones))

    def _is_open(self, name: str) -> bool:
        return self._transactions[name].state == TransactionState.ONGOING

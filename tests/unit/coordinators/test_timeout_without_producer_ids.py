"""Tests a timeout at a producer's last epoch while the broker has no new producer id."""

from typing import Any

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.server.coordinators.decision import CurrentTime, Decision
from minikafka.server.coordinators.transaction.coordinator_shard import TransactionCoordinatorShard
from minikafka.server.coordinators.transaction.state import TransactionRules
from minikafka.server.coordinators.transaction.transaction import (
    LAST_USABLE_EPOCH,
    Transaction,
    TransactionState,
    to_record,
)


def test_abort_is_retried_without_delaying_other_timeouts() -> None:
    producer_ids: list[int] = []

    def new_producer_id() -> int:
        if not producer_ids:
            raise KafkaError(ErrorCode.COORDINATOR_LOAD_IN_PROGRESS)
        return producer_ids.pop()

    markers: Any = object()
    shard = TransactionCoordinatorShard(
        TransactionRules(60_000, 60_000, 1_000, lambda: 2, new_producer_id, markers)
    )
    ongoing = Transaction(1, 0, timeout_ms=10, state=TransactionState.ONGOING, started_ms=0)
    exhausted = ongoing._replace(producer_id=2, producer_epoch=LAST_USABLE_EPOCH)
    shard.replay(to_record("exhausted", exhausted, 1), 0)
    shard.replay(to_record("other", ongoing, 1), 0)

    def aborted_by(now_ms: int) -> list[str]:
        decision = Decision()
        shard.expire_timers(decision, CurrentTime(now_ms, now_ms))
        for record in decision.records:
            shard.replay(record, now_ms)
        return [name for name, each in shard.state.transactions.items() if each.is_ending]

    assert aborted_by(1_000) == ["other"]
    producer_ids.append(7)
    assert aborted_by(2_000) == ["exhausted", "other"]
    assert shard.state.transactions["exhausted"].next_producer_id == 7

"""Tests that the transaction coordinator matches Kafka 4.3, including retries and last epochs."""

from itertools import count

import pytest

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.end_txn import EndTxnRequest
from minikafka.protocol.messages.init_producer_id import InitProducerIdRequest
from minikafka.protocol.messages.list_transactions import ListTransactionsRequest
from minikafka.server.coordinators.decision import CurrentTime, Decision
from minikafka.server.coordinators.transaction.coordinator_shard import TransactionCoordinatorShard
from minikafka.server.coordinators.transaction.descriptions import describe, list_matching
from minikafka.server.coordinators.transaction.ending import end_transaction, markers_written
from minikafka.server.coordinators.transaction.initialization import init_producer_id
from minikafka.server.coordinators.transaction.participation import (
    add_partitions,
    verify_partitions,
)
from minikafka.server.coordinators.transaction.state import MarkersToWrite, TransactionRules
from minikafka.server.coordinators.transaction.transaction import (
    Transaction,
    TransactionState,
    to_record,
)

P, Q = ("orders", 0), ("orders", 1)


class Coordinator:
    """A shard with a fake clock whose records commit immediately. It collects requested markers."""

    def __init__(self, transaction_version: int = 2) -> None:
        self.transaction_version = transaction_version
        self.ids = count(1000)
        self.wall_ms = 1_000_000
        self.log: list = []
        self.markers: list[MarkersToWrite] = []
        self.rules = TransactionRules(
            max_timeout_ms=900_000,
            expiration_ms=604_800_000,
            timeout_check_interval_ms=10_000,
            transaction_version=lambda: self.transaction_version,
            new_producer_id=lambda: next(self.ids),
            markers=self,
        )
        self.shard = TransactionCoordinatorShard(self.rules)

    @property
    def now(self) -> CurrentTime:
        return CurrentTime(self.wall_ms - 900_000, self.wall_ms)

    def answer(self, order: MarkersToWrite) -> None:
        if order not in self.markers:
            self.markers.append(order)

    def decide(self, operation) -> object:
        """Run an operation and return its response or error code."""
        decision, responses = Decision(), []
        waiter = object()
        try:
            operation(waiter, decision)
        except KafkaError as error:
            decision.answers.append((waiter, error))
        for record in decision.records:
            self.log.append(record)
            self.shard.replay(record, self.wall_ms)
        for who, response in decision.answers:
            (self.answer if who is self else responses.append)(response)
        response = responses[0] if responses else None
        return response.code if isinstance(response, KafkaError) else response

    def init(self, producer: tuple[int, int] = (-1, -1), timeout_ms: int = 60_000) -> object:
        request = InitProducerIdRequest(
            transactional_id="t",
            transaction_timeout_ms=timeout_ms,
            producer_id=producer[0],
            producer_epoch=producer[1],
        )
        found = self.decide(
            lambda w, d: init_producer_id(self.shard.state, request, w, d, self.now)
        )
        return found if isinstance(found, ErrorCode) else (found.producer_id, found.producer_epoch)

    def add(self, producer: tuple[int, int], *partitions: tuple[str, int], version: int = 2):
        return self.decide(
            lambda w, d: add_partitions(
                self.shard.state, "t", *producer, frozenset(partitions), version, d, self.now
            )
        )

    def end(self, producer: tuple[int, int], *, commit: bool = True, version: int = 2) -> object:
        request = EndTxnRequest(
            transactional_id="t",
            producer_id=producer[0],
            producer_epoch=producer[1],
            committed=commit,
        )
        found = self.decide(
            lambda w, d: end_transaction(self.shard.state, request, version, w, d, self.now)
        )
        return found if isinstance(found, ErrorCode) else (found.producer_id, found.producer_epoch)

    def write_markers(self) -> list[MarkersToWrite]:
        orders, self.markers = self.markers, []
        for order in orders:
            self.decide(lambda w, d, o=order: markers_written(self.shard.state, o, d, self.now))
        return orders

    def pass_time(self, ms: int) -> None:
        self.wall_ms += ms
        due = self.shard.next_deadline_ms()
        if due is not None and due <= self.now.monotonic_ms:
            self.decide(lambda w, d: self.shard.expire_timers(d, self.now))

    def restart(self) -> None:
        self.shard = TransactionCoordinatorShard(self.rules)
        for record in self.log:
            self.shard.replay(record, self.wall_ms)
        self.shard.on_loaded(self.now)

    @property
    def written(self) -> tuple:
        """The epoch, state and partitions in the last record."""
        value = self.log[-1].value
        topics = value.transaction_partitions
        partitions = None if topics is None else [(t.topic, t.partition_ids) for t in topics]
        return value.producer_epoch, TransactionState(value.transaction_status).label, partitions


@pytest.fixture
def coordinator() -> Coordinator:
    return Coordinator()


def test_a_transaction_of_version_2_raises_the_epoch_at_its_end(coordinator: Coordinator) -> None:
    producer = coordinator.init()
    assert producer == (1000, 0)
    assert coordinator.written == (0, "Empty", None)
    coordinator.add(producer, P)
    assert coordinator.written == (0, "Ongoing", [("orders", [0])])
    following = coordinator.end(producer)
    assert following == (1000, 1)
    assert coordinator.written == (1, "PrepareCommit", [("orders", [0])])
    assert coordinator.log[-1].value.client_transaction_version == 2
    assert coordinator.add(following, Q) == ErrorCode.CONCURRENT_TRANSACTIONS
    assert coordinator.end(producer) == ErrorCode.CONCURRENT_TRANSACTIONS
    assert coordinator.write_markers() == [
        MarkersToWrite("t", 1000, 1, True, frozenset([P]), 2, coordinator.wall_ms),
    ]
    assert coordinator.written == (1, "CompleteCommit", [])
    # A retry with the same outcome succeeds, but the opposite outcome is rejected.
    assert coordinator.end(producer) == (1000, 1)
    assert coordinator.end(producer, commit=False) == ErrorCode.INVALID_TXN_STATE
    assert coordinator.add(producer, P) == ErrorCode.PRODUCER_FENCED
    assert coordinator.add(following, P) is None
    assert coordinator.end(producer) == ErrorCode.PRODUCER_FENCED


def test_a_transaction_of_version_1_keeps_its_epoch(coordinator: Coordinator) -> None:
    producer = coordinator.init()
    coordinator.add(producer, P, version=1)
    coordinator.end(producer, version=1)
    assert coordinator.end(producer, version=1) == ErrorCode.CONCURRENT_TRANSACTIONS
    coordinator.write_markers()
    assert coordinator.written == (0, "CompleteCommit", [])
    assert coordinator.end(producer, version=1) == (-1, -1)
    assert coordinator.end(producer, commit=False, version=1) == ErrorCode.INVALID_TXN_STATE
    # This is version 1's known flaw: a delayed request ends the next transaction.
    coordinator.add(producer, Q, version=1)
    assert coordinator.end(producer, commit=False, version=1) == (-1, -1)


@pytest.mark.parametrize("has_committed", [False, True])
def test_refusal_of_a_commit_waits_for_a_record_of_the_unchanged_state(
    coordinator: Coordinator, has_committed: bool
) -> None:
    producer = coordinator.init()
    if has_committed:
        coordinator.add(producer, P)
        producer = coordinator.end(producer)
        coordinator.write_markers()
    before = list(coordinator.log)
    assert coordinator.end(producer) == ErrorCode.INVALID_TXN_STATE
    assert coordinator.log == [*before, before[-1]]
    assert not coordinator.write_markers()


def test_empty_transaction_can_be_aborted_but_not_committed(coordinator: Coordinator) -> None:
    producer = coordinator.init()
    assert coordinator.end(producer) == ErrorCode.INVALID_TXN_STATE
    assert coordinator.end(producer, version=1, commit=False) == ErrorCode.INVALID_TXN_STATE
    assert coordinator.end(producer, commit=False) == (1000, 1)
    assert coordinator.written == (1, "PrepareAbort", [])
    coordinator.write_markers()
    assert coordinator.written == (1, "CompleteAbort", [])
    assert coordinator.end((1000, 1), commit=False) == (1000, 2)


def test_new_producer_aborts_the_open_transaction(coordinator: Coordinator) -> None:
    first = coordinator.init()
    coordinator.add(first, P)
    assert coordinator.init() == ErrorCode.CONCURRENT_TRANSACTIONS
    assert coordinator.written == (1, "PrepareAbort", [("orders", [0])])
    assert coordinator.init() == ErrorCode.CONCURRENT_TRANSACTIONS
    assert not coordinator.write_markers()[0].is_commit
    assert coordinator.init() == (1000, 2)
    assert coordinator.init(first) == ErrorCode.PRODUCER_FENCED
    assert coordinator.end(first) == ErrorCode.PRODUCER_FENCED


def test_epoch_bump_can_be_retried(coordinator: Coordinator) -> None:
    producer = coordinator.init()
    assert coordinator.init(producer) == (1000, 1)
    assert coordinator.init(producer) == (1000, 1)
    assert coordinator.init() == (1000, 2)
    assert coordinator.init((1000, 1)) == ErrorCode.PRODUCER_FENCED
    assert coordinator.init((77, 0)) == ErrorCode.PRODUCER_FENCED


@pytest.mark.parametrize("timeout_ms", [0, -1, 900_001])
def test_timeouts_have_bounds(coordinator: Coordinator, timeout_ms: int) -> None:
    assert coordinator.init(timeout_ms=timeout_ms) == ErrorCode.INVALID_TRANSACTION_TIMEOUT


def test_timed_out_producer_is_fenced_and_can_resume(coordinator: Coordinator) -> None:
    producer = coordinator.init(timeout_ms=3000)
    assert coordinator.shard.next_deadline_ms() is None
    coordinator.add(producer, P)
    coordinator.pass_time(2000)
    assert coordinator.written[1] == "Ongoing"
    coordinator.add(producer, Q)  # The timeout still counts from the first partition.
    coordinator.pass_time(10_000)
    assert coordinator.written[:2] == (1, "PrepareAbort")
    coordinator.write_markers()
    assert coordinator.end(producer) == ErrorCode.INVALID_TXN_STATE
    assert coordinator.end(producer, commit=False) == (1000, 1)
    assert coordinator.end(producer, version=1, commit=False) == ErrorCode.PRODUCER_FENCED
    assert coordinator.init(producer) == (1000, 1)


def exhaust_epochs(coordinator: Coordinator) -> tuple[int, int]:
    """Return a producer that has reached the last usable epoch."""
    coordinator.init()
    transaction = coordinator.shard.state.transactions["t"]
    coordinator.shard.state.transactions["t"] = transaction._replace(producer_epoch=32766)
    return 1000, 32766


def test_exhausted_epochs_lead_to_a_new_producer_id(coordinator: Coordinator) -> None:
    last = exhaust_epochs(coordinator)
    coordinator.add(last, P)
    assert coordinator.end(last) == (1001, 0)
    assert coordinator.written[:2] == (32767, "PrepareCommit")
    assert coordinator.add((1001, 0), P) == ErrorCode.CONCURRENT_TRANSACTIONS
    order = coordinator.write_markers()[0]
    assert (order.producer_id, order.producer_epoch) == (1000, 32767)
    assert coordinator.written[:2] == (0, "CompleteCommit")
    assert coordinator.end(last) == (1001, 0)
    coordinator.add((1001, 0), P)
    assert coordinator.end(last) == ErrorCode.INVALID_PRODUCER_ID_MAPPING


def test_fencing_at_the_last_epoch_consumes_epoch_zero_of_the_new_id(
    coordinator: Coordinator,
) -> None:
    coordinator.add(exhaust_epochs(coordinator), P)
    assert coordinator.init() == ErrorCode.CONCURRENT_TRANSACTIONS
    coordinator.write_markers()
    assert coordinator.init() == (1001, 1)


def test_initialising_at_the_last_epoch_gives_a_new_id_and_may_be_repeated(
    coordinator: Coordinator,
) -> None:
    last = exhaust_epochs(coordinator)
    assert coordinator.init(last) == (1001, 0)
    assert coordinator.init(last) == (1001, 0)
    assert coordinator.init() == (1001, 1)


def replace_by_commit(coordinator: Coordinator, last: tuple[int, int]) -> None:
    coordinator.add(last, P)
    coordinator.end(last)
    coordinator.write_markers()


def replace_by_fencing(coordinator: Coordinator, last: tuple[int, int]) -> None:
    coordinator.add(last, P)
    coordinator.init()
    coordinator.write_markers()


def replace_by_initialising(coordinator: Coordinator, last: tuple[int, int]) -> None:
    coordinator.init(last)


@pytest.mark.parametrize("restart", [False, True])
@pytest.mark.parametrize(
    "replace", [replace_by_commit, replace_by_fencing, replace_by_initialising]
)
def test_replaced_id_is_unknown_once_the_producer_has_the_new_one(
    coordinator: Coordinator, replace, restart: bool
) -> None:
    last = exhaust_epochs(coordinator)
    replace(coordinator, last)
    assert coordinator.init(last) == (1001, 0)
    if restart:
        coordinator.restart()
    unknown = ErrorCode.INVALID_PRODUCER_ID_MAPPING
    for version in (1, 2):
        assert coordinator.end(last, version=version) == unknown
        assert coordinator.end(last, version=version, commit=False) == unknown
        assert coordinator.add(last, P, version=version) == unknown
    assert coordinator.init(last) == ErrorCode.PRODUCER_FENCED
    assert coordinator.add((1001, 0), P) is None


@pytest.mark.parametrize("by_itself", [False, True])
def test_id_replaced_by_init_is_fenced_only_at_its_last_epoch(
    coordinator: Coordinator, by_itself: bool
) -> None:
    last = exhaust_epochs(coordinator)
    assert coordinator.init(last if by_itself else (-1, -1)) == (1001, 0)
    assert coordinator.end(last) == ErrorCode.PRODUCER_FENCED
    unknown = ErrorCode.INVALID_PRODUCER_ID_MAPPING
    assert coordinator.end((1000, 32765)) == unknown
    assert coordinator.end(last, version=1) == unknown
    assert coordinator.add(last, P) == unknown


def test_partitions_are_verified(coordinator: Coordinator) -> None:
    producer = coordinator.init()
    coordinator.add(producer, P)
    state = coordinator.shard.state
    assert verify_partitions(state, "t", *producer, frozenset([P, Q])) == {Q}
    for wrong, code in (
        ((7, 0), ErrorCode.INVALID_PRODUCER_ID_MAPPING),
        ((1000, 1), ErrorCode.PRODUCER_FENCED),
    ):
        assert coordinator.add(wrong, P) == code
    assert (
        coordinator.decide(lambda w, d: verify_partitions(state, "?", 1, 1, frozenset([P])))
        == ErrorCode.INVALID_PRODUCER_ID_MAPPING
    )


def test_new_coordinator_requests_the_unwritten_markers(coordinator: Coordinator) -> None:
    producer = coordinator.init()
    coordinator.add(producer, P)
    coordinator.end(producer)
    lost, coordinator.markers = coordinator.markers, []
    coordinator.restart()
    coordinator.pass_time(0)
    assert coordinator.markers == lost
    coordinator.write_markers()
    assert coordinator.written[1] == "CompleteCommit"
    size = len(coordinator.log)
    coordinator.markers = lost  # The old coordinator's completions arrive late.
    coordinator.write_markers()
    assert len(coordinator.log) == size
    assert coordinator.shard.next_deadline_ms() is None


def test_ids_without_transactions_expire(coordinator: Coordinator) -> None:
    producer = coordinator.init()
    coordinator.pass_time(604_800_000 - 1)
    coordinator.decide(lambda w, d: coordinator.shard.remove_expired(d, coordinator.now))
    assert coordinator.log[-1].value is not None
    coordinator.pass_time(1)
    coordinator.decide(lambda w, d: coordinator.shard.remove_expired(d, coordinator.now))
    assert coordinator.log[-1].value is None
    assert coordinator.add(producer, P) == ErrorCode.INVALID_PRODUCER_ID_MAPPING
    assert coordinator.init(producer) == (1001, 0)


def test_transaction_version_0_writes_version_0_records() -> None:
    coordinator = Coordinator(transaction_version=0)
    producer = coordinator.init()
    coordinator.add(producer, P, version=1)
    assert coordinator.init() == ErrorCode.CONCURRENT_TRANSACTIONS
    assert coordinator.written[:2] == (1, "PrepareAbort")
    coordinator.write_markers()
    assert coordinator.init() == (1000, 2)
    assert {record.version for record in coordinator.log} == {0}


def test_markers_are_sent_once_with_version_0_records() -> None:
    """A second marker would end a transaction that the producer has started since."""
    coordinator = Coordinator(transaction_version=0)
    producer = coordinator.init()
    coordinator.add(producer, P)
    coordinator.end(producer)
    assert len(coordinator.write_markers()) == 1
    assert coordinator.written[1] == "CompleteCommit"
    coordinator.pass_time(20_000)
    assert coordinator.write_markers() == []


def test_descriptions_and_filters(coordinator: Coordinator) -> None:
    producer = coordinator.init()
    coordinator.add(producer, P, Q)
    state = coordinator.shard.state
    found = describe(state, "t")
    assert (found.transaction_state, found.transaction_start_time_ms) == ("Ongoing", 1_000_000)
    assert [(topic.topic, topic.partitions) for topic in found.topics] == [("orders", [0, 1])]
    assert describe(state, "?").error_code == ErrorCode.TRANSACTIONAL_ID_NOT_FOUND

    def listed(**filters) -> list[str]:
        request = ListTransactionsRequest(**filters)
        found = list_matching(state, request, 1_000_000 + 60_000)
        return [each.transactional_id for each in found]

    assert listed() == listed(state_filters=["Ongoing"]) == ["t"]
    assert listed(duration_filter=59_999) == listed(producer_id_filters=[1000]) == ["t"]
    assert listed(state_filters=["Empty"]) == listed(duration_filter=60_000) == []
    assert listed(producer_id_filters=[1]) == []


def test_memory_does_not_grow_with_the_number_of_transactions() -> None:
    coordinator = Coordinator()
    producer = coordinator.init()
    for _ in range(50):
        coordinator.add(producer, P)
        previous, producer = producer, coordinator.end(producer)
        coordinator.write_markers()
    assert len(coordinator.shard.state.previous_epochs["t"]) <= 2
    assert coordinator.init(previous) == producer


@pytest.mark.parametrize("commit", [True, False])
def test_the_next_abort_waits_for_the_markers_and_is_not_fenced(commit: bool) -> None:
    coordinator = Coordinator()
    producer = coordinator.init()
    coordinator.add(producer, P)
    producer = coordinator.end(producer, commit=commit)
    assert coordinator.end(producer, commit=False) == ErrorCode.CONCURRENT_TRANSACTIONS
    coordinator.write_markers()
    assert coordinator.end(producer, commit=False) == (producer[0], producer[1] + 1)


def test_a_repeated_completion_does_not_complete_the_next_transaction() -> None:
    """The first completion timed out and is retried, although its record is in the log."""
    coordinator = Coordinator()
    producer = coordinator.init()
    coordinator.add(producer, P, version=1)
    coordinator.end(producer, version=1)
    first = coordinator.write_markers()
    coordinator.pass_time(5000)
    coordinator.add(producer, P, version=1)
    coordinator.end(producer, version=1)
    coordinator.markers = first
    coordinator.write_markers()
    assert coordinator.shard.state.transactions["t"].is_ending


def test_resuming_with_the_epoch_of_an_aborted_transaction_leaves_the_id_empty() -> None:
    coordinator = Coordinator()
    producer = coordinator.init()
    following = coordinator.end(producer, commit=False)
    coordinator.write_markers()
    assert coordinator.init(producer) == following
    assert coordinator.shard.state.transactions["t"].state == TransactionState.EMPTY


@pytest.mark.parametrize("version", [1, 2])
def test_unknown_id_cannot_end_a_transaction(coordinator: Coordinator, version: int) -> None:
    assert coordinator.end((1000, 0), version=version) == ErrorCode.INVALID_PRODUCER_ID_MAPPING


@pytest.mark.parametrize("version", [1, 2])
def test_other_producers_get_a_fatal_error_while_the_markers_are_written(
    coordinator: Coordinator, version: int
) -> None:
    """CONCURRENT_TRANSACTIONS would make them retry."""
    coordinator.init()
    producer = coordinator.init()
    coordinator.add(producer, P, version=version)
    coordinator.end(producer, version=version)
    for wrong, code in (
        ((7, 0), ErrorCode.INVALID_PRODUCER_ID_MAPPING),
        ((1000, 9), ErrorCode.PRODUCER_FENCED),
    ):
        assert coordinator.add(wrong, P, version=version) == code
        assert coordinator.end(wrong, version=version) == code


def test_missing_producer_id_is_not_taken_for_the_next_one(coordinator: Coordinator) -> None:
    coordinator.init()
    assert coordinator.add((-1, -1), P) == ErrorCode.INVALID_PRODUCER_ID_MAPPING


def test_epoch_of_the_last_markers_cannot_reverse_a_commit(coordinator: Coordinator) -> None:
    last = exhaust_epochs(coordinator)
    coordinator.add(last, P)
    coordinator.end(last)
    assert coordinator.end((1000, 32767), commit=False) == ErrorCode.PRODUCER_FENCED
    assert coordinator.written[1] == "PrepareCommit"


def test_replaced_id_is_accepted_only_as_a_retry_of_its_last_request(
    coordinator: Coordinator,
) -> None:
    replace_by_commit(coordinator, exhaust_epochs(coordinator))
    assert coordinator.init((1000, 0)) == ErrorCode.PRODUCER_FENCED


def test_prepared_commit_is_not_aborted_by_its_timeout(coordinator: Coordinator) -> None:
    producer = coordinator.init(timeout_ms=3000)
    coordinator.add(producer, P)
    coordinator.end(producer)
    coordinator.pass_time(20_000)
    assert [markers.is_commit for markers in coordinator.write_markers()] == [True]
    assert coordinator.written[1] == "CompleteCommit"


def test_start_time_is_that_of_the_first_partition(coordinator: Coordinator) -> None:
    def started_ms() -> int:
        return describe(coordinator.shard.state, "t").transaction_start_time_ms

    producer = coordinator.init()
    coordinator.add(producer, P)
    coordinator.pass_time(10)
    coordinator.add(producer, Q)
    producer = coordinator.end(producer)
    assert started_ms() == 1_000_000
    coordinator.write_markers()
    coordinator.end(producer, commit=False)
    assert started_ms() == 1_000_010


def test_open_transaction_does_not_expire_with_its_id(coordinator: Coordinator) -> None:
    producer = coordinator.init()
    coordinator.add(producer, P)
    coordinator.wall_ms += 604_800_000
    coordinator.decide(lambda w, d: coordinator.shard.remove_expired(d, coordinator.now))
    assert describe(coordinator.shard.state, "t").transaction_state == "Ongoing"


def test_one_timeout_check_reaches_all_open_transactions(coordinator: Coordinator) -> None:
    overdue = Transaction(producer_id=1, producer_epoch=0, state=TransactionState.ONGOING)
    names = [f"t{number}" for number in range(20)]
    for name in names:
        coordinator.shard.replay(to_record(name, overdue, 1), coordinator.wall_ms)
    coordinator.pass_time(0)
    # This id is deleted before the check reaches it.
    coordinator.shard.replay(to_record(names.pop(), None, 0), coordinator.wall_ms)
    for _ in names:
        coordinator.pass_time(0)
    assert [markers.transactional_id for markers in coordinator.markers] == names

"""Tests transactions at their last epoch, with repeated requests, and after a clock change."""

import pytest
from unit.coordinators.transaction.test_transaction_coordinator import Coordinator, P

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.list_transactions import ListTransactionsRequest
from minikafka.records.batch import MAGIC_AT
from minikafka.records.builder import build_batch
from minikafka.server.coordinators.transaction.descriptions import list_matching
from minikafka.server.coordinators.transaction.transaction import (
    EPOCH_MAX,
    LAST_USABLE_EPOCH,
    Transaction,
    TransactionState,
    to_record,
)
from minikafka.server.replication.transaction_verification import is_transactional


def loaded(transaction, transaction_version=2):
    coordinator = Coordinator(transaction_version)
    coordinator.log.append(to_record("t", transaction, 1))
    coordinator.restart()
    return coordinator


@pytest.mark.parametrize(
    ("epoch", "expected"), [(0, (8, 0)), (1, ErrorCode.INVALID_PRODUCER_ID_MAPPING)]
)
def test_former_producer_id_can_retry_only_until_the_next_epoch(epoch, expected):
    stored = Transaction(8, epoch, previous_producer_id=7, state=TransactionState.COMPLETE_COMMIT)
    assert loaded(stored).end((7, LAST_USABLE_EPOCH)) == expected


@pytest.mark.parametrize("transaction_version", [1, 2])
def test_abort_at_the_highest_epoch_does_not_overflow(transaction_version):
    stored = Transaction(7, EPOCH_MAX, state=TransactionState.ONGOING, partitions=frozenset([P]))
    coordinator = loaded(stored, transaction_version)
    coordinator.pass_time(10_000)
    assert coordinator.written[:2] == (EPOCH_MAX, "PrepareAbort")


def test_request_without_partitions_starts_the_transaction():
    coordinator = Coordinator()
    coordinator.add(coordinator.init())
    assert coordinator.written[1] == "Ongoing"


def test_partition_that_is_added_again_writes_nothing():
    coordinator = Coordinator()
    producer = coordinator.init()
    coordinator.add(producer, P)
    count = len(coordinator.log)
    assert (coordinator.add(producer, P), len(coordinator.log)) == (None, count)


@pytest.mark.parametrize(("version", "stored"), [(1, 0), (2, 2)])
def test_open_transaction_records_the_version_of_its_client(version, stored):
    coordinator = Coordinator()
    coordinator.add(coordinator.init(), P, version=version)
    assert coordinator.log[-1].value.client_transaction_version == stored


def test_transaction_is_listed_after_the_clock_was_set_back():
    coordinator = Coordinator()
    coordinator.add(coordinator.init(), P)
    request = ListTransactionsRequest(duration_filter=-1)
    listed = list_matching(coordinator.shard.state, request, coordinator.wall_ms - 1000)
    assert [each.transactional_id for each in listed] == ["t"]


def test_message_of_an_old_format_is_never_transactional():
    data = bytearray(build_batch([(0, None, b"value", ())]))
    data[22] |= 0x10  # This is the transactional flag in the current format.
    assert is_transactional(memoryview(data))
    data[MAGIC_AT] = 1
    assert not is_transactional(memoryview(data))


def test_end_by_an_old_client_is_recorded_as_version_0():
    coordinator = Coordinator()
    producer = coordinator.init()
    coordinator.add(producer, P, version=1)
    coordinator.end(producer, version=1)
    assert coordinator.log[-1].value.client_transaction_version == 0

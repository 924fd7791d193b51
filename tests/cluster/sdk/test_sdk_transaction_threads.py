"""Threads that share a blocking producer end only the transactions that they mean."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest
from harness.sdk.blocking_clients import Stage
from harness.sdk.held_threads import Holds, in_thread

from minikafka_client import TransactionAborted
from minikafka_client.blocking import Producer
from minikafka_client.blocking.transaction import ThreadTransactions


@pytest.fixture
def stage(shared_broker):
    return Stage(shared_broker.bootstrap)


@pytest.fixture
def producer(stage):
    with Producer(stage.bootstrap, transactional_id=stage.topic) as started:
        yield started


@pytest.fixture
def elsewhere():
    """A function that makes a call in a second thread, which stays alive."""
    with ThreadPoolExecutor(1) as pool:
        yield lambda call: pool.submit(call).result()


def values(stage):
    return [each.value for each in stage.records()]


def test_a_pool_begins_and_commits_in_different_threads(stage, producer, elsewhere):
    for _ in range(2):
        producer.begin_transaction()
        producer.post(stage.topic, b"a")
        elsewhere(producer.commit_transaction)
        elsewhere(producer.begin_transaction)
        producer.post(stage.topic, b"b")
        producer.commit_transaction()
    assert values(stage) == [b"a", b"b"] * 2


@pytest.mark.parametrize("error", [TransactionAborted, KeyboardInterrupt])
def test_an_abort_after_a_commit_has_raised_spares_the_next_transaction(
    stage, producer, elsewhere, monkeypatch, error
):
    def interrupt_afterwards(calls, function):
        monkeypatch.undo()
        calls.call(function)
        raise KeyboardInterrupt

    producer.begin_transaction()
    if error is KeyboardInterrupt:
        monkeypatch.setattr(ThreadTransactions, "call", interrupt_afterwards)
    else:
        producer.post(stage.topic, bytes(2 << 20))
    with pytest.raises(error):
        producer.commit_transaction()
    elsewhere(producer.begin_transaction)
    producer.post(stage.topic, b"next")
    producer.abort_transaction()
    elsewhere(producer.commit_transaction)
    assert values(stage) == [b"next"]


def test_a_bulk_send_that_is_aborted_while_it_prepares_its_records(stage, producer, elsewhere):
    def query():
        elsewhere(producer.abort_transaction)
        elsewhere(producer.begin_transaction)
        yield b"aborted"

    producer.begin_transaction()
    with pytest.raises(TransactionAborted):
        producer.send_many(stage.topic, query())
    elsewhere(producer.commit_transaction)
    assert values(stage) == []


def test_a_thread_that_leaves_its_failed_commit_to_another_is_warned(
    stage, producer, elsewhere, caplog
):
    producer.begin_transaction()
    producer.post(stage.topic, bytes(2 << 20))
    with pytest.raises(TransactionAborted):
        elsewhere(producer.commit_transaction)
    producer.abort_transaction()
    producer.begin_transaction()
    producer.post(stage.topic, b"next")
    with pytest.raises(TransactionAborted):
        elsewhere(producer.commit_transaction)
    assert "does not commit the newer transaction" in caplog.text
    elsewhere(producer.abort_transaction)
    elsewhere(producer.commit_transaction)
    assert values(stage) == [b"next"]


def test_no_record_of_an_aborted_block_joins_the_next_transaction(stage, producer):
    def watchdog():
        producer.abort_transaction()
        producer.begin_transaction()
        producer.post(stage.topic, b"next")

    expected = []
    for race in Holds("blocking.outbox"):
        with suppress(TransactionAborted), producer.transaction():
            race(lambda: producer.post(stage.topic, b"half"), watchdog)
        in_thread(producer.commit_transaction).result()
        expected.append(b"next")
    assert values(stage) == expected


def test_a_watchdog_aborts_a_block(stage, producer, elsewhere):
    @producer.transaction()
    def block():
        producer.send(stage.topic, b"aborted")
        elsewhere(producer.abort_transaction)
        elsewhere(producer.begin_transaction)

    with pytest.raises(TransactionAborted):
        block()
    producer.post(stage.topic, b"next")
    elsewhere(producer.commit_transaction)
    assert values(stage) == [b"next"]

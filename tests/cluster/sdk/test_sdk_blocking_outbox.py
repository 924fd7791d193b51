"""An exception in a blocking producer's outbox fails records instead of stranding them."""

import pytest
from harness.sdk.blocking_clients import Stage

from minikafka_client import ClientError, RecordsLost, TransactionAborted
from minikafka_client.blocking import Producer, outbox
from minikafka_client.producer.key_hashes import KeyHashes


@pytest.fixture
def stage(shared_broker):
    return Stage(shared_broker.bootstrap)


@pytest.fixture
def broken_hashing(monkeypatch):
    def preload(_, keys):
        if keys:
            raise BufferError("injected")

    monkeypatch.setattr(outbox, "_KEYS_HASHED_TOGETHER", 1)
    monkeypatch.setattr(KeyHashes, "preload", preload)


@pytest.mark.usefixtures("broken_hashing")
def test_an_internal_error_fails_the_queued_records_and_spares_later_ones(stage):
    with Producer(stage.bootstrap) as producer:
        with pytest.raises(ClientError, match="BufferError"):
            producer.submit(stage.topic, b"submitted", key=b"k").result(30)
        producer.post(stage.topic, b"posted", key=b"k")
        with pytest.raises(RecordsLost, match=r"^1 record.*BufferError"):
            producer.flush()
        producer.send(stage.topic, b"later")
    assert [each.value for each in stage.records()] == [b"later"]


@pytest.mark.usefixtures("broken_hashing")
def test_an_internal_error_reaches_on_undelivered(stage):
    undelivered = []
    with Producer(stage.bootstrap, on_undelivered=undelivered.append) as producer:
        producer.post(stage.topic, b"posted", key=b"k")
    assert [each.value for each in undelivered] == [b"posted"]


@pytest.mark.usefixtures("broken_hashing")
def test_an_internal_error_aborts_the_transaction(stage):
    def write():
        with producer.transaction() as transaction:
            transaction.send(stage.topic, b"first")
            transaction.post(stage.topic, b"second", key=b"k")

    with (
        Producer(stage.bootstrap, transactional_id=stage.topic) as producer,
        pytest.raises(TransactionAborted, match="BufferError"),
    ):
        write()
    assert stage.records() == []


def test_a_partitioner_and_a_callback_that_exit_affect_only_their_record(stage):
    def partition(key, *_):
        if key == b"exit":
            raise SystemExit(3)
        return 0

    def leave(_):
        raise SystemExit(4)

    async def queue_together():
        failing = producer.submit(stage.topic, b"second", key=b"exit")
        failing.add_done_callback(leave)
        return failing, producer.submit(stage.topic, b"third")

    with Producer(stage.bootstrap, partitioner=partition) as producer:
        producer.send(stage.topic, b"first")
        failing, following = producer._driver.thread.call(queue_together)
        with pytest.raises(ClientError, match=r"SystemExit\(3\)"):
            failing.result(30)
        assert following.result(30).offset == 1

"""An exception in a blocking producer's outbox neither strands records nor hides them."""

import pytest
from harness.sdk.blocking_clients import Stage

from minikafka_client import ClientError, TransactionAborted
from minikafka_client.blocking import Producer, outbox
from minikafka_client.producer.key_hashes import KeyHashes


@pytest.fixture
def stage(shared_broker):
    return Stage(shared_broker.bootstrap)


def exiting_partitioner(key, *_):
    if key == b"exit":
        raise SystemExit(3)
    return 0


def test_records_are_sent_although_their_keys_cannot_be_hashed_together(stage, monkeypatch, caplog):
    def preload(*_):
        raise BufferError("injected")

    monkeypatch.setattr(outbox, "_KEYS_HASHED_TOGETHER", 1)
    monkeypatch.setattr(KeyHashes, "preload", preload)
    with Producer(stage.bootstrap) as producer:
        assert producer.submit(stage.topic, b"submitted", key=b"k").result(30).offset == 0
        producer.post(stage.topic, b"posted", key=b"k")
    assert "BufferError: injected" in caplog.text
    monkeypatch.undo()
    assert [each.value for each in stage.records()] == [b"submitted", b"posted"]


def test_a_partitioner_that_exits_aborts_the_transaction(stage):
    def write():
        with producer.transaction() as transaction:
            transaction.send(stage.topic, b"first")
            transaction.post(stage.topic, b"second", key=b"exit")

    options = {"transactional_id": stage.topic, "partitioner": exiting_partitioner}
    with (
        Producer(stage.bootstrap, **options) as producer,
        pytest.raises(TransactionAborted, match="SystemExit"),
    ):
        write()
    assert stage.records() == []


def test_a_partitioner_and_a_callback_that_exit_affect_only_their_record(stage):
    def leave(_):
        raise SystemExit(4)

    async def queue_together():
        failing = producer.submit(stage.topic, b"second", key=b"exit")
        failing.add_done_callback(leave)
        return failing, producer.submit(stage.topic, b"third")

    undelivered = []
    options = {"partitioner": exiting_partitioner, "on_undelivered": undelivered.append}
    with Producer(stage.bootstrap, **options) as producer:
        producer.send(stage.topic, b"first")
        failing, following = producer._driver.thread.call(queue_together)
        with pytest.raises(ClientError, match=r"SystemExit\(3\)"):
            failing.result(30)
        assert following.result(30).offset == 1
    assert [each.value for each in undelivered] == [b"second"]

"""Any thread may use a blocking handle, and its records reach only the handle's transaction."""

import os
import sqlite3
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress
from itertools import count
from random import Random

import pytest
from harness.sdk.blocking_clients import Stage
from harness.sdk.held_threads import Holds, in_thread
from harness.waiting import TIMEOUT_S

from minikafka_client import (
    ClientError,
    Closed,
    TransactionAborted,
    TransactionError,
    TransactionStateError,
    W3CTracer,
)
from minikafka_client.blocking import Producer


@pytest.fixture
def stage(shared_broker):
    return Stage(shared_broker.bootstrap)


@pytest.fixture
def producer(stage):
    with Producer(stage.bootstrap, transactional_id=stage.topic) as started:
        yield started


def values(stage):
    return [each.value for each in stage.records()]


def test_send_many_takes_timestamps(stage, producer):
    def times(query):  # Only the thread that has opened the database may read from it.
        return (time_ms for (time_ms,) in database.execute(query))

    with closing(sqlite3.connect(":memory:")) as database, producer.transaction() as handle:
        handle.send_many(stage.topic, [b"a", b"b"], timestamps_ms=times("VALUES (2), (1)"))
        producer.send_many(stage.topic, [b"c"], timestamps_ms=times("VALUES (3)"))
    assert [each.timestamp_ms for each in stage.records()] == [2, 1, 3]


@pytest.mark.parametrize(
    "options", [{}, {"tracer": W3CTracer()}, {"partitioner": lambda *_: 0}], ids=list
)
def test_every_method_writes_to_the_transaction(stage, options):
    stage.fill(1)
    with (
        Producer(
            stage.bootstrap, transactional_id=stage.topic, value_serializer=str.encode, **options
        ) as producer,
        stage.member(auto_commit_ms=None) as consumer,
    ):
        consumer.poll()
        with producer.transaction() as handle:
            handle.post(stage.topic, "post")
            future = handle.submit(stage.topic, "submit")
            assert handle.send(stage.topic, "send").offset == future.result().offset + 1
            in_thread(lambda: handle.send_many(stage.topic, ["many"])).result()
            in_thread(lambda: handle.send_offsets(consumer)).result()
        with producer.transaction():
            for method in handle.post, handle.submit, handle.send:
                with pytest.raises(TransactionStateError):
                    method(stage.topic, "late")
            with pytest.raises(TransactionStateError):
                handle.send_many(stage.topic, ["late"])
            with pytest.raises(TransactionStateError):
                handle.send_offsets(consumer, {stage.partition: 0})
    assert values(stage) == [b"0", b"post", b"submit", b"send", b"many"]
    assert stage.committed() == 1


@pytest.mark.parametrize("ending", ["commit", "abort"])
def test_a_record_is_accepted_or_refused_wherever_its_transaction_ends(stage, producer, ending):
    def end_and_begin():
        owner.submit(getattr(producer, f"{ending}_transaction")).result()
        producer.begin_transaction()

    def post():
        with suppress(TransactionStateError if ending == "commit" else TransactionAborted):
            handle.post(stage.topic, value := b"%d" % next(numbers))
            accepted.append(value)

    accepted, numbers = [], count()
    for race in Holds(
        "blocking.outbox", "producer.transaction_handle", "producer.transaction_manager"
    ):
        with ThreadPoolExecutor(1) as owner, suppress(TransactionAborted):
            block = ExitStack()
            handle = owner.submit(block.enter_context, producer.transaction()).result()
            race(post, end_and_begin)
            owner.submit(block.close).result()
        in_thread(producer.commit_transaction).result()
    assert 0 < len(accepted) < next(numbers)
    assert values(stage) == (accepted if ending == "commit" else [])


def test_the_commit_collects_a_record_that_is_queued_just_before_it(stage, producer, monkeypatch):
    def post_and_seal(transaction):
        in_thread(lambda: handle.post(stage.topic, b"last")).result()
        seal(transaction)

    with producer.transaction() as handle:
        handle.send(stage.topic, b"first")
        manager = producer._driver.transactions.manager
        seal = manager.seal
        monkeypatch.setattr(manager, "seal", post_and_seal)
    assert values(stage) == [b"first", b"last"]


def test_a_bulk_send_that_is_preparing_its_records_fails_the_commit(stage, producer):
    def query():
        has_started.set()
        may_continue.wait(TIMEOUT_S)
        yield b"late"

    def block():
        with producer.transaction() as handle:
            handle.post(stage.topic, b"half")
            calls.append(in_thread(lambda: handle.send_many(stage.topic, query())))
            has_started.wait(TIMEOUT_S)

    has_started, may_continue, calls = threading.Event(), threading.Event(), []
    with pytest.raises(TransactionAborted, match="had not finished"):
        block()
    with producer.transaction():
        may_continue.set()
        assert isinstance(calls[0].exception(TIMEOUT_S), TransactionAborted)
    assert values(stage) == []


def test_a_handle_stays_closed_when_its_producer_starts_again(stage, producer):
    with producer.transaction() as handle:
        pass
    producer.close()
    producer.start()
    with producer.transaction(), pytest.raises(Closed):
        handle.post(stage.topic, b"late")


@pytest.mark.skipif(sys.platform == "win32", reason="needs fork")
@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_a_forked_child_cannot_use_the_handle(stage, producer):
    with producer.transaction() as handle:
        if not (child := os.fork()):
            try:
                handle.post(stage.topic, b"child")
            except ClientError as error:
                os._exit("before a fork" not in str(error))
            finally:
                os._exit(1)
        assert os.waitpid(child, 0)[1] == 0
        handle.post(stage.topic, b"parent")
    assert values(stage) == [b"parent"]


@pytest.mark.parametrize("seed", [0])
def test_random_blocks_with_a_pool_and_a_watchdog(stage, seed):
    """The generator of SDK programs has no real threads, so this program supplies them."""

    def job(handle, method, values):
        if method == "send_many":
            handle.send_many(stage.topic, values)
        else:
            getattr(handle, method)(stage.topic, values[0])
        return values if method == "send_many" else values[:1]

    def start_job(handle):
        method = random.choice(["post", "post", "submit", "send", "send_many"])
        return pool.submit(job, handle, method, [b"%d" % next(numbers) * 50 for _ in range(9)])

    random, numbers, committed = Random(seed), count(), []
    with (
        Producer(stage.bootstrap, transactional_id=stage.topic, buffer_bytes=1000) as producer,
        ThreadPoolExecutor(4) as pool,
    ):
        for is_last in [*[False] * 40, True]:
            with suppress(KeyError, TransactionError):
                with producer.transaction() as handle:
                    jobs = [start_job(handle) for _ in range(6)]
                    for each in jobs[: 6 if is_last else random.randrange(7)]:
                        each.exception()
                    if not is_last and random.random() < 0.2:
                        in_thread(producer.abort_transaction).result()
                    if not is_last and random.random() < 0.2:
                        raise KeyError
                committed += jobs
    expected = [value for each in committed if not each.exception() for value in each.result()]
    assert expected
    assert sorted(values(stage)) == sorted(expected)

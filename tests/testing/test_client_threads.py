"""Each of a test's clients has a thread of its own, which ends with the client's `with` block."""

import asyncio
import threading
from contextlib import asynccontextmanager, suppress
from queue import SimpleQueue

import pytest
from testing.foreign_clients import PATIENCE_S

from minikafka.testing import client_hooks, connect
from minikafka_client import Admin, ConfigError, Consumer, Producer, blocking

GROUP = {"group": "g", "start": "earliest", "auto_commit_ms": None}


@pytest.fixture
def producer(one):
    one.create_topic("t")
    with connect(Producer, one.bootstrap) as opened:
        opened.send("t", b"first")
        yield opened


def test_a_hook_may_block_while_the_test_uses_other_clients(one, producer):
    entered, released, in_time = threading.Event(), threading.Event(), SimpleQueue()

    def hold(_):
        entered.set()
        in_time.put(released.wait(PATIENCE_S))

    with connect(Consumer, one.bootstrap, on_assigned=hold, **GROUP) as consumer:
        consumer.subscribe("t")
        assert entered.wait(PATIENCE_S)
        producer.send("t", b"second")
        with blocking.Admin(one.bootstrap) as admin:
            assert "t" in admin.list_topics()
        with (
            connect(Producer, one.bootstrap, transactional_id="x") as copier,
            copier.transaction(consumer),
        ):
            released.set()
        assert in_time.get()


def test_a_hook_may_wait_for_a_blocking_client(one, producer):
    def announce(_):
        audit.send("audit", b"assigned")

    with (
        blocking.Producer(one.bootstrap) as audit,
        connect(Consumer, one.bootstrap, "t", on_assigned=announce, **GROUP) as consumer,
    ):
        assert next(iter(consumer)).value == b"first"
    one.assert_values("audit", [b"assigned"])


@pytest.mark.parametrize("in_transaction", [False, True])
def test_a_plain_hook_commits_in_the_thread_that_closes(one, producer, monkeypatch, in_transaction):
    def commit(partitions):
        if in_transaction:
            copier.send_offsets(consumer)
            copier.commit_transaction()
        else:
            consumer.commit()
        seen.append((threading.current_thread(), consumer.committed(partitions)))

    seen = []
    monkeypatch.setattr(client_hooks, "_WAIT_FOR_READER_S", PATIENCE_S)
    with (
        connect(Producer, one.bootstrap, transactional_id="x") as copier,
        connect(Consumer, one.bootstrap, "t", on_revoked=commit, **GROUP) as consumer,
    ):
        copier.begin_transaction()
        assert len(consumer.poll()) == 1
        assert consumer.poll(timeout_ms=0) == []
    assert seen == [(threading.current_thread(), {("t", 0): 1})]


def test_a_plain_hook_commits_while_the_test_is_not_reading(one, producer):
    def commit(partitions):
        consumer.commit()
        stored.put(consumer.committed(partitions))

    stored = SimpleQueue()
    producer.send("t", b"in hand")
    with connect(Consumer, one.bootstrap, "t", on_revoked=commit, **GROUP) as consumer:
        assert [consumer.poll(max_records=1)[0].offset for _ in range(2)] == [0, 1]
        consumer.subscribe(one.create_topic("other"))
        assert stored.get(timeout=PATIENCE_S) == {("t", 0): 1}


async def test_a_plain_hook_of_an_async_test_runs_on_the_event_loop(one):
    def assigned(_):
        loops.append(asyncio.get_running_loop())

    loops = []
    async with connect(Producer, one.bootstrap) as producer:
        await producer.send("t", b"first")
    async with connect(Consumer, one.bootstrap, "t", on_assigned=assigned, **GROUP) as consumer:
        await consumer.poll()
    assert loops


def test_the_thread_and_its_tasks_end_with_the_block(one):
    found = []

    def create():
        found.extend([threading.current_thread(), asyncio.create_task(asyncio.Event().wait())])
        return Producer(one.bootstrap, transactional_id="x")

    with connect(create) as producer, producer.transaction():
        producer.post("t", b"1")
    thread, task = found
    assert not thread.is_alive()
    assert task.cancelled()
    with pytest.raises(RuntimeError, match="has ended"):
        producer.flush()


def test_the_thread_ends_if_the_client_cannot_be_created(one):
    threads = []

    def create():
        threads.append(threading.current_thread())
        return Admin(one.bootstrap, api_timeout_ms=-1)

    with pytest.raises(ConfigError), connect(create):
        pass
    assert not threads[0].is_alive()


@pytest.mark.parametrize("source", ["kit", "factory", "sdk"])
def test_a_transaction_rewinds_and_commits_a_consumer_in_another_thread(one, producer, source):
    @asynccontextmanager
    async def factory():
        async with Consumer(one.bootstrap, "t", **GROUP) as opened:
            yield opened

    sources = {
        "kit": connect(Consumer, one.bootstrap, "t", **GROUP),
        "factory": connect(factory),
        "sdk": blocking.Consumer(one.bootstrap, "t", **GROUP),
    }
    with (
        sources[source] as consumer,
        connect(Producer, one.bootstrap, transactional_id="x") as copier,
    ):
        with suppress(LookupError), copier.transaction(consumer):
            raise LookupError(next(iter(consumer)))
        with copier.transaction():
            assert next(consumer.records(1000 * PATIENCE_S)).value == b"first"
            copier.send_offsets(consumer)
        assert consumer.committed([("t", 0)]) == {("t", 0): 1}


async def test_an_asyncio_producer_commits_the_offsets_of_a_blocking_consumer(one, producer):
    with blocking.Consumer(one.bootstrap, "t", **GROUP) as consumer:
        copier = Producer(one.bootstrap, transactional_id="x")
        async with copier, copier.transaction(consumer):
            next(iter(consumer))
        assert consumer.committed([("t", 0)]) == {("t", 0): 1}

"""A test's clients are the SDK's blocking clients, and the same objects work in async code."""

import asyncio
from contextlib import asynccontextmanager, nullcontext, suppress

import pytest
from testing.foreign_clients import PATIENCE_S
from testing.projects import Project

from minikafka.testing import WaitTimeout, connect
from minikafka_client import (
    Admin,
    BrokerError,
    Consumer,
    Producer,
    RecordsLost,
    ShareConsumer,
    TransactionAborted,
    TransactionStateError,
    blocking,
)

GROUP = {"group": "g", "start": "earliest"}


@pytest.fixture
def producer(one):
    one.create_topic("t")
    with connect(Producer, one.bootstrap, value_serializer=str.encode) as opened:
        opened.send("t", "first")
        yield opened


def test_code_for_the_blocking_clients_accepts_them(one, producer):
    assert isinstance(producer, blocking.Producer)
    assert producer.submit("t", "second").result(PATIENCE_S).offset == 1
    with (
        connect(Admin, one.bootstrap) as admin,
        connect(ShareConsumer, one.bootstrap, "t", group="queue") as worker,
    ):
        assert isinstance(admin, blocking.Admin)
        assert isinstance(worker, blocking.ShareConsumer)


@pytest.mark.slow
def test_a_failing_test_does_not_wait_for_its_upload(one):
    one.create_topic("t")
    connection = connect(Producer, one.bootstrap, batch_bytes=1, max_in_flight=1)
    with one.faults.delay_response("Produce", 1), suppress(KeyError), connection as producer:
        for _ in range(15):
            producer.post("t", b"slow")
        raise KeyError
    assert len(one.records("t")) < 15


THROTTLED = """
import pytest
from minikafka_client import Producer

@pytest.fixture
def logged(caplog):
    yield
    assert "is closing before" in caplog.text and "still delivering" not in caplog.text

def test_throttled(logged, monkeypatch, kafka_admin, kafka_producer):
    real = Producer.close

    async def close(self):  # This wrapper takes no timeout.
        await real(self)

    monkeypatch.setattr(Producer, "close", close)
    kafka_admin.alter_client_quotas({"client-id": None}, {"producer_byte_rate": 10_000})
    while not kafka_producer.metrics()["throttle-time-total"]:
        kafka_producer.send("t", bytes(500_000))
    kafka_producer.post("t", b"left over")
    kafka_producer.close = lambda: None  # This keeps an application from closing the fixture.
"""


@pytest.mark.slow
def test_neither_a_quota_nor_a_patched_close_disturbs_the_fixtures_teardown(tmp_path):
    project = Project(tmp_path)
    output = project.run(*project.pytest(project.write("test_it.py", THROTTLED)))
    assert "1 passed in" in output, output


def test_a_bounded_read_can_be_given_back_and_ends(one, producer):
    with connect(Consumer, one.bootstrap, "t", start="earliest", until="end") as consumer:
        records = consumer.poll(fill=True)
        consumer.give_back()
        assert not consumer.stopped
        assert list(consumer) == records != []
        assert consumer.stopped


def test_poll_waits_for_the_read_timeout_at_most(one, producer):
    with connect(Consumer, one.bootstrap, "t", start="earliest") as consumer:
        assert [record.value for record in consumer.poll(max_records=5)] == [b"first"]
        consumer.read_timeout = 0
        assert consumer.poll(timeout_ms=10) == []
        with pytest.raises(WaitTimeout):
            consumer.poll()


@pytest.mark.parametrize("from_the_kit", [[Producer], [Consumer], [Producer, Consumer]])
def test_a_transaction_may_mix_both_kinds_of_client(one, producer, from_the_kit):
    def client(kind, *topics, **options):
        if kind in from_the_kit:
            return connect(kind, one.bootstrap, *topics, **options)
        return getattr(blocking, kind.__name__)(one.bootstrap, *topics, **options)

    with (
        client(Producer, transactional_id="x") as copier,
        client(Consumer, "t", auto_commit_ms=None, **GROUP) as consumer,
    ):
        with copier.transaction(consumer):
            copier.post("copies", next(iter(consumer)).value)
        assert consumer.committed([("t", 0)]) == {("t", 0): 1}
    one.assert_values("copies", [b"first"])


def test_a_block_yields_a_blocking_handle(one):
    with connect(Producer, one.bootstrap, transactional_id="x", value_serializer=str.encode) as p:
        with p.transaction() as handle:
            assert isinstance(handle, blocking.TransactionHandle)
            handle.post("t", "post")
            assert handle.send("t", "send").topic == "t"
            handle.send_many("t", ["many"])
        with p.transaction(), pytest.raises(TransactionStateError):
            handle.post("t", "late")
    one.assert_values("t", [b"post", b"send", b"many"])


async def test_an_async_block_yields_a_handle_for_coroutines_and_threads(one):
    async with connect(Producer, one.bootstrap, transactional_id="x") as p:
        async with p.transaction() as handle:
            handle.post("t", b"post")
            assert (await handle.send("t", b"send")).topic == "t"
            await handle.send_many("t", [b"many"])
            await asyncio.to_thread(handle.send, "t", b"thread")
        async with p.transaction():
            with pytest.raises(TransactionStateError):
                handle.post("t", b"late")
    one.assert_values("t", [b"post", b"send", b"many", b"thread"])


async def test_the_producer_raises_for_a_lost_record_in_both_modes(one):
    def post_and_flush():
        p.post("t", bytes(2 << 20))
        p.flush()

    async with connect(Producer, one.bootstrap) as p:
        p.post("t", bytes(2 << 20))
        with pytest.raises(RecordsLost):
            await asyncio.to_thread(post_and_flush)
        with pytest.raises(RecordsLost):
            await p.flush()


async def test_a_loss_fails_only_the_task_or_thread_that_has_flushed_it(one):
    def in_thread():
        p.post("t", bytes(2 << 20))
        p.flush()

    async def in_task():
        p.post("t", bytes(2 << 20))
        await p.flush()

    async with connect(Producer, one.bootstrap) as p:
        p.post("t", b"healthy")
        for request in asyncio.to_thread(in_thread), in_task():
            with pytest.raises(RecordsLost):
                await asyncio.create_task(request)
        await p.flush()


@pytest.mark.parametrize("fate", ["discarded", "held", "awaited"])
async def test_an_async_test_must_examine_its_handles_as_with_the_sdk(one, fate):
    async with connect(Producer, one.bootstrap, linger_ms=60_000, batch_bytes=8 << 20) as p:
        handles = [p.send("t", bytes(2 << 20))]
        if fate == "discarded":
            handles.clear()
        with pytest.raises(RecordsLost) if fate == "discarded" else nullcontext():
            await p.flush()
        if fate == "awaited":
            with pytest.raises(BrokerError):
                await handles[0]
        with pytest.raises(RecordsLost) if fate == "held" else nullcontext():
            await p.close()


async def test_the_producer_takes_only_the_sends_of_the_open_block(one):
    async def send(value):
        await may_send.wait()
        await p.send("t", value)

    may_send = asyncio.Event()
    async with connect(Producer, one.bootstrap, transactional_id="x") as p:
        with suppress(KeyError):
            async with p.transaction():
                leftover = asyncio.create_task(send(b"aborted"))
                raise KeyError
        may_send.set()
        with pytest.raises(TransactionAborted, match="through the handle"), p.transaction():
            await leftover
        async with p.transaction():
            await asyncio.gather(send(b"first"))
            await p.commit_transaction()
        await p.begin_transaction()
        await send(b"second")
        await p.commit_transaction()
    one.assert_values("t", [b"first", b"second"])


async def test_one_client_serves_a_fixture_a_coroutine_and_a_thread(one, producer):
    assert (await producer.send("t", "awaited")).offset == 1
    assert (await asyncio.to_thread(producer.send, "t", "in a thread")).offset == 2
    async with (
        connect(Consumer, one.bootstrap, "t", auto_commit_ms=None, **GROUP) as consumer,
        connect(Producer, one.bootstrap, transactional_id="x") as copier,
    ):
        async with copier.transaction(consumer):
            assert next(iter(consumer)).value == b"first"
            assert (await anext(consumer.records())).value == b"awaited"
        assert await consumer.committed([("t", 0)]) == {("t", 0): 2}


def test_a_rebalance_does_not_wait_until_the_test_reads_again(one, producer):
    revoked = []
    options = {"assignors": ["range"], "heartbeat_interval_ms": 20, **GROUP}
    with connect(Consumer, one.bootstrap, "t", on_revoked=revoked.extend, **options) as idle:
        records = iter(idle)
        next(records)
        producer.send("other", "second")
        with connect(Consumer, one.bootstrap, "other", **options) as newcomer:
            assert next(iter(newcomer)).value == b"second"
            assert revoked[0] == ("t", 0)


@pytest.mark.parametrize("kind", [blocking.Producer, blocking.Consumer, blocking.Admin])
def test_connect_explains_that_a_blocking_class_does_not_need_it(one, kind):
    advice = f"use the blocking {kind.__name__} in a `with` statement"
    with pytest.raises(TypeError, match=advice), connect(kind, one.bootstrap):
        pass


def test_connect_accepts_subclasses_and_factories(one):
    class Topics(Admin):
        async def list_topics(self):
            return ["overridden"]

        async def first(self):
            return (await self.list_topics())[0]

    @asynccontextmanager
    async def reader():
        async with Consumer(one.bootstrap, "t") as consumer:
            yield consumer

    with connect(Topics, one.bootstrap) as admin, connect(reader) as consumer:
        assert admin.list_topics() == [admin.first()]
        consumer.read_timeout = 0
        with pytest.raises(WaitTimeout):
            next(iter(consumer))

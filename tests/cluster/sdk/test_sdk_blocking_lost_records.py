"""A blocking producer raises for the failed records that its program has not heard of."""

import asyncio
import gc
import weakref
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import nullcontext

import pytest
from harness.sdk.blocking_clients import Stage

from minikafka_client import BrokerError, DeliveryTimeout, RecordsLost
from minikafka_client.blocking import Producer
from minikafka_client.blocking.outbox import Outbox
from minikafka_client.producer.pipeline import Pipeline

TOO_LARGE = bytes(2 << 20)


@pytest.fixture
def stage(shared_broker):
    return Stage(shared_broker.bootstrap)


@pytest.fixture
def producer(stage):
    with Producer(stage.bootstrap) as started:
        yield started


@pytest.mark.parametrize("method", ["post", "submit"])
def test_closing_raises_once(stage, producer, method):
    getattr(producer, method)(stage.topic, TOO_LARGE)
    with pytest.raises(RecordsLost, match=r"^1 record.*MESSAGE_TOO_LARGE"):
        producer.close()


def test_a_future_counts_once_it_is_asked_for_its_outcome(stage, producer):
    with pytest.raises(BrokerError):
        producer.send(stage.topic, TOO_LARGE)
    producer.submit(stage.topic, TOO_LARGE).add_done_callback(lambda _: None)
    futures = [producer.submit(stage.topic, TOO_LARGE) for _ in range(2)]
    producer.flush()
    wait(futures)
    assert futures[0].exception() is futures[0].exception() is not None
    with pytest.raises(RecordsLost, match=r"^1 record"):
        producer.close()


def test_a_thread_receives_its_error_after_another_has_taken_it(stage, producer):
    def request():
        producer.post(stage.topic, b"visit")
        producer.flush()

    producer.post(stage.topic, TOO_LARGE)
    with ThreadPoolExecutor(1) as pool:
        assert isinstance(pool.submit(request).exception(), RecordsLost)
        pool.submit(request).result()
    with pytest.raises(RecordsLost):
        request()
    request()


async def test_a_task_receives_its_error_after_another_of_its_thread_has_taken_it(stage, producer):
    async def request(value):
        producer.post(stage.topic, value)
        with pytest.raises(RecordsLost):
            producer.flush()

    producer.post(stage.topic, TOO_LARGE)
    await asyncio.create_task(request(b"visit"))
    await request(b"visit")


@pytest.mark.parametrize("method", ["post", "submit"])
async def test_a_tasks_later_flush_covers_its_children(stage, producer, method):
    async def write():
        getattr(producer, method)(stage.topic, TOO_LARGE)

    producer.flush()
    await asyncio.create_task(write())
    with pytest.raises(RecordsLost):
        await asyncio.to_thread(producer.flush)
    with pytest.raises(RecordsLost):
        producer.flush()


@pytest.mark.parametrize("method", ["post", "submit"])
@pytest.mark.parametrize("on_undelivered", [None, print])
async def test_a_pending_record_does_not_keep_its_task(stage, on_undelivered, method):
    async def write():
        getattr(producer, method)(stage.topic, b"visit")

    with Producer(stage.bootstrap, linger_ms=60_000, on_undelivered=on_undelivered) as producer:
        first = weakref.ref(task := asyncio.create_task(write()))
        await task
        await (task := asyncio.create_task(write()))  # The producer knows its latest poster.
        gc.collect()
        assert first() is None


@pytest.mark.parametrize("method", ["post", "submit"])
@pytest.mark.parametrize("hook", [None, "on_failure", "on_undelivered"])
def test_a_loss_fails_only_its_thread_if_that_flushes_first(stage, hook, method):
    def request():
        getattr(producer, method)(stage.topic, TOO_LARGE)
        producer.flush()

    # Only a flush sends the batch, so the record fails while its thread is flushing.
    options = {"linger_ms": 60_000, "batch_bytes": 8 << 20}
    options |= {hook: lambda *_: 1 / 0} if hook else {}
    with Producer(stage.bootstrap, **options) as producer, ThreadPoolExecutor(1) as pool:
        producer.post(stage.topic, b"visit")
        assert isinstance(pool.submit(request).exception(), RecordsLost)
        producer.flush()


@pytest.mark.parametrize("method", ["post", "submit"])
def test_a_flush_raises_for_a_pool_that_does_not_flush(stage, producer, method):
    def write():
        getattr(producer, method)(stage.topic, TOO_LARGE)

    with ThreadPoolExecutor(1) as pool:
        pool.submit(write).result()
        with pytest.raises(RecordsLost, match=r"^1 record"):
            producer.flush()


@pytest.mark.parametrize("fate", ["discarded", "held", "examined"])
def test_a_future_that_fails_before_submit_returns_is_judged_later(
    stage, producer, monkeypatch, fate
):
    def put_and_stall(outbox, *arguments, put=Outbox.put):
        put(outbox, *arguments)
        with ThreadPoolExecutor(1) as pool:
            pool.submit(producer.flush).result()

    monkeypatch.setattr(Outbox, "put", put_and_stall)
    futures = [producer.submit(stage.topic, TOO_LARGE)]
    assert futures[0].done()
    if fate == "examined":
        futures[0].exception()
    if fate != "held":
        futures.clear()
    with pytest.raises(RecordsLost) if fate == "discarded" else nullcontext():
        producer.flush()
    futures.clear()
    producer.flush()
    with pytest.raises(RecordsLost) if fate == "held" else nullcontext():
        producer.close()


def test_a_flush_raises_for_a_discarded_future_that_fails_as_it_ends(stage, monkeypatch):
    async def fail_at_once(pipeline, _):
        pipeline.incomplete.fail_all(DeliveryTimeout("injected"))

    monkeypatch.setattr(Pipeline, "flush", fail_at_once)
    with Producer(stage.bootstrap, linger_ms=60_000) as producer:
        producer.submit(stage.topic, b"visit")
        with ThreadPoolExecutor(1) as pool, pytest.raises(RecordsLost, match="injected"):
            pool.submit(producer.flush).result()
        with pytest.raises(RecordsLost):
            producer.flush()


def test_a_hook_that_never_ends_makes_close_raise_for_its_records(stage):
    async def hang(*_):
        await asyncio.Event().wait()

    producer = Producer(stage.bootstrap, on_failure=hang, allow_auto_create_topics=False)
    producer.post("missing", b"paid")
    with pytest.raises(RecordsLost):
        producer.close(50)


@pytest.mark.parametrize("name", ["on_failure", "on_undelivered"])
@pytest.mark.parametrize("returns", [False, True])
def test_only_a_hook_that_returns_has_dealt_with_a_failure(stage, name, returns):
    with Producer(stage.bootstrap, **{name: lambda *_: 1 / returns}) as producer:
        with pytest.raises(BrokerError):
            producer.send(stage.topic, TOO_LARGE)
        producer.flush()
        producer.post(stage.topic, TOO_LARGE)
        with nullcontext() if returns else pytest.raises(RecordsLost, match=r"^1 record"):
            producer.flush()


@pytest.mark.parametrize("error", [KeyError, KeyboardInterrupt])
def test_closing_adds_a_note_to_an_exception_that_must_win(stage, producer, error):
    def fail():
        with producer:
            producer.post(stage.topic, TOO_LARGE)
            try:
                raise error
            finally:
                if error is KeyboardInterrupt:
                    producer.close()

    with pytest.raises(error) as raised:
        fail()
    assert ["MESSAGE_TOO_LARGE" in each for each in raised.value.__notes__] == [True]

"""A blocking producer raises for the failed records that its program has not heard of."""

import asyncio
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import nullcontext

import pytest
from harness.sdk.blocking_clients import Stage

from minikafka_client import BrokerError, RecordsLost
from minikafka_client.blocking import Producer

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
        await both_have_posted.wait()
        with pytest.raises(RecordsLost):
            producer.flush()

    both_have_posted = asyncio.Barrier(2)
    await asyncio.gather(request(TOO_LARGE), request(b"visit"))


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

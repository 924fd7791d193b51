"""Tests the SDK with cancellation, context variables, threads and forks."""

import asyncio
import contextlib
import functools
import multiprocessing
import signal
import sys
import threading
import time
from collections.abc import AsyncIterator
from concurrent.futures import ThreadPoolExecutor
from contextvars import ContextVar
from typing import Any

import pytest
from harness.brokers.broker import RunningBroker
from harness.sdk.sdk_topics import committed_records, committed_values, new_topic
from harness.sdk.service_stage import Stage, staged
from harness.waiting import eventually, wait_until

from minikafka_client import (
    Admin,
    ClientError,
    ConfigError,
    Consumer,
    ConsumerRecord,
    Producer,
    Retry,
    Service,
    Timeout,
    TransactionAborted,
    TransactionStateError,
)
from minikafka_client.serialization.interfaces import Serializer

TENANT: ContextVar[object] = ContextVar("tenant", default=None)


@pytest.fixture
async def stage(shared_broker: RunningBroker) -> AsyncIterator[Stage]:
    async with staged(shared_broker) as stage:
        yield stage


async def wait_forever() -> None:
    await asyncio.Event().wait()


# --- cancellations


async def failing_task_group() -> None:
    async def child() -> None:
        await asyncio.sleep(0)
        raise ValueError("hopeless")

    async with asyncio.TaskGroup() as group:
        group.create_task(child())


async def own_cancellation() -> None:
    asyncio.get_running_loop().call_soon(asyncio.current_task().cancel)
    await wait_forever()


async def own_timeout() -> None:
    try:
        await own_cancellation()
    except asyncio.CancelledError:
        raise TimeoutError("slow") from None


async def swallowed_timeout() -> None:
    with contextlib.suppress(asyncio.CancelledError):
        await wait_forever()


async def pending_cancellation() -> None:
    asyncio.current_task().cancel()
    raise OSError("away")


@pytest.mark.parametrize(
    ("fail", "attempts", "kind", "message"),
    [
        (failing_task_group, b"1", b"ExceptionGroup", b"ValueError: hopeless"),
        (own_cancellation, b"2", b"CancelledError", b""),
        (own_timeout, b"2", b"TimeoutError", b"slow"),
        (swallowed_timeout, b"2", b"TimeoutError", b"the handler took more than 200 ms"),
        (pending_cancellation, b"2", b"OSError", b"away"),
    ],
)
async def test_cancellation_inside_a_handler_counts_as_a_failed_attempt(
    stage: Stage, fail: Any, attempts: bytes, kind: bytes, message: bytes
) -> None:
    async def handle(record: ConsumerRecord[bytes, int]) -> None:
        await (fail() if record.offset == 1 else stage.handle(record))

    await stage.fill("aaa")
    dead, retry = await new_topic(stage.broker), Retry(2, backoff_ms=1, give_up_on=(ValueError,))
    stage.start(handle, retry=retry, dead_letter_topic=dead, handler_timeout_ms=200)
    await stage.until_committed(3)
    assert stage.handled == [0, 2]
    (letter,) = await committed_records(stage.broker, dead)
    assert [value for _, value in letter.headers[-3:]] == [attempts, kind, message]


@pytest.mark.parametrize("spare_run", [False, True])
async def test_cancelling_all_tasks_is_not_a_handler_failure(stage: Stage, spare_run: bool) -> None:
    await stage.fill("ab", block=(1,))
    service = stage.start(retry=Retry(None if spare_run else 1))
    await stage.until_committed(1)
    (running,) = stage.tasks
    for task in asyncio.all_tasks() - {asyncio.current_task(), running}:
        task.cancel()
    if not spare_run:
        running.cancel()  # Cancel `run` last, so that the handler is cancelled first.
    stage.blocked[1].set()
    with pytest.raises(ClientError if spare_run else asyncio.CancelledError):
        await running
    assert service.health().state == ("failed" if spare_run else "stopped")
    assert await stage.committed() == len(stage.handled)


async def test_read_raises_after_the_consumers_tasks_are_cancelled(stage: Stage) -> None:
    await stage.fill("")
    async with Consumer(stage.broker.bootstrap, stage.topic) as consumer:
        for task in asyncio.all_tasks() - {asyncio.current_task()}:
            task.cancel()
        with pytest.raises(ClientError, match="cancelled its task"):
            await consumer.next_batch(30_000)


async def test_topic_is_usable_after_its_serializer_was_cancelled(stage: Stage) -> None:
    failures = [asyncio.CancelledError()]

    class Flaky(Serializer[str]):
        async def bind(self, context: object) -> Any:
            if failures:
                raise failures.pop()
            return str.encode

    await stage.fill("")
    options = {"value_serializer": Flaky(), "delivery_timeout_ms": 10_000}
    async with Producer(stage.broker.bootstrap, **options) as producer:
        with pytest.raises(ClientError, match="interrupted"):
            await producer.send(stage.topic, "first")
        assert (await producer.send(stage.topic, "second")).offset == 0


# --- context variables and task factories


async def test_every_attempt_begins_with_the_context_of_run(stage: Stage) -> None:
    found = []

    async def handle(record: ConsumerRecord) -> None:
        found.append(TENANT.set(record.offset).old_value)
        if len(found) == 1:
            raise OSError

    await stage.fill("aaab")
    TENANT.set("run")
    stage.start(handle, retry=Retry(2, backoff_ms=1))
    await stage.until_committed(4)
    assert found == ["run"] * 5


async def test_a_record_that_waits_for_its_topic_keeps_its_context(stage: Stage) -> None:
    class OfTenant(Serializer[str]):
        async def bind(self, context: object) -> Any:
            return lambda value: f"{value} of {TENANT.get()}".encode()

    await stage.fill("")
    failed_for = []
    options = {
        "value_serializer": OfTenant(),
        "on_failure": lambda *_: failed_for.append(TENANT.get()),
    }
    async with Producer(stage.broker.bootstrap, **options) as producer:
        for tenant in "ab":
            TENANT.set(tenant)
            producer.post(stage.topic, "one")
        producer.post("not a topic", "one")
    assert await committed_values(stage.broker, stage.topic) == [b"one of a", b"one of b"]
    assert failed_for == [None]


async def test_service_runs_with_the_eager_task_factory(stage: Stage) -> None:
    asyncio.get_running_loop().set_task_factory(asyncio.eager_task_factory)
    async with asyncio.timeout(30):
        await stage.fill("ab" * 20)
    stage.start()
    await stage.until_committed(40)


# --- generator functions as hooks


def generator(argument: object) -> Any:
    yield argument


async def async_generator(argument: object) -> Any:
    yield argument


class Agent:
    async def __call__(self, argument: object) -> Any:
        yield argument


@pytest.mark.parametrize(
    "function", [generator, async_generator, functools.partial(async_generator), Agent()]
)
def test_generator_function_is_rejected_as_a_hook(function: Any) -> None:
    for make in (
        lambda: Service(function, "localhost:1", "t", group="g"),
        lambda: Service(print, "localhost:1", "t", group="g", on_revoked=function),
        lambda: Consumer("localhost:1", "t", on_deserialization_error=function),
        lambda: Producer("localhost:1", on_failure=function),
    ):
        with pytest.raises(ConfigError, match="yield"):
            make()


async def decorated_generator(record: ConsumerRecord) -> object:
    return async_generator(record)


@pytest.mark.parametrize("handler", [lambda record: generator(record), decorated_generator])
async def test_handler_that_returns_a_generator_stops_the_service(
    stage: Stage, handler: Any
) -> None:
    await stage.fill("ab")
    stage.start(handler, retry=Retry(1), dead_letter_topic=f"{stage.topic}.dead")
    with pytest.raises(ConfigError, match="yield"):
        await asyncio.wait_for(stage.tasks[0], 30)
    assert await stage.committed() == 0


async def test_a_coroutine_that_a_decorator_returns_is_awaited(stage: Stage) -> None:
    async def decorated(record: ConsumerRecord[bytes, int]) -> object:
        return stage.handle(record)

    await stage.fill("aa")
    stage.start(decorated)
    await stage.until_committed(2)
    assert stage.handled == [0, 1]


async def test_the_loop_runs_between_slow_plain_handlers(stage: Stage) -> None:
    all_read, events = asyncio.Event(), []

    def handle(record: ConsumerRecord) -> object:
        if record.offset < 4:
            return all_read.wait()
        if record.key == b"z":
            return all_read.set()
        events.append("call")
        asyncio.get_running_loop().call_soon(events.append, "iteration")
        return time.sleep(0.03)

    await stage.fill("abcd" * 3 + "z")
    stage.start(handle)
    await stage.until_committed(13)
    assert events == ["call", "iteration"] * 8


# --- threads and forks


async def test_health_and_stop_from_a_thread_while_the_loop_is_blocked(stage: Stage) -> None:
    blocking, released, problems = threading.Event(), threading.Event(), []

    def handle(record: ConsumerRecord) -> None:
        blocking.set()
        released.wait(30)

    def probe() -> None:
        blocking.wait(30)
        try:
            problems.append(wait_until(lambda: service.health().problem))
            service.stop()
        finally:
            released.set()

    await stage.fill("a")
    service = stage.start(handle, stuck_after_ms=100)
    await asyncio.to_thread(probe)
    await stage.tasks[0]
    assert f"{stage.topic}-0 is stuck at offset 0" in problems[0]
    assert await stage.committed() == 1


async def test_health_from_a_thread_reports_a_blocked_event_loop(stage: Stage) -> None:
    await stage.fill("")
    service = stage.start(stuck_after_ms=100)
    await eventually(lambda: service.health().healthy)
    with ThreadPoolExecutor(1) as pool:
        pool.submit(asyncio.run, eventually(lambda: service.health().problem)).result()
        assert "the event loop has not run" in pool.submit(service.health).result().problem
    assert service.health().healthy


async def test_health_and_metrics_are_thread_safe_under_load(stage: Stage) -> None:
    done = threading.Event()

    def probe() -> None:
        while not done.is_set():
            service.health()
            service.metrics()

    await stage.fill("abcdefgh" * 250, 4)
    service, interval_s = stage.start(lambda record: asyncio.sleep(0)), sys.getswitchinterval()
    probing = asyncio.get_running_loop().run_in_executor(None, probe)
    sys.setswitchinterval(1e-5)
    try:
        await stage.until_committed(2000)
        service.stop()
        await stage.tasks[0]
    finally:
        sys.setswitchinterval(interval_s)
        done.set()
    await probing


async def test_a_thread_commits_and_stops_a_consumer(stage: Stage) -> None:
    await stage.fill("a")
    loop, options = asyncio.get_running_loop(), {"start": "earliest", "auto_commit_ms": None}
    async with Consumer(
        stage.broker.bootstrap, stage.topic, group=stage.topic, **options
    ) as reader:

        def finish() -> None:
            asyncio.run_coroutine_threadsafe(reader.commit(), loop).result(30)
            reader.stop()

        await reader.next_batch(30_000)
        loop.set_debug(True)  # Debug mode raises for a call from the wrong thread.
        assert await asyncio.gather(reader.next_batch(), asyncio.to_thread(finish)) == [None, None]
    assert await stage.committed() == 1


async def test_a_client_refuses_another_thread_or_loop(stage: Stage) -> None:
    await stage.fill("")
    bootstrap, topic = stage.broker.bootstrap, stage.topic
    async with Producer(bootstrap) as producer, Consumer(bootstrap, topic) as consumer:
        async with Admin(bootstrap) as admin:
            for call in (
                lambda: producer.post(topic, b""),
                lambda: asyncio.run(producer.flush()),
                lambda: asyncio.run(consumer.next_batch(100)),
                lambda: asyncio.run(admin.list_group_offsets(topic)),
            ):
                with pytest.raises(ClientError, match="belongs to the event loop"):
                    await asyncio.to_thread(call)
        assert (await producer.send(topic, b"")).offset == 0


@pytest.mark.filterwarnings("ignore:.*use of fork.*:DeprecationWarning")
async def test_a_forked_worker_cannot_send_and_can_be_terminated(stage: Stage) -> None:
    fork = multiprocessing.get_context("fork")
    refused = fork.Event()

    def work() -> None:
        with pytest.raises(ClientError, match="fork"):
            producer.post(stage.topic, b"0")
        refused.set()
        time.sleep(30)

    await stage.fill("")
    service = stage.start()
    await eventually(lambda: service.health().healthy)
    async with Producer(stage.broker.bootstrap) as producer:
        worker = fork.Process(target=work)
        worker.start()
        await eventually(lambda: refused.is_set() or worker.exitcode)
        worker.terminate()
        await eventually(lambda: worker.exitcode)
    assert (worker.exitcode, service.health().state) == (-signal.SIGTERM, "running")


# --- transactions


@pytest.mark.parametrize("in_a_task", [False, True])
async def test_rejected_second_transaction_duplicates_no_output(
    stage: Stage, in_a_task: bool
) -> None:
    async def nested() -> None:
        with pytest.raises(Timeout if in_a_task else TransactionStateError):
            async with producer.transaction(consumer, timeout_ms=10):
                pass

    await stage.fill("abc")
    bootstrap, topic, output = stage.broker.bootstrap, stage.topic, await new_topic(stage.broker)
    consumer = Consumer(bootstrap, topic, group=topic, start="earliest", auto_commit_ms=None)
    refusals, aborts, committed = [nested], [], []
    async with Producer(bootstrap, transactional_id=topic) as producer, consumer:
        while b"2" not in committed:
            batch = await consumer.next_batch(30_000)
            try:
                async with producer.transaction(consumer):
                    await producer.send_many(output, batch.values())
                    if refusals:
                        call = refusals.pop()()
                        await (asyncio.create_task(call) if in_a_task else call)
            except TransactionAborted as error:
                aborts.append(error.retriable)
            else:
                committed += batch.values()
    await stage.until_committed(3)  # The transaction markers are written after the commit returns.
    assert await committed_values(stage.broker, output) == [b"0", b"1", b"2"]
    assert aborts == [True] * in_a_task

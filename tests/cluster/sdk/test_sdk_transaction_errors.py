"""A failed `transaction()` block ends with an exception from the manual's table."""

import asyncio
from concurrent.futures import ThreadPoolExecutor
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from functools import partial
from inspect import isawaitable

import pytest
from harness.brokers.broker import RunningBroker
from harness.protocol.relay import Relay
from harness.sdk.sdk_topics import committed_values, new_topic

import minikafka_client
from minikafka.protocol.apis import ApiKey
from minikafka_client import (
    BrokerError,
    DeliveryTimeout,
    Producer,
    ProducerFenced,
    TransactionAborted,
    blocking,
)

SETTINGS = {
    "transaction.abort.timed.out.transaction.cleanup.interval.ms": "100",
    "transaction.state.log.num.partitions": "1",
    "offsets.topic.num.partitions": "1",
}


class Application:
    """Makes the same calls with the asyncio clients, or with the blocking ones in one thread."""

    def __init__(self, broker, relay, topic, thread, stack):
        self.broker, self.relay, self.topic = broker, relay, topic
        self.clients = minikafka_client if thread is None else blocking
        self._thread, self._stack = thread, stack

    async def call(self, function, *arguments, **options):
        call = partial(function, *arguments, **options)
        if self._thread is not None:
            return await asyncio.get_running_loop().run_in_executor(self._thread, call)
        result = call()
        return await result if isawaitable(result) else result

    def inside(self, manager):
        return manager if self._thread is None else self._in_thread(manager)

    @asynccontextmanager
    async def _in_thread(self, manager):
        entered = await self.call(manager.__enter__)
        try:
            yield entered
        except Exception as error:
            await self.call(manager.__exit__, type(error), error, None)
            raise
        await self.call(manager.__exit__, None, None, None)

    async def producer(self, **options):
        options = {"transactional_id": self.topic, "retry_backoff_ms": 10} | options
        producer = self.clients.Producer(self.relay.bootstrap, **options)
        return await self._stack.enter_async_context(self.inside(producer))

    async def consumer_with_a_record(self):
        bootstrap, source = self.broker.bootstrap, await new_topic(self.broker)
        async with Producer(bootstrap) as producer:
            await producer.send(source, b"input")
        consumer = self.clients.Consumer(bootstrap, group=source, auto_commit_ms=None)
        await self._stack.enter_async_context(self.inside(consumer))
        await self.call(consumer.assign, {(source, 0): 0})
        assert await self.call(consumer.poll)
        return consumer


@pytest.fixture(scope="module")
def broker(tmp_path_factory):
    with RunningBroker(tmp_path_factory.mktemp("transactions"), SETTINGS) as running:
        yield running


@pytest.fixture(params=["asyncio", "blocking"])
async def app(broker, request):
    topic = await new_topic(broker, configs={"max.message.bytes": "5000"})
    async with Relay(broker) as relay, AsyncExitStack() as stack:
        is_blocking = request.param == "blocking"
        thread = stack.enter_context(ThreadPoolExecutor(1)) if is_blocking else None
        yield Application(broker, relay, topic, thread, stack)


@pytest.mark.parametrize("first", ["record", "offsets"])
@pytest.mark.parametrize(("cause", "version"), [("timeout", 2), ("fencing", 2), ("fencing", 1)])
async def test_the_order_of_the_refusals_does_not_matter(app, cause, version, first):
    requests = {"record": ApiKey.PRODUCE, "offsets": ApiKey.TXN_OFFSET_COMMIT}
    if version == 1:
        app.relay.hide_feature("transaction.version")
        requests["offsets"] = ApiKey.ADD_OFFSETS_TO_TXN
    has_failed, loop = asyncio.Event(), asyncio.get_running_loop()
    consumer = await app.consumer_with_a_record()
    producer = await app.producer(
        transaction_timeout_ms=1000 if cause == "timeout" else 60_000,
        on_failure=lambda *_: loop.call_soon_threadsafe(has_failed.set),
    )

    async def block():
        async with app.inside(producer.transaction(consumer)):
            await app.call(producer.send, app.topic, b"accepted")
            app.relay.hold(*requests.values())
            await app.call(producer.post, app.topic, b"refused")

    running = asyncio.create_task(block())
    for api in reversed(requests.values()):
        await app.relay.until_holding(api)
    if cause == "fencing":
        async with Producer(app.broker.bootstrap, transactional_id=app.topic):
            pass
    assert await committed_values(app.broker, app.topic) == []  # This waits for the abort.
    await app.relay.release(requests[first])
    await has_failed.wait()
    await app.relay.release()
    with pytest.raises(ProducerFenced if cause == "fencing" else TransactionAborted) as raised:
        await running
    assert raised.value.retriable == (cause == "timeout")


async def test_a_bulk_send_that_times_out_aborts(app):
    producer = await app.producer()
    app.relay.hold(ApiKey.PRODUCE)
    with pytest.raises(TransactionAborted) as raised:
        async with app.inside(producer.transaction()):
            await app.call(producer.send_many, app.topic, [b"held"], timeout_ms=100)
    assert raised.value.retriable
    assert isinstance(raised.value.__cause__, DeliveryTimeout)


@pytest.mark.parametrize("has_failed", [False, True])
@pytest.mark.parametrize("kind", [BrokerError, TransactionAborted])
async def test_an_error_of_another_producer_passes_unchanged(app, kind, has_failed):
    producer, other = await app.producer(), await app.producer(transactional_id=f"{app.topic}-2")
    with pytest.raises(TransactionAborted) as aborted:
        async with app.inside(other.transaction()):
            await app.call(other.send, app.topic, bytes(6000))
    error = aborted.value if kind is TransactionAborted else aborted.value.__cause__
    assert isinstance(error, kind)

    async def block():
        async with app.inside(producer.transaction()):
            with suppress(BrokerError):
                await app.call(producer.send, app.topic, bytes(6000 if has_failed else 1))
            raise error

    with pytest.raises(kind) as raised:
        await block()
    assert raised.value is error
    async with app.inside(producer.transaction()):
        await app.call(producer.send, app.topic, b"next")
    assert await committed_values(app.broker, app.topic) == [b"next"]

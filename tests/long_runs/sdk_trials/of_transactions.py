"""Timeout trials for transactions and for `Service`."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from long_runs.sdk_trials.world import (
    SHORT_TIMEOUTS,
    START_FACTOR,
    TOPIC,
    WRITTEN,
    Call,
    World,
    trial,
)
from minikafka_client import ConsumerRecord, Producer, Service


@asynccontextmanager
async def in_transaction(world: World) -> AsyncIterator[Producer]:
    name = world.fresh("trials-transaction")
    async with Producer(world.bootstrap, transactional_id=name, **SHORT_TIMEOUTS) as producer:
        await producer.begin_transaction()
        await producer.send(WRITTEN, b"x")
        yield producer


@trial("Producer.start", variant="with a transactional id")
async def start(world: World, timeout_ms: float) -> AsyncIterator[Call]:
    name = world.fresh("trials-transaction")
    producer = Producer(
        world.bootstrap, transactional_id=name, connect_timeout_ms=timeout_ms / START_FACTOR
    )
    yield producer.start
    await producer.close()


@trial("Producer.close", variant="in a transaction")
async def close(world: World, timeout_ms: float) -> AsyncIterator[Call]:
    async with in_transaction(world) as producer:
        yield lambda: producer.close(timeout_ms)


@trial("Producer.commit_transaction")
async def commit(world: World, timeout_ms: float) -> AsyncIterator[Call]:
    async with in_transaction(world) as producer:
        yield lambda: producer.commit_transaction(timeout_ms)


@trial("Producer.abort_transaction")
async def abort(world: World, timeout_ms: float) -> AsyncIterator[Call]:
    async with in_transaction(world) as producer:
        yield lambda: producer.abort_transaction(timeout_ms)


@trial("Producer.begin_transaction", "Transaction.__aenter__", variant="behind a commit")
async def begin(world: World, timeout_ms: float) -> AsyncIterator[Call]:
    async with in_transaction(world) as producer:
        yield lambda: asyncio.gather(
            producer.commit_transaction(0),
            producer.begin_transaction(timeout_ms),
            producer.transaction(timeout_ms=timeout_ms).__aenter__(),
            return_exceptions=True,
        )


@trial("Producer.send_offsets")
async def send_offsets(world: World, timeout_ms: float) -> AsyncIterator[Call]:
    async with world.member(auto_commit_ms=None) as consumer, in_transaction(world) as producer:
        yield lambda: producer.send_offsets(consumer, timeout_ms=timeout_ms)


@trial("TransactionHandle.send", "TransactionHandle.send_many", "TransactionHandle.send_offsets")
async def use_handle(world: World, timeout_ms: float) -> AsyncIterator[Call]:
    name = world.fresh("trials-transaction")
    options = {**SHORT_TIMEOUTS, "delivery_timeout_ms": timeout_ms}
    async with (
        world.member(auto_commit_ms=None) as consumer,
        Producer(world.bootstrap, transactional_id=name, **options) as producer,
    ):
        handle = await producer.transaction(timeout_ms=20_000).__aenter__()
        yield lambda: asyncio.gather(
            handle.send(WRITTEN, b"x"),
            handle.send_many(WRITTEN, [b"x"], timeout_ms=timeout_ms),
            handle.send_offsets(consumer, timeout_ms=timeout_ms),
            return_exceptions=True,
        )


@trial("Transaction.__aexit__")
async def leave(world: World, timeout_ms: float) -> AsyncIterator[Call]:
    async with in_transaction(world) as producer:
        await producer.commit_transaction()

        async def call() -> None:
            async with producer.transaction(timeout_ms=timeout_ms):
                producer.post(WRITTEN, b"x")

        yield call


@trial("Transaction.__aexit__", variant="cancelled")
async def cancel(world: World, timeout_ms: float) -> AsyncIterator[Call]:
    async with in_transaction(world) as producer:
        await producer.commit_transaction()

        async def call() -> None:
            async with asyncio.timeout(timeout_ms / 1000), producer.transaction():
                await producer.send(WRITTEN, b"x")

        yield call


@trial("Service.run", variant="stopped while a handler hangs")
async def stop_service(world: World, timeout_ms: float) -> AsyncIterator[Call]:
    hanging = asyncio.Event()

    async def handle(record: ConsumerRecord) -> None:
        if record.offset == 1:
            hanging.set()
            await asyncio.Event().wait()

    service = Service(
        handle,
        world.bootstrap,
        TOPIC,
        group=world.fresh("trials-group"),
        group_protocol="consumer",
        dead_letter_topic=WRITTEN,
        drain_timeout_ms=timeout_ms / 2,
        close_timeout_ms=timeout_ms / 2,
        stop_signals=(),
    )
    running = asyncio.create_task(service.run())
    async with asyncio.timeout(30):
        await hanging.wait()

    async def call() -> None:
        service.stop()
        await running

    yield call

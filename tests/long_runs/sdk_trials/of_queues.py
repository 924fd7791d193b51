"""Timeout trials for `ShareConsumer` and `ShareService`."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

from long_runs.sdk_trials.world import SHORT_TIMEOUTS, START_FACTOR, TOPIC, Call, World, trial
from minikafka_client import ShareConsumer, ShareRecord, ShareService


def worker(world: World, **options: Any) -> ShareConsumer:
    group = world.fresh("trials-queue")
    return ShareConsumer(world.bootstrap, TOPIC, group=group, **(SHORT_TIMEOUTS | options))


@asynccontextmanager
async def holding(world: World, **options: Any) -> AsyncIterator[tuple[ShareConsumer, ShareRecord]]:
    async with worker(world, start="earliest", max_records=1, **options) as consumer:
        (record,) = await consumer.next_batch(20_000)
        yield consumer, record


@trial("ShareConsumer.start", "ShareConsumer.__aenter__")
async def start(world: World, timeout_ms: float) -> AsyncIterator[Call]:
    consumer = worker(world, start="earliest", connect_timeout_ms=timeout_ms / START_FACTOR)
    yield consumer.__aenter__
    await consumer.close()


@trial("ShareConsumer.close", "ShareConsumer.__aexit__")
async def close(world: World, timeout_ms: float) -> AsyncIterator[Call]:
    async with holding(world, close_timeout_ms=timeout_ms) as (consumer, record):

        async def call() -> None:
            consumer.accept(record)
            await consumer.__aexit__(None, None, None)

        yield call


@trial("ShareConsumer.subscribe")
async def subscribe(world: World, timeout_ms: float) -> AsyncIterator[Call]:
    async with holding(world) as (consumer, _):
        yield lambda: consumer.subscribe(world.fresh("other"), timeout_ms=timeout_ms)


@trial("ShareConsumer.unsubscribe")
async def unsubscribe(world: World, timeout_ms: float) -> AsyncIterator[Call]:
    async with holding(world) as (consumer, record):

        async def call() -> None:
            consumer.release(record)
            await consumer.unsubscribe(timeout_ms)

        yield call


@trial("ShareConsumer.commit")
async def commit(world: World, timeout_ms: float) -> AsyncIterator[Call]:
    async with holding(world) as (consumer, record):

        async def call() -> None:
            consumer.release(record)
            await consumer.commit(timeout_ms)

        yield call


@trial("ShareConsumer.backlog", "ShareConsumer.delivery_limit")
async def ask_about_the_group(world: World, timeout_ms: float) -> AsyncIterator[Call]:
    async with worker(world) as consumer:
        ask = world.random.choice([consumer.backlog, consumer.delivery_limit])
        yield lambda: ask(timeout_ms)


@trial("ShareConsumer.next_batch")
async def next_batch(world: World, timeout_ms: float) -> AsyncIterator[Call]:
    async with worker(world, start="latest") as consumer:
        yield lambda: consumer.next_batch(timeout_ms)


@trial("ShareConsumer.records", "ShareConsumer.__aiter__")
async def records(world: World, timeout_ms: float) -> AsyncIterator[Call]:
    async with worker(world, start="latest") as consumer:  # Each record would restart the limit.

        async def call() -> None:
            async for _ in consumer.records(timeout_ms):
                pass

        async for _ in consumer.records(1):  # This waits for the join, which the limit excludes.
            pass
        yield call


@trial("ShareService.run", variant="stopped while a handler hangs")
async def stop_service(world: World, timeout_ms: float) -> AsyncIterator[Call]:
    entered = asyncio.Event()

    async def hang(_: ShareRecord) -> None:
        entered.set()
        await asyncio.Event().wait()

    service = ShareService(
        hang,
        world.bootstrap,
        TOPIC,
        group=world.fresh("trials-queue"),
        start="earliest",
        concurrency=1,
        dead_letter_topic=None,
        drain_timeout_ms=timeout_ms / 3,
        close_timeout_ms=timeout_ms / 3,
        stop_signals=(),
    )
    running = asyncio.create_task(service.run())
    async with asyncio.timeout(20):
        await entered.wait()

    async def call() -> None:
        service.stop()
        await running

    yield call
    running.cancel()
    await asyncio.wait([running])

"""Timeout trials for the producer.

Records are posted inside the measured call, because earlier ones would be sent before the failure.
"""

from collections.abc import AsyncIterator

from long_runs.sdk_trials.world import SHORT_TIMEOUTS, START_FACTOR, WRITTEN, Call, World, trial
from minikafka_client import Producer


@trial("Producer.start")
async def start(world: World, timeout_ms: float) -> AsyncIterator[Call]:
    producer = Producer(
        world.bootstrap, connect_timeout_ms=timeout_ms / START_FACTOR, **SHORT_TIMEOUTS
    )
    yield producer.start
    await producer.close()


def _ignore(*_: object) -> None:
    """Accept the loss of the records that a trial leaves behind."""


@trial("Producer.__aenter__")
async def enter(world: World, timeout_ms: float) -> AsyncIterator[Call]:
    producer = Producer(
        world.bootstrap, connect_timeout_ms=timeout_ms / START_FACTOR, **SHORT_TIMEOUTS
    )
    yield producer.__aenter__
    await producer.close()


@trial("Producer.__aexit__")
async def leave(world: World, timeout_ms: float) -> AsyncIterator[Call]:
    producer = Producer(world.bootstrap, close_timeout_ms=timeout_ms, on_failure=_ignore)
    await producer.start()
    await producer.partitions(WRITTEN)

    async def call() -> None:
        producer.post(WRITTEN, b"x")
        await producer.__aexit__(None, None, None)

    yield call
    await producer.close()


@trial("Producer.close")
async def close(world: World, timeout_ms: float) -> AsyncIterator[Call]:
    producer = Producer(world.bootstrap, on_failure=_ignore)
    await producer.start()

    async def call() -> None:
        producer.post(WRITTEN, b"x")
        producer.post(world.fresh("unheard"), b"x")
        await producer.close(timeout_ms)

    yield call
    await producer.close()


@trial("Producer.send", "Delivery.__await__")
async def send(world: World, timeout_ms: float) -> AsyncIterator[Call]:
    async with Producer(
        world.bootstrap, delivery_timeout_ms=timeout_ms, **SHORT_TIMEOUTS
    ) as producer:
        await producer.partitions(WRITTEN)

        async def call() -> object:
            return await producer.send(WRITTEN, b"x", key=b"k")

        yield call


@trial("Delivery.__await__", variant="of an unknown topic")
async def send_to_unknown(world: World, timeout_ms: float) -> AsyncIterator[Call]:
    async with Producer(
        world.bootstrap, delivery_timeout_ms=timeout_ms, **SHORT_TIMEOUTS
    ) as producer:

        async def call() -> object:
            return await producer.send(world.fresh("unheard"), b"x")

        yield call


@trial("Producer.send_many")
async def send_many(world: World, timeout_ms: float) -> AsyncIterator[Call]:
    async with Producer(
        world.bootstrap, batch_bytes=1000, buffer_bytes=10_000, **SHORT_TIMEOUTS
    ) as producer:
        yield lambda: producer.send_many(WRITTEN, [b"x" * 100] * 1000, timeout_ms=timeout_ms)


@trial("Producer.send_many", variant="of an unknown topic")
async def send_many_to_unknown(world: World, timeout_ms: float) -> AsyncIterator[Call]:
    async with Producer(
        world.bootstrap, delivery_timeout_ms=timeout_ms, **SHORT_TIMEOUTS
    ) as producer:
        yield lambda: producer.send_many(world.fresh("unheard"), [b"x"] * 10)


@trial("Producer.ready")
async def ready(world: World, timeout_ms: float) -> AsyncIterator[Call]:
    async with Producer(
        world.bootstrap, buffer_bytes=1000, on_failure=_ignore, **SHORT_TIMEOUTS
    ) as producer:
        await producer.partitions(WRITTEN)

        async def call() -> None:
            producer.post(WRITTEN, b"x" * 900)
            await producer.ready(timeout_ms)

        yield call


@trial("Producer.flush")
async def flush(world: World, timeout_ms: float) -> AsyncIterator[Call]:
    async with Producer(
        world.bootstrap, linger_ms=10_000, on_failure=_ignore, **SHORT_TIMEOUTS
    ) as producer:
        await producer.partitions(WRITTEN)

        async def call() -> None:
            producer.post(WRITTEN, b"x")
            producer.post(world.fresh("unheard"), b"x")
            await producer.flush(timeout_ms)

        yield call


@trial("Producer.partitions")
async def partitions(world: World, timeout_ms: float) -> AsyncIterator[Call]:
    async with Producer(world.bootstrap, **SHORT_TIMEOUTS) as producer:
        yield lambda: producer.partitions(world.fresh("unheard"), timeout_ms)

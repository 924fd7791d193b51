"""Measures the time from `send` to its acknowledgement, for aiokafka and the SDK.

Both clients use acks=all, idempotence and no linger. They alternate at short intervals, so that
noise on the machine or the broker affects both equally.
"""

import asyncio
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from functools import partial

from aiokafka import AIOKafkaProducer  # type: ignore[import-untyped]  # aiokafka has no type hints.

from minikafka_client import Producer

SDK = "SDK `await send`"
_KEY = b"customer-12345"
_HEADERS = [("sent", b"1700000000000000")]
_WARM_UP = 500
_RECORDS_PER_S = 1_000
_RECORDS_PER_CHUNK = 100
_WORK_S = 0.0003

Sends = dict[str, Callable[[], Awaitable[object]]]
Waits = dict[str, list[float]]
"""The latency of each record in µs, keyed by client name."""


@asynccontextmanager
async def contestants(bootstrap: str, topic: str, value: bytes) -> AsyncIterator[Sends]:
    """Start and warm up an SDK producer and an aiokafka producer.

    For each producer, yield a function that sends one record.
    """
    async with (
        AIOKafkaProducer(
            bootstrap_servers=bootstrap, acks="all", enable_idempotence=True
        ) as theirs,
        Producer(bootstrap) as ours,
    ):
        sends: Sends = {
            SDK: partial(ours.send, topic, value, key=_KEY, headers=_HEADERS),
            "aiokafka": partial(theirs.send_and_wait, topic, value, key=_KEY, headers=_HEADERS),
        }
        await one_at_a_time(sends, _WARM_UP)
        yield sends


async def _timed(send: Callable[[], Awaitable[object]], waits: list[float]) -> None:
    started = time.perf_counter()
    await send()
    waits.append((time.perf_counter() - started) * 1e6)


async def one_at_a_time(sends: Sends, count: int) -> Waits:
    """Time single sends on an idle event loop, alternating which client sends first."""
    waits: Waits = {name: [] for name in sends}
    for number in range(count):
        for name in sends if number % 2 else reversed(sends):
            await _timed(sends[name], waits[name])
    return waits


async def on_a_busy_loop(sends: Sends, count: int) -> Waits:
    """Time sends on a busy event loop.

    Each client sends 1,000 records a second, each from a separate task. Another task alternates
    between 0.3 ms of computation and 1 ms of sleep.
    """
    waits: Waits = {name: [] for name in sends}
    other_work = asyncio.create_task(_work())
    for _ in range(count // _RECORDS_PER_CHUNK):
        for name, send in sends.items():
            began = time.perf_counter()
            async with asyncio.TaskGroup() as tasks:
                for number in range(_RECORDS_PER_CHUNK):
                    if (early_s := began + number / _RECORDS_PER_S - time.perf_counter()) > 0:
                        await asyncio.sleep(early_s)
                    tasks.create_task(_timed(send, waits[name]))
    other_work.cancel()
    return waits


async def _work() -> None:
    while True:
        until = time.perf_counter() + _WORK_S
        while time.perf_counter() < until:
            pass
        await asyncio.sleep(0.001)

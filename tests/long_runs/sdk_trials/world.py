"""The broker that the timeout trials share, and the registry of trials.

A trial is an async context manager. It prepares a client while the broker is healthy, yields the
call to measure, and cleans up. Many trials share one broker, so they must not affect each other.
"""

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from itertools import count
from random import Random
from typing import Any, NamedTuple

from harness.brokers.broker import RunningBroker

from minikafka_client import Admin, Consumer, NewTopic, Producer, TopicPartition

TOPIC = "trials"
WRITTEN = "trials-written"
"""Producers write to this topic, so that the consumers of `TOPIC` keep waiting."""
GROUP = "trials-done"
PARTITIONS = 3
RECORDS = 30
FIRST_PARTITION = TopicPartition(TOPIC, 0)
SHORT_TIMEOUTS: dict[str, Any] = {"close_timeout_ms": 50, "retry_backoff_ms": 20}
"""Short timeouts for clients that a trial closes after the measurement."""


class World:
    """A broker with two topics and an empty group. `fresh` generates unused names."""

    def __init__(self, broker: RunningBroker, random: Random) -> None:
        self.broker = broker
        self.random = random
        self._numbers = count()

    @property
    def bootstrap(self) -> str:
        return self.broker.bootstrap

    def fresh(self, what: str) -> str:
        return f"{what}-{next(self._numbers)}"

    async def furnish(self) -> None:
        async with Admin(self.bootstrap) as admin, Producer(self.bootstrap) as producer:
            await admin.create_topic(NewTopic(TOPIC, PARTITIONS))
            await admin.create_topic(NewTopic(WRITTEN, PARTITIONS))
            for number in range(RECORDS):
                producer.post(TOPIC, b"%d" % number, partition=number % PARTITIONS)
            await producer.flush()
            await admin.alter_group_offsets(GROUP, {FIRST_PARTITION: 1})

    @asynccontextmanager
    async def member(self, **options: Any) -> AsyncIterator[Consumer]:
        """Yield a consumer that has joined a new group and has been assigned partitions."""
        consumer = Consumer(
            self.bootstrap,
            TOPIC,
            group=self.fresh("trials-group"),
            start="earliest",
            session_timeout_ms=6_000,
            heartbeat_interval_ms=500,
            **(SHORT_TIMEOUTS | options),
        )
        async with consumer:
            assert await consumer.next_batch(timeout_ms=20_000) is not None
            yield consumer


START_FACTOR = 4
"""After a slow handshake, a start may take this many times `connect_timeout_ms`."""

Call = Callable[[], Awaitable[object]]
Arrange = Callable[[World, float], AbstractAsyncContextManager[Call]]


class Trial(NamedTuple):
    """One trial. `covers` lists the awaitables that it tests, named as in `public_awaitables`."""

    name: str
    covers: tuple[str, ...]
    arrange: Arrange


TRIALS: dict[str, Trial] = {}


def trial(
    *covers: str, variant: str = ""
) -> Callable[[Callable[[World, float], AsyncIterator[Call]]], Arrange]:
    """Register an async generator function `(world, timeout_ms)` as a trial."""

    def enter(function: Callable[[World, float], AsyncIterator[Call]]) -> Arrange:
        arrange = asynccontextmanager(function)
        name = f"{covers[0]} {variant}".strip()
        assert name not in TRIALS, name
        TRIALS[name] = Trial(name, covers, arrange)
        return arrange

    return enter


def covered() -> set[str]:
    """Return the names of the awaitables that have a trial."""
    return {name for each in TRIALS.values() for name in each.covers}

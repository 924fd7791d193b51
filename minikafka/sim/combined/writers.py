"""Applications that write idempotently, in transactions, and exactly once."""

import asyncio
import math
from contextlib import suppress
from typing import Any, Final

from minikafka.sim.cluster.parameters import Random, pick
from minikafka.sim.combined.ledger import COPIES, ID_HEADER, MAIN, Transaction, id_of
from minikafka.sim.combined.readers import SESSION_MS, consumer_options
from minikafka.sim.combined.world import API_TIMEOUT_MS, TIMEOUTS, World
from minikafka.sim.transactions.parameters import random_workload
from minikafka.sim.transactions.scenario import Transactions
from minikafka_client import Consumer, Producer, TransactionHandle
from minikafka_client.errors import ProducerFenced, TransactionAborted, TransactionOutcomeUnknown
from minikafka_client.fetched import TopicPartition

EXPIRY_MS: Final = 1_000
_KEYS: Final = (b"k0", b"k1", b"k2", b"\0\0\0\0", b"\0\0\0\1")
"""The keys that repeat. The last two equal the keys of transaction markers."""
_LARGE_BYTES: Final = 140_000
OLD_AGE_MS: Final = 30 * 86_400_000
"""This exceeds the defaults of both `retention.ms` and `producer.id.expiration.ms`."""
_COPY_PREFIX: Final = b"copy of "
_COPY_TIMEOUT_MS: Final = 5_000
"""As with the defaults, a transaction can survive an outage that ends its consumer's session."""


class _RollbackError(Exception):
    """The application's own reason to abort a transaction."""


def _producer(
    world: World, transactional_id: str | None = None, timeout_ms: int = 2_500
) -> Producer:
    options: dict[str, Any] = {"delivery_timeout_ms": 4_000, **TIMEOUTS}
    if transactional_id is not None:
        options |= {"transactional_id": transactional_id, "transaction_timeout_ms": timeout_ms}
    if "compression" in world.parts:
        options["compression"] = "gzip"
    return Producer(world.cluster.bootstrap, **options)


async def _write(
    world: World,
    sender: Producer | TransactionHandle,
    name: str,
    random: Random,
    sent: dict[bytes, str],
) -> None:
    """Write a few values and tombstones to one topic, and add their ids to `sent`."""
    topic, deliveries = pick(random, world.topics), {}
    unique_share = 0.3 if "many keys" in world.parts else 0.03
    max_bytes = _LARGE_BYTES if "large values" in world.parts else pick(random, (20, 180))
    is_old = "old timestamps" in world.parts
    timestamp_ms = world.loop.outside.machine.wall_ms() - OLD_AGE_MS if is_old else None
    for _ in range(1 + int(random() * 4)):
        record_id = world.unique(name).encode()
        key = record_id if random() < unique_share else pick(random, _KEYS)
        value = None if random() < 0.1 else b"." * int(random() * max_bytes)
        if random() < unique_share / 2 and (keys := _recent_keys(world, topic)):
            # Only a key that is never written again can show that its tombstone was lost.
            key, value = pick(random, keys), None
        sent[record_id] = topic
        headers = [(ID_HEADER, record_id)]
        deliveries[record_id] = sender.send(
            topic, value, key=key, headers=headers, timestamp_ms=timestamp_ms
        )
    results = await asyncio.gather(*deliveries.values(), return_exceptions=True)
    for record_id, result in zip(deliveries, results, strict=True):
        if isinstance(result, BaseException):
            raise result
        world.ledger.acknowledge(record_id, result.topic, result.partition, result.offset)
    await world.pause(random)


def _recent_keys(world: World, topic: str) -> list[bytes]:
    keys = world.log_of(TopicPartition(topic, 0)).newest if topic in world.image.topics else ()
    return [key for key in keys if key and key not in _KEYS][-8:]


async def _sometimes_expire(world: World, random: Random) -> None:
    if "producers expire" in world.parts and random() < 0.1:
        await asyncio.sleep((1 + random()) * EXPIRY_MS / 1000)


async def writer(world: World, name: str, random: Random) -> None:
    """Write with an idempotent producer, until a write has succeeded after the faults."""
    async with _producer(world) as producer:
        while not world.is_calm:
            await world.wait_while_idle()
            await _write(world, producer, name, random, {})
            await _sometimes_expire(world, random)
        await _write(world, producer, name, random, {})


async def transactor(world: World, name: str, random: Random) -> None:
    """Commit and abort transactions, until one has been committed after the faults."""
    async with _producer(world, name) as producer:
        while True:
            await world.wait_while_idle()
            world.ledger.transactions.append(transaction := Transaction())
            try:
                async with producer.transaction(timeout_ms=API_TIMEOUT_MS) as handle:
                    for _ in range(1 + int(random() * 4)):
                        await _write(world, handle, name, random, transaction.sent)
                    _sometimes_roll_back(world, random, 0.4)
            except _RollbackError, TransactionAborted:
                transaction.reported = "aborted"
            except ProducerFenced:
                transaction.reported = "aborted"
                raise
            except TransactionOutcomeUnknown as error:
                world.log_event(f"{name}: {error!r}")
            else:
                transaction.reported = "committed"
                if world.is_calm:
                    return
            await _sometimes_expire(world, random)


def _sometimes_roll_back(world: World, random: Random, share: float) -> None:
    if random() < share and not world.is_calm:
        raise _RollbackError


def raw_transactions(world: World) -> Transactions:
    """Return the zombies and late requests of the `transactions` workload, at this run's pace.

    Other parts slow the brokers down, so transactions need to time out only by the end of the run.
    """
    drawn = random_workload(world.loop.stream("raw transactions").random)
    slower = drawn._replace(
        session_s=SESSION_MS / 1000, pause_s=2 * drawn.pause_s, timeout_check_s=math.inf
    )
    return Transactions(world.cluster, slower)


async def create_copies_topic(world: World) -> None:
    await world.create_topic(COPIES)


async def copier(world: World, name: str, random: Random) -> None:
    """Copy a topic with the documented exactly-once loop. The ledger reports a second copy."""

    def copy_id(record_id: bytes, offset: int) -> bytes:
        return b"%s%s@%d" % (_COPY_PREFIX, record_id, offset)

    ledger = world.ledger
    world.goals["the copy"] = lambda: (
        each
        for each in ledger.required([MAIN])
        if not ledger.committed(copy_id(each.id, each.offset))
    )
    options = consumer_options(world, random, group="copiers", auto_commit_ms=None)
    async with (
        _producer(world, name, _COPY_TIMEOUT_MS) as producer,
        Consumer(world.cluster.bootstrap, MAIN, **options) as consumer,
    ):
        async for batch in consumer.batches():
            with suppress(_RollbackError, TransactionAborted, TransactionOutcomeUnknown):
                async with producer.transaction(consumer, timeout_ms=_COPY_TIMEOUT_MS) as handle:
                    for record in batch:
                        ledger.read(name, record)
                        copy = copy_id(id_of(record), record.offset)
                        handle.post(COPIES, b"", key=copy, headers=[(ID_HEADER, copy)])
                    await world.pause(random)
                    _sometimes_roll_back(world, random, 0.15)

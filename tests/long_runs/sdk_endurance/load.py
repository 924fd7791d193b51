"""A steady load of SDK clients that verifies every record in constant memory.

    writers ──> plain ──> readers (classic group)
                  └─────> services (KIP-848)
    transactional writers ──> input ──> copiers (exactly once) ──> output ──> auditor

Each writer produces increasing numbers under each of its keys. A `Ledger` expects exactly the next
number for each key.
"""

import asyncio
import contextlib
from collections import Counter
from collections.abc import Callable, Coroutine, Iterator
from itertools import count
from typing import Any

from harness.waiting import eventually

from minikafka_client import (
    Admin,
    Consumer,
    ConsumerRecord,
    NewTopic,
    Producer,
    Service,
    TransactionAborted,
)

TOPICS = ("plain", "input", "output")
PARTITIONS = 6
_KEYS = 10
_COPIED_AT_ONCE = 500
_ABORT_EVERY = 7


class DeliberateAbort(Exception):
    pass


class Ledger:
    """Counts the records that one consumer group has seen, skipped and repeated."""

    def __init__(self, written: Counter[bytes]) -> None:
        self.written = written
        self.seen: Counter[bytes] = Counter()
        self.skipped = self.repeated = 0

    def enter(self, record: ConsumerRecord) -> None:
        key, number = record.key or b"", int(record.value or b"")
        if number < self.seen[key]:
            self.repeated += 1
        else:
            self.skipped += number - self.seen[key]
            self.seen[key] = number + 1

    @property
    def is_exact(self) -> bool:
        return self.seen == self.written and not self.skipped and not self.repeated

    def __str__(self) -> str:
        return (
            f"{self.written.total()} written, {self.seen.total()} read, "
            f"{self.skipped} skipped, {self.repeated} repeated"
        )


class Load:
    """Runs `width` clients of each kind. A plain writer sends ten records every `interval_s`."""

    def __init__(self, bootstrap: str, width: int, interval_s: float) -> None:
        self._bootstrap = bootstrap
        self._width = width
        self._interval_s = interval_s
        self._plain: Counter[bytes] = Counter()
        self._committed: Counter[bytes] = Counter()
        self.ledgers = {
            "readers": Ledger(self._plain),
            "services": Ledger(self._plain),
            "auditor": Ledger(self._committed),
        }
        self.forced_aborts = 0
        self._writing = asyncio.Event()
        self._busy_writers = 0
        self._tasks: list[asyncio.Task[None]] = []

    async def __aenter__(self) -> Load:
        async with Admin(self._bootstrap) as admin:
            for name in TOPICS:
                await admin.create_topic(NewTopic(name, PARTITIONS))
        self._writing.set()
        self._spawn(self._read("output", "auditor"))
        for number in range(self._width):
            self._spawn(self._write(f"plain-{number}", transactional=False))
            self._spawn(self._write(f"transactional-{number}", transactional=True))
            self._spawn(self._read("plain", "readers"))
            self._spawn(self._copy(f"copier-{number}"))
            self._spawn(self.service().run())
        return self

    async def __aexit__(self, *_: object) -> None:
        for task in self._tasks:
            task.cancel()
        await asyncio.wait(self._tasks)
        self._tasks = [task for task in self._tasks if not task.cancelled()]
        self.check()

    def _spawn(self, client: Coroutine[Any, Any, None]) -> None:
        self._tasks.append(asyncio.create_task(client))

    def check(self) -> None:
        """Re-raise the exception of any client that has failed."""
        for task in self._tasks:
            if task.done():
                task.result()

    async def _wait_for(self, condition: Callable[[], bool]) -> None:
        """Call `eventually`, but fail as soon as a client has failed."""

        def probe() -> bool:
            self.check()
            return condition()

        await eventually(probe, timeout_s=120, interval_s=0.1)

    async def progress(self) -> None:
        """Wait until every group has read a new record for every key."""
        marks = [(each, each.written.copy()) for each in self.ledgers.values()]
        await self._wait_for(
            lambda: all(len(each.seen - mark) == self._width * _KEYS for each, mark in marks)
        )

    async def settle(self) -> None:
        """Stop writing, and wait until every record is read. All clients stay connected."""
        self._writing.clear()
        await self._wait_for(lambda: not self._busy_writers)
        await self._wait_for(
            lambda: all(each.seen >= each.written for each in self.ledgers.values())
        )

    def service(self) -> Service:
        """Create a member of the group `services`."""
        handler = self.ledgers["services"].enter
        options: dict[str, Any] = {"group_protocol": "consumer", "stop_signals": ()}
        return Service(handler, self._bootstrap, "plain", group="services", **options)

    def _producer(self, transactional_id: str | None) -> Producer:
        return Producer(
            self._bootstrap, transactional_id=transactional_id, connect_timeout_ms=60_000
        )

    def _consumer(self, topic: str, group: str, **options: Any) -> Consumer:
        options |= {"start": "earliest", "isolation_level": "read_committed"}
        return Consumer(self._bootstrap, topic, group=group, **options)

    async def _write(self, name: str, *, transactional: bool) -> None:
        keys = [f"{name}/{number}".encode() for number in range(_KEYS)]
        written = self._committed if transactional else self._plain
        async with self._producer(name if transactional else None) as producer:
            for turn in count(1):
                await self._writing.wait()
                self._busy_writers += 1
                values = [b"%100d" % written[key] for key in keys]
                if transactional:
                    with self._aborts_allowed():
                        async with producer.transaction():
                            await producer.send_many("input", values, keys=keys)
                            _abort_sometimes(turn)
                        written.update(keys)
                else:  # Not awaiting keeps several batches in flight when a leader dies.
                    for key, value in zip(keys, values, strict=True):
                        producer.post("plain", value, key=key)
                    written.update(keys)
                self._busy_writers -= 1
                await asyncio.sleep(self._interval_s * (10 if transactional else 1))

    async def _read(self, topic: str, group: str) -> None:
        async with self._consumer(topic, group) as consumer:
            async for record in consumer:
                self.ledgers[group].enter(record)

    async def _copy(self, name: str) -> None:
        consumer = self._consumer("input", "copiers", auto_commit_ms=None)
        async with self._producer(name) as producer, consumer:
            for turn in count(1):
                records = list(await consumer.next_batch() or ())
                while len(records) < _COPIED_AT_ONCE and (more := await consumer.next_batch(0)):
                    records += more
                with self._aborts_allowed():
                    async with producer.transaction(consumer):
                        for record in records:
                            producer.post("output", record.value, key=record.key)
                        await producer.flush()
                        _abort_sometimes(turn)

    @contextlib.contextmanager
    def _aborts_allowed(self) -> Iterator[None]:
        try:
            with contextlib.suppress(DeliberateAbort):
                yield
        except TransactionAborted as error:
            if not error.retriable:
                raise
            self.forced_aborts += 1

    def report(self) -> bool:
        """Print the ledgers, and return whether every group has read each record exactly once."""
        for name, ledger in self.ledgers.items():
            say(f"{name}: {ledger}")
        say(f"{self.forced_aborts} transactions were aborted by a failure or a rebalance")
        return all(each.is_exact for each in self.ledgers.values())


def _abort_sometimes(turn: int) -> None:
    if turn % _ABORT_EVERY == 0:
        raise DeliberateAbort


def say(text: str) -> None:
    print(text, flush=True)  # noqa: T201 -- the output of a command

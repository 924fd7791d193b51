"""Applications whose records and state must survive each switch to another release of the broker.

They work in rounds. Each round leaves something unfinished, which the next release must continue:
two open transactions, keys that await compaction, and a queue with gaps between its finished jobs.
"""

from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from contextlib import AsyncExitStack, asynccontextmanager
from itertools import count
from typing import Self

from harness.third_party.contents import ConsumedRecord, Written, commit, committed, produce, read
from harness.waiting import TIMEOUT_S, eventually

from minikafka_client import Admin, NewTopic, Producer, ShareConsumer, ShareRecord

SETTINGS = {
    "group.share.heartbeat.interval.ms": "200",
    "group.share.min.heartbeat.interval.ms": "200",
    "log.cleaner.backoff.ms": "100",
    "transaction.state.log.num.partitions": "1",
    "share.coordinator.state.topic.num.partitions": "1",
}


class Application:
    """A program with a topic of its own, which remembers what the cluster has acknowledged."""

    topic: str
    configs: tuple[tuple[str, str], ...] = ()

    def __init__(self, bootstrap: str) -> None:
        self.bootstrap = bootstrap

    async def __aenter__(self) -> Self:
        async with Admin(self.bootstrap) as admin:
            await admin.create_topic(NewTopic(self.topic, 1, configs=dict(self.configs)))
        return self

    async def __aexit__(self, *_: object) -> None:
        pass

    async def work(self, number: int) -> None:
        """Run round `number`, and leave some of it unfinished."""
        raise NotImplementedError

    async def resume(self) -> None:
        """Assert that the state is as the last round left it, and finish that round."""
        raise NotImplementedError

    def values(self, *, committed: bool = True) -> list[bytes | None]:
        return [each.value for each in read(self.bootstrap, self.topic, committed=committed)]


class Orders(Application):
    """Writes plain records, and commits a group's offset."""

    topic = "orders"

    async def work(self, number: int) -> None:
        records = [
            Written(b"%d" % each, b"order", (("round", b"%d" % number),)) for each in range(100)
        ]
        produce(self.bootstrap, self.topic, records)
        self._position = (100 * number + 42, f"round {number}")
        commit(self.bootstrap, "billing", self.topic, *self._position)
        self._records = read(self.bootstrap, self.topic)
        assert [each.offset for each in self._records] == list(range(100 * (number + 1)))

    async def resume(self) -> None:
        assert read(self.bootstrap, self.topic) == self._records
        assert committed(self.bootstrap, "billing", self.topic) == self._position


class Payments(Application):
    """Commits and aborts transactions, and leaves one to be committed and one to be aborted.

    The SDK uses version 2 of the transaction protocol, and confluent-kafka uses version 1.
    """

    topic = "payments"

    def __init__(self, bootstrap: str) -> None:
        super().__init__(bootstrap)
        self._visible: list[bytes] = []
        self._producers = AsyncExitStack()

    async def __aexit__(self, *_: object) -> None:
        await self._producers.aclose()

    async def work(self, number: int) -> None:
        for outcome in (b"committed", b"aborted"):
            records = [Written(None, b"%s %d" % (outcome, number))]
            is_committed = outcome == b"committed"
            produce(
                self.bootstrap, self.topic, records, transactional_id="till", commit=is_committed
            )
        self._visible.append(b"committed %d" % number)
        self._pending = b"pending %d" % number
        self._survivor = await self._begin("survivor", self._pending)
        await self._begin("replaced", b"abandoned %d" % number)
        await self._expect_visible()

    async def resume(self) -> None:
        await self._expect_visible()
        assert self._pending in self.values(committed=False)
        await self._survivor.send(self.topic, b"continued")
        await self._survivor.commit_transaction()
        produce(
            self.bootstrap, self.topic, [Written(None, b"successor")], transactional_id="replaced"
        )
        self._visible += [self._pending, b"continued", b"successor"]
        await self._expect_visible()

    async def _begin(self, transactional_id: str, value: bytes) -> Producer:
        producer = Producer(
            self.bootstrap, transactional_id=transactional_id, transaction_timeout_ms=900_000
        )
        await self._producers.enter_async_context(producer)
        await producer.begin_transaction()
        await producer.send(self.topic, value)
        return producer

    async def _expect_visible(self) -> None:
        # A transaction's markers are written after its end is acknowledged.
        values = await eventually(self.values, lambda found: len(found) >= len(self._visible))
        assert values == self._visible


class Prices(Application):
    """Updates and deletes the keys of a compacted topic, and waits until it is compacted."""

    topic = "prices"
    configs = (
        ("cleanup.policy", "compact"),
        ("segment.ms", "1"),
        ("min.cleanable.dirty.ratio", "0"),
    )

    def __init__(self, bootstrap: str) -> None:
        super().__init__(bootstrap)
        self._latest: dict[bytes | None, bytes | None] = {}

    async def work(self, number: int) -> None:
        kept, deleted = b"kept %d" % number, b"deleted %d" % number
        self._put((kept, b"once"), (deleted, b"old"), (b"changed", b"old"))
        self._put((deleted, None), (b"changed", b"new %d" % number))
        self._records = await eventually(self._roll_and_read, self._is_compacted, interval_s=0.1)
        self._put((b"changed", b"newest %d" % number))

    async def resume(self) -> None:
        unchanged = {each for each in self._records if each.key != b"changed"}
        records = await eventually(self._roll_and_read, self._is_compacted, interval_s=0.1)
        assert {each for each in records if each.key != b"changed"} == unchanged

    def _put(self, *pairs: tuple[bytes, bytes | None]) -> None:
        produce(self.bootstrap, self.topic, [Written(*each) for each in pairs])
        self._latest.update(pairs)

    def _roll_and_read(self) -> list[ConsumedRecord]:
        # The active segment is never compacted, and only a write closes it.
        produce(self.bootstrap, self.topic, [Written(b"filler", b"")])
        return [each for each in read(self.bootstrap, self.topic) if each.key != b"filler"]

    def _is_compacted(self, records: list[ConsumedRecord]) -> bool:
        assert {each.key: each.value for each in records} == self._latest
        return len(records) == len(self._latest)


class Jobs(Application):
    """Accepts and rejects some jobs of a queue, and leaves those between them for later."""

    topic = "jobs"

    async def work(self, number: int) -> None:
        jobs = [b"%d.%d" % (number, each) for each in range(6)]
        produce(self.bootstrap, self.topic, [Written(None, each) for each in jobs])
        async with self._worker() as worker:
            taken = await take_jobs(worker, until=jobs[-1])
            assert [each.value for each in taken] == jobs
            worker.accept(taken[0])
            worker.reject(taken[2])
            worker.accept(taken[4])
            # Closing would release these too, but like Kafka, the broker responds to that before it
            # has stored their delivery counts, so a kill could still discard the counts.
            for each in taken[1::2]:
                worker.release(each)
            await worker.commit()
        self._unfinished = jobs[1::2]

    async def resume(self) -> None:
        async with self._worker() as worker:
            taken = await take_jobs(worker, until=self._unfinished[-1])
            assert [each.value for each in taken] == self._unfinished
            assert [each.delivery_count for each in taken] == [2, 2, 2]
            for each in taken:
                worker.accept(each)
            await worker.commit()

    def _worker(self) -> ShareConsumer:
        return ShareConsumer(
            self.bootstrap,
            self.topic,
            group="workers",
            start="earliest",
            acknowledgement="explicit",
        )


async def take_jobs(worker: ShareConsumer, until: bytes) -> list[ShareRecord]:
    taken: list[ShareRecord] = []
    while until not in (each.value for each in taken):
        batch = await worker.next_batch(TIMEOUT_S * 1000)
        assert batch, f"the job {until} was not delivered after {taken}"
        taken += batch
    return taken


@asynccontextmanager
async def at_work(
    bootstrap: str, kinds: Iterable[Callable[[str], Application]]
) -> AsyncIterator[Callable[[], Awaitable[None]]]:
    """Run the applications' first round, and yield a function that resumes it and runs the next."""
    numbers = count(1)

    async def resume_and_work() -> None:
        number = next(numbers)
        for each in applications:
            await each.resume()
            await each.work(number)

    async with AsyncExitStack() as stack:
        applications = [await stack.enter_async_context(kind(bootstrap)) for kind in kinds]
        for each in applications:
            await each.work(0)
        yield resume_and_work
        for each in applications:
            await each.resume()

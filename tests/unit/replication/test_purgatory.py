"""Tests when the purgatory retries and expires operations, and that failures are isolated."""

import asyncio
import uuid
from collections.abc import AsyncIterator, Callable
from functools import partial
from pathlib import Path
from types import SimpleNamespace

import pytest
from harness.waiting import TIMEOUT_S
from unit.log.making import open_log

from minikafka.protocol.errors import KafkaError
from minikafka.protocol.messages.fetch import FetchPartition, FetchTopic
from minikafka.runtime.slices import slices_of
from minikafka.server.broker_services.share.sessions import ShareSession
from minikafka.server.broker_services.share.worker_line import WorkerLine
from minikafka.server.replication.fetch.fetched_partitions import FetchedPartitions
from minikafka.server.replication.partition import Partition
from minikafka.server.replication.purgatory import Purgatory


class Parked:
    """A stand-in operation that records the calls that it receives."""

    def __init__(self, purgatory: Purgatory, *, fault: Exception | None = None) -> None:
        self.purgatory = purgatory
        self.fault = fault
        self.events: list[str] = []
        self.expired = asyncio.Event()

    def try_complete(self) -> None:
        self.events.append("tried")
        if self.fault is not None:
            raise self.fault

    def expire(self) -> None:
        self.events.append("expired")
        self.expired.set()
        if self.fault is not None:
            raise self.fault

    def fail(self, error: KafkaError) -> None:
        self.events.append(error.code.name)
        self.purgatory.release(self)


class ManualLoop:
    """A stand-in event loop whose clock and timers the test advances manually."""

    def __init__(self) -> None:
        self.now = 0.0
        self.timers: dict[Callable[[], None], float] = {}

    def time(self) -> float:
        return self.now

    def call_later(self, delay: float, callback: Callable[..., None], *args: object) -> object:
        self.timers[timer := partial(callback, *args)] = self.now + delay
        return SimpleNamespace(cancel=lambda: self.timers.pop(timer, None))

    def run_until(self, end: float) -> None:
        while self.timers and min(self.timers.values()) <= end:
            timer = min(self.timers, key=self.timers.__getitem__)
            self.now = self.timers.pop(timer)
            timer()
        self.now = end


@pytest.fixture
async def purgatory() -> Purgatory:
    return Purgatory(asyncio.get_running_loop())


@pytest.fixture
async def partition(tmp_path: Path) -> AsyncIterator[Partition]:
    log = open_log(tmp_path / "log")
    yield Partition(1, "orders", uuid.UUID(int=1 << 80), 0, log)
    log.close(clean=False)


def watch(partition: Partition, waiting: Parked | None) -> FetchedPartitions:
    partitions = FetchedPartitions()
    partitions.update([FetchTopic(topic="orders", partitions=[FetchPartition()])])
    partitions.entries["orders", 0].partition = partition
    partitions.watch_all()
    partitions.dirty.clear()
    partitions.waiting = waiting
    return partitions


async def test_several_changes_cause_one_retry_per_loop_iteration(
    purgatory: Purgatory, partition: Partition
) -> None:
    fetch, produce = Parked(purgatory), Parked(purgatory)
    for waiting in (fetch, produce):
        purgatory.park(waiting, 60_000)
    partitions = watch(partition, fetch)
    partition.waiting_produces[produce] = None
    for _ in range(3):
        purgatory.changed(partition)
    assert fetch.events == []
    await asyncio.sleep(0)
    assert fetch.events == produce.events == ["tried"]
    assert list(partitions.dirty.values()) == list(partitions.entries.values())
    purgatory.changed(partition)
    await asyncio.sleep(0)
    assert fetch.events == ["tried", "tried"]
    purgatory.expire_all()


async def test_a_watcher_without_a_parked_fetch_is_only_marked(
    purgatory: Purgatory, partition: Partition
) -> None:
    partitions = watch(partition, None)
    purgatory.changed(partition)
    assert len(partitions.dirty) == 1


async def test_released_operation_is_not_retried_or_expired(
    purgatory: Purgatory, partition: Partition
) -> None:
    waiting = Parked(purgatory)
    purgatory.park(waiting, 1)
    watch(partition, waiting)
    purgatory.changed(partition)
    purgatory.release(waiting)
    purgatory.release(waiting)
    later = Parked(purgatory)
    purgatory.park(later, 5)
    await asyncio.wait_for(later.expired.wait(), TIMEOUT_S)
    assert waiting.events == []
    assert len(purgatory) == 0


@pytest.mark.parametrize("wait_ms", [-1, 0, 1, 5])
async def test_operation_expires_after_its_timeout(purgatory: Purgatory, wait_ms: int) -> None:
    waiting = Parked(purgatory)
    purgatory.park(waiting, wait_ms)
    assert len(purgatory) == 1
    await asyncio.wait_for(waiting.expired.wait(), TIMEOUT_S)
    assert waiting.events == ["expired"]
    assert len(purgatory) == 0


async def test_maximum_timeout_is_supported(purgatory: Purgatory) -> None:
    waiting = Parked(purgatory)
    purgatory.park(waiting, 2**31 - 1)
    await asyncio.sleep(0)
    assert waiting.events == []
    purgatory.expire_all()
    assert waiting.events == ["expired"]


async def test_exception_is_logged_and_fails_only_its_own_operation(
    purgatory: Purgatory, partition: Partition, caplog: pytest.LogCaptureFixture
) -> None:
    bad = Parked(purgatory, fault=RuntimeError("broken"))
    good = Parked(purgatory)
    for waiting in (bad, good):
        purgatory.park(waiting, 60_000)
        watch(partition, waiting)
    purgatory.changed(partition)
    await asyncio.sleep(0)
    assert bad.events == ["tried", "UNKNOWN_SERVER_ERROR"]
    assert good.events == ["tried"]
    late = Parked(purgatory, fault=RuntimeError("late"))
    purgatory.park(late, 60_000)
    purgatory.expire_all()
    assert late.events == ["expired", "UNKNOWN_SERVER_ERROR"]
    assert len(purgatory) == 0
    assert [record.getMessage() for record in caplog.records] == ["Parked failed"] * 2


def test_each_operation_expires_at_its_own_deadline() -> None:
    loop = ManualLoop()
    purgatory = Purgatory(loop)  # type: ignore[arg-type]
    first, second, third, short = (Parked(purgatory) for _ in range(4))
    for waiting in (first, second, third):
        purgatory.park(waiting, 500)
        loop.run_until(loop.now + 0.1)
    purgatory.park(short, 50)
    purgatory.release(first)
    for now, expired in ((0.34, []), (0.59, [short]), (0.61, [second, short])):
        loop.run_until(now)
        assert [each for each in (first, second, third, short) if each.events] == expired
    loop.run_until(0.71)
    assert (third.events, len(purgatory), loop.timers) == (["expired"], 0, {})


def test_released_operations_leave_no_timers() -> None:
    loop = ManualLoop()
    purgatory = Purgatory(loop)  # type: ignore[arg-type]
    for wait_ms in range(10**9, 10**9 + 1000):
        purgatory.park(waiting := Parked(purgatory), wait_ms)
        purgatory.release(waiting)
    assert not loop.timers


async def test_long_round_of_retries_pauses_and_ends_before_the_next(purgatory: Purgatory) -> None:
    operations = [Parked(purgatory) for _ in range(3)]
    with slices_of(0):
        for operation in operations:
            purgatory.park(operation, 60_000)
            purgatory.try_soon(operation)
        for expected in ([0, 0, 1], [0, 1, 1], [1, 1, 1], [1, 1, 2]):
            await asyncio.sleep(0)
            assert [len(each.events) for each in operations] == expected
            purgatory.try_soon(operations[-1])
    purgatory.expire_all()


@pytest.mark.parametrize(("slice_ns", "counts"), [(0, [1, 2, 3]), (10**12, [3, 3, 3])])
async def test_line_of_workers_is_retried_within_the_time_limit(purgatory, slice_ns, counts):
    line = WorkerLine((uuid.UUID(int=1), 0), purgatory)
    fetches = [Parked(purgatory, fault=fault) for fault in (None, MemoryError(), None)]
    for fetch in fetches:
        session = ShareSession("group", "member", None)
        session.waiting = fetch
        purgatory.park(fetch, 60_000)
        line.draw_ticket(session)
        line.join(session)
    with slices_of(slice_ns):
        for count in counts:
            line.wake()  # Further changes must not keep the pass from reaching the last worker.
            await asyncio.sleep(0)
            assert sum("tried" in each.events for each in fetches) == count

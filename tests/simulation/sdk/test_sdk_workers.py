"""Records belong to the task that called a read, even if a helper task runs that read."""

import asyncio
import contextvars
import copy
import gc
import inspect
from contextlib import asynccontextmanager
from unittest import mock

import pytest
from simulation.sdk.test_sdk_poll import A, committed, filled, numbers
from simulation.sdk_world import simulated

from minikafka_client import Consumer
from minikafka_client.consumer import leases
from minikafka_client.consumer.callers import CALL, ReadTokens, notes_caller

pytestmark = pytest.mark.usefixtures("quiet")

HELPERS = {
    "wait_for": lambda read: asyncio.wait_for(asyncio.ensure_future(read), 5),
    "shield": asyncio.shield,
    "task": asyncio.ensure_future,
}


def reading(consumer, method):
    batches = consumer.batches()
    return (lambda: anext(batches)) if method == "batches" else getattr(consumer, method)


@pytest.mark.parametrize("ending", ["give back", "fail"])
@pytest.mark.parametrize(
    ("method", "helper"), [("poll", "wait_for"), ("next_batch", "task"), ("batches", "shield")]
)
@simulated(1)
async def test_workers_keep_their_records_apart(world, method, helper, ending):
    async def slow_worker():
        assert numbers(await HELPERS[helper](reading(consumer, method)())) == [0, 1, 2]
        await asyncio.sleep(2)
        if ending == "fail":
            raise LookupError
        consumer.give_back()

    async with filled(world, max_poll_records=3) as consumer:
        slow, read = asyncio.ensure_future(slow_worker()), reading(consumer, method)
        await asyncio.sleep(1)
        assert numbers(await HELPERS[helper](read())) == [3, 4, 5]
        await consumer.commit()
        assert (await committed(consumer))[A] == 0
        await asyncio.gather(slow, return_exceptions=True)
        seen = [numbers(await HELPERS[helper](read())) for _ in range(5)]
        assert sorted(each[0] for each in seen) == [0, 6, 9, 12, 15]


@simulated(1)
async def test_the_caller_finishes_its_list_by_any_read_and_does_not_delay_its_close(world):
    async def own_read():
        return await consumer.poll()

    now = asyncio.get_running_loop().time
    async with filled(world, max_poll_records=3) as consumer:
        await asyncio.ensure_future(consumer.poll())
        await asyncio.ensure_future(own_read())
        assert await committed(consumer) == {A: 3}
        await asyncio.ensure_future(consumer.poll())
        await consumer.commit()
        assert (await committed(consumer))[A] == 9
        await asyncio.ensure_future(consumer.poll())
        began = now()
        await asyncio.ensure_future(consumer.close())
        assert now() - began < 1


@simulated(1)
async def test_a_task_that_the_caller_starts_commits_what_a_helper_has_read(world):
    async def store():
        await consumer.commit()

    async with filled(world, max_poll_records=3, auto_commit_ms=None) as consumer:
        for end in (3, 6):
            await asyncio.gather(consumer.poll())
            await asyncio.gather(store())
            assert (await committed(consumer))[A] == end


@asynccontextmanager
async def two_consumers(world):
    options = {"start": "earliest", "max_poll_records": 3, "auto_commit_ms": None}
    async with (
        filled(world, **options) as a,
        Consumer(world.bootstrap, "t", group="h", **options) as b,
    ):
        await asyncio.sleep(5)
        yield a, b


async def commit(consumer):
    await consumer.commit()


async def read_together(a, b):
    await asyncio.gather(a.poll(), b.poll())


async def read_in_turn(a, b):
    for consumer in (a, b):
        await asyncio.ensure_future(consumer.next_batch())


async def read_one_directly(a, b):
    first, second = asyncio.ensure_future(a.poll()), b.poll()
    await second
    await first


async def commits_after(world, read):
    async with two_consumers(world) as (a, b):
        for end in (3, 6):
            await read(a, b)
            await asyncio.gather(commit(a), b.commit() if read is read_one_directly else commit(b))
            assert [(await committed(each))[A] for each in (a, b)] == [end, end]


@pytest.mark.parametrize("read", [read_together, read_in_turn, read_one_directly])
@simulated(1)
async def test_reading_another_consumer_does_not_change_what_a_commit_covers(world, read):
    await commits_after(world, read)


@simulated(1)
async def test_a_planted_token_for_all_consumers_is_caught(world, monkeypatch):
    shared = ReadTokens()
    monkeypatch.setattr(leases, "ReadTokens", lambda: shared)
    with pytest.raises(AssertionError, match=r"\[0, 3\] == \[3, 3\]"):
        await commits_after(world, read_together)


@simulated(1)
async def test_a_task_that_reads_another_consumer_still_commits_its_parents_list(world):
    async def enrich_and_commit():
        await b.poll()
        await a.commit()

    async with two_consumers(world) as (a, b):
        await asyncio.gather(a.poll())
        await asyncio.gather(enrich_and_commit())
        assert (await committed(a))[A] == 3


@simulated(1)
async def test_reading_another_consumer_commits_no_list_of_another_worker(world):
    async def slow_worker():
        await asyncio.gather(a.poll(), b.poll())
        await asyncio.sleep(10)

    async with two_consumers(world) as (a, b):
        slow = asyncio.ensure_future(slow_worker())
        await asyncio.sleep(1)
        await asyncio.gather(a.poll(), b.poll())
        await asyncio.gather(commit(a), commit(b))
        assert [(await committed(each))[A] for each in (a, b)] == [0, 0]
        await slow


@simulated(1)
async def test_closing_one_of_two_consumers_does_not_wait_for_the_callers_list(world):
    now = asyncio.get_running_loop().time
    async with two_consumers(world) as (a, b):
        await read_together(a, b)
        began = now()
        await asyncio.ensure_future(a.close())
        assert now() - began < 1


def test_a_task_keeps_no_tokens_of_consumers_that_are_gone():
    def read_many():
        for _ in range(100):
            ReadTokens().latest = object()
        gc.collect()
        ReadTokens().latest = object()

    context = contextvars.Context()
    context.run(read_many)
    assert [len(tokens) for tokens in context.values()] == [1]


async def test_a_task_of_another_event_loop_does_not_become_the_caller():
    class Reader:
        _read_tokens = ReadTokens()

        @notes_caller
        async def read(self):
            return CALL.get()

    async def call():
        return Reader().read()

    assert await asyncio.ensure_future(await call()) is not None
    assert await (await asyncio.to_thread(asyncio.run, call())) is None


@pytest.mark.parametrize("count", [1, 2])
@simulated(1)
async def test_several_record_iterators_in_helper_tasks_cause_a_warning(world, logged, count):
    async with filled(world) as consumer:
        for records in [consumer.records() for _ in range(count)] * 5:
            await asyncio.ensure_future(anext(records))
    assert logged.text.count("asyncio.timeout") == count - 1


@pytest.mark.parametrize("name", ["poll", "next_batch"])
async def test_users_can_mock_the_reads_that_note_their_caller(name):
    real = Consumer("localhost:9092")
    assert all(inspect.iscoroutinefunction(getattr(each, name)) for each in (Consumer, real))
    assert copy.deepcopy(getattr(Consumer, name)) is getattr(Consumer, name)
    specified = mock.create_autospec(Consumer, instance=True)
    for fake in (specified, mock.AsyncMock(spec=Consumer), mock.MagicMock(spec=Consumer)):
        await getattr(fake, name)(timeout_ms=1)
        getattr(fake, name).assert_awaited_once()
    with mock.patch.object(Consumer, name, autospec=True, return_value=7):
        assert await getattr(real, name)(timeout_ms=1) == 7
    for each in (real, specified):
        with pytest.raises(TypeError):
            getattr(each, name)(unknown=1)

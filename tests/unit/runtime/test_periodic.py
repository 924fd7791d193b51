"""Periodic work outlasts exceptions, and its rounds never overlap."""

import asyncio
from contextlib import closing

import pytest

from minikafka.runtime.clock import AgeClock
from minikafka.runtime.periodic import repeat_in_slices, repeat_in_task
from minikafka.runtime.slices import slices_of
from minikafka.runtime.tasks import Scope, yield_to_loop

HOUR_MS = 3_600_000


@pytest.fixture
async def clock():
    with closing(AgeClock(asyncio.get_running_loop())) as made:
        yield made


async def test_timer_repeats_after_an_exception_until_it_is_cancelled(clock):
    def fail():
        raise MemoryError

    timer = clock.call_every(HOUR_MS, fail, first_ms=5 * HOUR_MS)
    assert await clock.advance(4 * HOUR_MS) == 0
    for _ in range(3):
        with pytest.raises(MemoryError):
            await clock.advance(2 * HOUR_MS)
    timer.cancel()
    assert await clock.advance(5 * HOUR_MS) == 0


@pytest.mark.parametrize("interval_ms", [0, 1, HOUR_MS])
async def test_timer_runs_once_in_an_iteration_however_short_its_interval(clock, interval_ms):
    runs = []

    def run():
        assert not runs
        runs.append(interval_ms)

    clock.call_every(interval_ms, run)
    clock.jump(100 * HOUR_MS)
    clock.close()
    assert runs == [interval_ms]


async def test_next_task_starts_only_after_the_previous_one_has_failed(clock):
    rounds, failures = [], []

    async def work():
        rounds.append(asyncio.Future())
        await rounds[-1]

    scope = Scope("test", lambda name, _: failures.append(name))
    repeat_in_task(clock, HOUR_MS, work, scope=scope, name="work")
    await clock.advance(3 * HOUR_MS)
    assert len(rounds) == 1
    rounds[0].set_exception(MemoryError())
    await clock.advance(3 * HOUR_MS)
    assert (len(rounds), failures) == (2, ["test/work"])
    await scope.close()


async def test_slices_start_again_after_an_exception_but_not_while_they_wait(clock):
    rounds = []

    def work():
        rounds.append(asyncio.Future())
        if len(rounds) == 1:
            raise MemoryError
        yield lambda: rounds[-1]

    repeat_in_slices(clock, HOUR_MS, work)
    with slices_of(0):
        with pytest.raises(MemoryError):
            clock.jump(HOUR_MS)
        await clock.advance(3 * HOUR_MS)
        assert len(rounds) == 2
        rounds[-1].set_result(None)
        await yield_to_loop()
        clock.jump(HOUR_MS)
    assert len(rounds) == 3

"""Tests that the log cleaner lets requests run between its time slices."""

import asyncio

import pytest

from minikafka.runtime.clock import WALL_TIME_NS
from minikafka.server.replication.storage.cleaner_pace import (
    IDLE_TURN_NS,
    MIN_SLICE_NS,
    QUIET_AFTER_NS,
    QUIET_SLICE_NS,
    CleanerPace,
)


@pytest.mark.parametrize(
    ("request_ns", "expected"), [(0, ["request"]), (2 * IDLE_TURN_NS, ["request", "answer"])]
)
async def test_work_scheduled_by_a_request_runs_before_the_next_slice(request_ns, expected):
    loop, done, now_ns = asyncio.get_running_loop(), [], [0]

    def request():
        now_ns[0] += request_ns
        done.append("request")
        loop.call_soon(done.append, "answer")

    WALL_TIME_NS.set(lambda: now_ns[0])
    pace = CleanerPace()
    loop.call_soon(request)
    await pace.rest()
    assert done == expected


async def test_slices_are_long_on_a_quiet_broker_until_a_request_comes():
    now_ns = [0]

    def pass_time(ns):
        now_ns[0] += ns

    async def next_slice_ns():
        await pace.rest()
        began = now_ns[0]
        while not pace.is_over(0):
            pass_time(10_000)
        return now_ns[0] - began

    WALL_TIME_NS.set(lambda: now_ns[0])
    pace = CleanerPace()
    assert await next_slice_ns() == MIN_SLICE_NS
    pass_time(QUIET_AFTER_NS)
    assert await next_slice_ns() == QUIET_SLICE_NS
    asyncio.get_running_loop().call_soon(pass_time, 2 * IDLE_TURN_NS)
    assert [await next_slice_ns(), await next_slice_ns()] == [MIN_SLICE_NS] * 2


async def test_clock_that_is_set_back_does_not_put_the_cleaner_to_sleep():
    now_ns = [3600 * 10**9]
    WALL_TIME_NS.set(lambda: now_ns[0])
    pace = CleanerPace()
    now_ns[0] = 0
    async with asyncio.timeout(30):
        await pace.rest()

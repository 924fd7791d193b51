"""Between two slices of the cleaner others get their turn, and two if they use the first."""

import asyncio

import pytest

from minikafka.replication.storage.cleaner_pace import IDLE_TURN_NS, CleanerPace
from minikafka.runtime.clock import WALL_TIME_NS


@pytest.mark.parametrize(
    ("request_ns", "expected"), [(0, ["request"]), (2 * IDLE_TURN_NS, ["request", "answer"])]
)
async def test_what_a_request_sets_off_comes_before_the_next_slice(request_ns, expected):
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

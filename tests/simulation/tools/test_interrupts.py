"""Tests that only a second signal interrupts the closing of a command's client."""

import asyncio

import pytest
from simulation.sdk_world import simulated

from minikafka.cli.connecting.running import connected
from minikafka.cli.interrupts import Interrupts


class SlowClient:
    is_closed = False

    async def start(self):
        pass

    async def close(self):
        await asyncio.sleep(10)
        self.is_closed = True


@pytest.mark.parametrize(("times_s", "closes"), [([1], True), ([1, 1.01], True), ([1, 2], False)])
@simulated(1)
async def test_signals_during_the_close(world, times_s, closes):
    interrupts, loop = Interrupts(), asyncio.get_running_loop()
    for time_s in times_s:
        loop.call_later(time_s, interrupts.on_signal, 2)
    with pytest.raises(asyncio.CancelledError):
        async with connected(client := SlowClient(), ""):
            loop.call_later(0.5, interrupts.on_time_limit)
    assert client.is_closed == closes

"""Every awaitable of the SDK keeps its time limit, whichever step the broker is paused at.

This runs the trials of `long_runs.sdk_trials` in virtual time. The link is slow, so a call that
gives a later step the whole limit again returns late by the duration of its earlier steps.
"""

import asyncio
from contextlib import suppress
from random import Random
from types import SimpleNamespace

import pytest
from long_runs.sdk_trials.table import TRIALS
from long_runs.sdk_trials.world import World
from simulation.sdk_world import simulated

from minikafka.runtime.link import Link
from minikafka_client import ClientError

TIMEOUT_S = 0.6
LATENCY_S = 0.005
ALLOWED_S = 0.003
MAX_STEPS = 25
SETTINGS = {"share.coordinator.state.topic.num.partitions": "1"} | {
    f"share.coordinator.state.topic.{key}": "1" for key in ("replication.factor", "min.isr")
}


class Tripwire:
    """Pauses the broker just before it receives a chosen packet from the clients."""

    def __init__(self, world, monkeypatch):
        self._machine = world.nodes[0].machine
        self._packets_left = None
        self.has_fired = False
        inbound, arrived = world.network.link("app", "b1"), Link._arrived

        def counting(link, size, arrive):
            if link is inbound:
                self._count()
            arrived(link, size, arrive)

        monkeypatch.setattr(Link, "_arrived", counting)

    def arm(self, step):
        self._packets_left, self.has_fired = step, False

    def release(self):
        self._packets_left = None
        self._machine.resume()

    def _count(self):
        if self._packets_left is not None:
            self._packets_left -= 1
            if self._packets_left == -1:
                self.has_fired = True
                self._machine.pause()


async def overruns(trial, world, tripwire):
    """Return the seconds by which the trial's call was late, for each step at which it was."""
    now, late = asyncio.get_running_loop().time, {}
    for step in range(MAX_STEPS):
        async with trial.arrange(world, 1000 * TIMEOUT_S) as call:
            tripwire.arm(step)
            began = now()
            with suppress(ClientError, TimeoutError):
                await call()
            late_s = now() - began - TIMEOUT_S
            tripwire.release()
        if late_s > ALLOWED_S:
            late[step] = round(late_s, 3)
        if not tripwire.has_fired:
            break
    return late


@pytest.mark.usefixtures("quiet")
@pytest.mark.parametrize("subject", sorted({name.partition(".")[0] for name in TRIALS}))
@simulated(1, SETTINGS)
async def test_a_call_keeps_its_limit_when_the_broker_pauses(simulation, monkeypatch, subject):
    world = World(SimpleNamespace(bootstrap=simulation.bootstrap), Random(1))
    await world.furnish()
    simulation.shape("b1", latency_s=LATENCY_S)
    # A start then always uses its whole allowance for latency, so that none of it hides an overrun.
    monkeypatch.setattr("minikafka_client.cluster.cluster._STARTUP_HANDSHAKES", 1000)
    tripwire = Tripwire(simulation, monkeypatch)
    trials = [trial for name, trial in TRIALS.items() if name.startswith(f"{subject}.")]
    late = {trial.name: await overruns(trial, world, tripwire) for trial in trials}
    assert {name: steps for name, steps in late.items() if steps} == {}

"""Runs one round: prepares all trials, makes the broker fail, and times every call.

The calls start at random moments within `SPREAD_S`. The broker fails either before all calls or at
a random moment among them. A thread triggers the failure, so it can happen while the event loop is
busy. Some calls are also cancelled at a random moment, and must not swallow the cancellation.
"""

import asyncio
import threading
from collections.abc import Iterable
from contextlib import AsyncExitStack
from enum import Enum
from typing import NamedTuple

from long_runs.sdk_trials.outage import Failure, Outage
from long_runs.sdk_trials.world import Call, Trial, World
from minikafka_client import ClientError

SPREAD_S = 0.05
TIMEOUT_MS = (300, 600)
_READY_AT_ONCE = 4
_WATCH_EVERY_S = 0.01
_ATTEMPTS = 5
_CANCELLED_SHARE = 0.25


class Moment(Enum):
    BEFORE = "before"
    WITHIN = "within"


class Outcome(NamedTuple):
    """The result of one call.

    `late_s` is the time by which it exceeded its timeout. The event loop was stalled for
    `stalled_s`.
    """

    trial: str
    failure: Failure
    moment: Moment
    late_s: float
    stalled_s: float
    interrupted: bool
    """Whether the broker failed while the call was running."""
    fault: str
    """The unexpected exception or behaviour, or an empty string."""


class Watchdog:
    """Sums the delays of a periodic timer, to measure how long a busy machine stalls the loop."""

    def __init__(self) -> None:
        self.stalled_s = 0.0
        self._loop = asyncio.get_running_loop()
        self._due = 0.0
        self._timer: asyncio.TimerHandle | None = None
        self._tick()

    def _tick(self) -> None:
        now = self._loop.time()
        if self._due:
            self.stalled_s += max(0.0, now - self._due)
        self._due = now + _WATCH_EVERY_S
        self._timer = self._loop.call_at(self._due, self._tick)

    def so_far(self) -> float:
        return self.stalled_s + max(0.0, self._loop.time() - self._due)

    def stop(self) -> None:
        assert self._timer is not None
        self._timer.cancel()


async def run_round(
    world: World, trials: Iterable[Trial], failure: Failure, moment: Moment
) -> list[Outcome]:
    """Run one round and restore the broker. Raises the error of a trial that cannot be prepared."""
    watchdog = Watchdog()
    outage = Outage(world.broker, failure)
    async with AsyncExitStack() as stack:
        at_once = asyncio.Semaphore(_READY_AT_ONCE)
        ready = await asyncio.gather(*(_get_ready(stack, world, at_once, t) for t in trials))
        delay = 0.0
        if moment is Moment.BEFORE:
            outage.begin()
        else:
            delay = world.random.uniform(0, SPREAD_S)
        thread = threading.Timer(delay, outage.begin)
        if moment is Moment.WITHIN:
            thread.start()
        begun = [
            _measure(trial, call, timeout_ms, outage, moment, watchdog, world)
            for trial, call, timeout_ms in ready
        ]
        outcomes = await asyncio.gather(*begun)
        if moment is Moment.WITHIN:
            await asyncio.to_thread(thread.join)
    watchdog.stop()
    await asyncio.to_thread(outage.end)
    left = asyncio.all_tasks() - {asyncio.current_task()}
    assert not left, f"tasks have outlived their clients: {left}"
    return outcomes


async def _get_ready(
    stack: AsyncExitStack, world: World, at_once: asyncio.Semaphore, trial: Trial
) -> tuple[Trial, Call, float]:
    async with at_once:
        for attempt in range(_ATTEMPTS):
            timeout_ms = world.random.uniform(*TIMEOUT_MS) * 2**attempt
            try:
                call = await stack.enter_async_context(trial.arrange(world, timeout_ms))
                return trial, call, timeout_ms
            except ClientError:  # The timeout was too short for a busy machine.
                if attempt == _ATTEMPTS - 1:
                    raise
        raise AssertionError


async def _measure(
    trial: Trial,
    call: Call,
    timeout_ms: float,
    outage: Outage,
    moment: Moment,
    watchdog: Watchdog,
    world: World,
) -> Outcome:
    loop = asyncio.get_running_loop()
    await asyncio.sleep(world.random.uniform(0, SPREAD_S))
    begun, stalled = loop.time(), watchdog.so_far()
    fault = ""
    is_cancelled = world.random.random() < _CANCELLED_SHARE
    cancellation = asyncio.timeout(
        world.random.uniform(0, timeout_ms / 1000) if is_cancelled else None
    )
    try:
        async with cancellation:
            await call()
        if cancellation.expired():
            fault = "the cancellation was swallowed"
    except ClientError, TimeoutError:
        pass  # Only the duration of the call matters here, not its result.
    except Exception as error:  # noqa: BLE001  # It is reported later.
        fault = repr(error)
    ended = loop.time()
    interrupted = outage.at is not None and begun < outage.at < ended
    late_s = ended - begun - timeout_ms / 1000
    return Outcome(
        trial.name, outage.failure, moment, late_s, watchdog.so_far() - stalled, interrupted, fault
    )

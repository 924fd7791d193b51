"""Polling for a condition that no event announces, in real time or on an event loop's clock.

Wait for the condition that the test asserts, not for one that usually comes before it. Both
functions return the accepted value, so a test can assert on that same observation.
"""

import asyncio
import inspect
import time
from collections.abc import Awaitable, Callable
from typing import Any, overload

TIMEOUT_S = 60.0
"""Generous, because only a failing test waits this long, and a busy machine must not fail one."""

Tolerated = type[Exception] | tuple[type[Exception], ...]
Description = str | Callable[[], object]


class WaitTimedOut(AssertionError):
    """The condition did not become true within the timeout."""


def wait_until[T](
    probe: Callable[[], T],
    accept: Callable[[T], object] = bool,
    *,
    what: Description = "",
    timeout_s: float = TIMEOUT_S,
    interval_s: float = 0.02,
    tolerate: Tolerated = (),
) -> T:
    """Call `probe` until `accept` is true for its result, and return that result.

    An exception of a type in `tolerate` counts as "not yet". After `timeout_s` this raises
    WaitTimedOut with the last result and with `what`, which may be a function.
    """
    deadline = time.monotonic() + timeout_s
    while True:
        # Checked before the probe, so that a stalled process always gets one more attempt.
        is_last = time.monotonic() >= deadline
        last: object
        try:
            last = result = probe()
            if accept(result):
                return result
        except tolerate as error:
            last = error
        if is_last:
            raise _timed_out(what, timeout_s, last)
        time.sleep(interval_s)


@overload
async def eventually[T](
    probe: Callable[[], Awaitable[T]],
    accept: Callable[[T], object] = ...,
    *,
    what: Description = ...,
    timeout_s: float = ...,
    interval_s: float = ...,
    tolerate: Tolerated = ...,
) -> T: ...
@overload
async def eventually[T](
    probe: Callable[[], T],
    accept: Callable[[T], object] = ...,
    *,
    what: Description = ...,
    timeout_s: float = ...,
    interval_s: float = ...,
    tolerate: Tolerated = ...,
) -> T: ...
async def eventually(
    probe: Callable[[], Any],
    accept: Callable[[Any], object] = bool,
    *,
    what: Description = "",
    timeout_s: float = TIMEOUT_S,
    interval_s: float = 0.01,
    tolerate: Tolerated = (),
) -> Any:
    """Work like `wait_until`, but on the running loop's clock, which may be virtual.

    `probe` may return an awaitable.
    """
    loop = asyncio.get_running_loop()
    deadline = loop.time() + timeout_s
    while True:
        is_last = loop.time() >= deadline
        try:
            last = probe()
            if inspect.isawaitable(last):
                last = await last
            if accept(last):
                return last
        except tolerate as error:
            last = error
        if is_last:
            raise _timed_out(what, timeout_s, last)
        await asyncio.sleep(interval_s)


def _timed_out(what: Description, timeout_s: float, last: object) -> WaitTimedOut:
    subject = (what() if callable(what) else what) or "a condition"
    return WaitTimedOut(f"Waited {timeout_s:g} s for {subject}. The last result was {last!r}.")

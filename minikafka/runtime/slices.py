"""Splits long-running work into time slices, so that it does not block other requests (ADR 41).

Work that grows with the size of the cluster is written as a generator with a bare `yield` after
each item. It runs for a few milliseconds in each event loop iteration. Any state may change during
a `yield`, so the generator must iterate over a copy and check that each item still exists.

A generator that is about to read data outside the page cache yields a `Wait` instead, and continues
when a thread has loaded the data (ADR 66).
"""

import asyncio
from collections.abc import Callable, Generator, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from math import inf
from typing import Any, TypeAlias, TypeVar

from minikafka.runtime.clock import WALL_TIME_NS
from minikafka.runtime.tasks import let_loop_poll

ResultT = TypeVar("ResultT")
Wait: TypeAlias = Callable[[], asyncio.Future[None]]
"""Starts background work that keeps a generator's next step from blocking, and returns its future.

Skipping a wait never changes the generator's result.
"""
Steps: TypeAlias = Generator[Any, None, ResultT]
"""A generator that yields wherever its work may be paused, and finally returns its result.

It yields None or a `Wait`. The type says `Any`, because mypy would otherwise reject a bare `yield`.
"""

_SLICE_NS: ContextVar[float] = ContextVar("slice_ns", default=2_000_000)


def run_in_slices(steps: Steps[None]) -> None:
    """Run the generator `steps` for about 2 ms now, and continue it in later event loop iterations
    until it ends.

    Most work finishes in the first run. The generator must handle its own errors, and must stop
    when the component that started it is closed.
    """
    time_ns, slice_ns = WALL_TIME_NS.get(), _SLICE_NS.get()
    began_ns = time_ns()
    for wait in steps:
        if wait is not None and slice_ns != inf:
            wait().add_done_callback(lambda _: run_in_slices(steps))
            return
        if abs(time_ns() - began_ns) >= slice_ns:  # The clock may have been set back.
            asyncio.get_running_loop().call_soon(run_in_slices, steps)
            return


async def result_in_slices(steps: Steps[ResultT]) -> ResultT:
    """Run the generator `steps`, yielding to the event loop about every 2 ms, and return the
    generator's result.
    """
    results: list[ResultT] = []

    def keep_result() -> Steps[None]:
        results.append((yield from steps))

    await in_slices(keep_result())
    return results[0]


async def in_slices(steps: Iterator[Wait | None]) -> None:
    """Run the generator `steps` in the calling task, yielding to the event loop about every 2 ms.

    Exceptions from the generator propagate to the caller, and cancelling the task stops the work.
    This function also yields at the end, so that consecutive calls do not block the event loop for
    longer.
    """
    time_ns, slice_ns = WALL_TIME_NS.get(), _SLICE_NS.get()
    began_ns = time_ns()
    for wait in steps:
        if wait is not None and slice_ns != inf:
            await wait()
            began_ns = time_ns()
        elif abs(time_ns() - began_ns) >= slice_ns:
            await let_loop_poll()
            began_ns = time_ns()
    await let_loop_poll()


def run_to_completion(steps: Steps[ResultT]) -> ResultT:
    """Run the generator `steps` to completion without yielding to the event loop, and return its
    result.
    """
    while True:
        try:
            next(steps)
        except StopIteration as end:
            result: ResultT = end.value
            return result


@contextmanager
def slices_of(duration_ns: float = inf) -> Iterator[None]:
    """Set how long `run_in_slices` and `in_slices` may run a generator before they yield to the
    event loop. The setting applies to work that starts inside the `with` block.

    The default `duration_ns` is infinite, so the work runs without pausing.
    """
    before = _SLICE_NS.set(duration_ns)
    try:
        yield
    finally:
        _SLICE_NS.reset(before)

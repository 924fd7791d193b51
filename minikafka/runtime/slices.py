"""Work that grows with the size of the cluster gives way to other requests (ADR 41).

Such work is written as a generator with a bare `yield` after each item, and runs in slices of a few
milliseconds, one in each turn of the loop. Anything may have changed behind a `yield`: the work
goes over a copy of what it looks at, and checks that an item is still there.
"""

import asyncio
from collections.abc import Generator, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from math import inf
from typing import TypeAlias, TypeVar

from minikafka.runtime.clock import WALL_TIME_NS
from minikafka.runtime.tasks import let_loop_poll

ResultT = TypeVar("ResultT")
Steps: TypeAlias = Generator[None, None, ResultT]
"""Work that yields wherever others may have a turn, and returns its result."""

_SLICE_NS: ContextVar[float] = ContextVar("slice_ns", default=2_000_000)


def run_in_slices(steps: Steps[None]) -> None:
    """Do the first slice now, which is all of most work, and the others in the turns to come.

    The work handles its own errors, and ends by itself when its owner has.
    """
    time_ns, slice_ns = WALL_TIME_NS.get(), _SLICE_NS.get()
    began_ns = time_ns()
    for _ in steps:
        if abs(time_ns() - began_ns) >= slice_ns:  # the clock may have been set back
            asyncio.get_running_loop().call_soon(run_in_slices, steps)
            return


async def in_slices(steps: Iterator[None]) -> None:
    """The same in the caller's task, which gets the errors and may be cancelled. It gives way at
    the end too, so that the slices of consecutive works do not add up.
    """
    time_ns, slice_ns = WALL_TIME_NS.get(), _SLICE_NS.get()
    began_ns = time_ns()
    for _ in steps:
        if abs(time_ns() - began_ns) >= slice_ns:
            await let_loop_poll()
            began_ns = time_ns()
    await let_loop_poll()


def at_once(steps: Steps[ResultT]) -> ResultT:
    """Do all of the work now, for a caller that cannot wait."""
    while True:
        try:
            next(steps)
        except StopIteration as end:
            result: ResultT = end.value
            return result


@contextmanager
def slices_of(duration_ns: float = inf) -> Iterator[None]:
    """Work that begins in the body has slices of this length; by default it is done at once."""
    before = _SLICE_NS.set(duration_ns)
    try:
        yield
    finally:
        _SLICE_NS.reset(before)

"""Counts work in calls or lines, so that tests of costs do not depend on the machine's speed."""

import asyncio
import sys
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from types import FrameType
from typing import Any

from minikafka.runtime.slices import slices_of


class CountedText(str):
    """A string whose comparisons count as calls, even within the methods of lists and sets."""

    __slots__ = ()

    def __eq__(self, other: object) -> bool:
        return super().__eq__(other)

    def __hash__(self) -> int:
        return super().__hash__()

    def split(self, *arguments):  # type: ignore[no-untyped-def]  # the arguments of `str.split`
        return [CountedText(each) for each in super().split(*arguments)]


@contextmanager
def _counting(counts: list[int]) -> Iterator[None]:
    def count(frame: object, event: str, argument: object) -> None:
        counts[-1] += event in ("call", "c_call")

    before = sys.getprofile()
    sys.setprofile(count)
    try:
        yield
    finally:
        sys.setprofile(before)


@contextmanager
def counting_lines(path_part: str) -> Iterator[list[int]]:
    """Count the executed lines of the files whose path contains `path_part`, in a list's only item.

    A count of calls would miss a scan in a comprehension.
    """
    counts = [0]

    def trace(frame: FrameType, event: str, argument: object) -> Any:
        if path_part not in frame.f_code.co_filename:
            return None
        counts[0] += 1
        return trace

    before = sys.gettrace()
    sys.settrace(trace)
    try:
        yield counts
    finally:
        sys.settrace(before)


def calls_of(work: Callable[[], object]) -> int:
    """Run `work`, and return how many calls it makes. Resuming a generator counts as a call."""
    counts = [0]
    with _counting(counts):
        work()
    return counts[0]


async def calls_of_longest_turn(work: Awaitable[object]) -> int:
    """Await `work` with time slices of one step, and return the most calls in one iteration of the
    event loop.
    """
    counts = [0]
    with slices_of(0), _counting(counts):
        task = asyncio.ensure_future(work)
        while not task.done():
            counts.append(0)
            await asyncio.sleep(0)
    task.result()
    return max(counts)

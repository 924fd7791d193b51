"""The background event loop of the test kit's clients."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from concurrent.futures import Future
from typing import Final, TypeVar

from minikafka.runtime.clock import WALL_TIME_NS
from minikafka.runtime.loop_thread import LoopThread
from minikafka.runtime.unpatched import real_os, real_time_ns

T = TypeVar("T")

_AHEAD_MAX_NS: Final = 3500 * 10**9
"""How far a record's timestamp may be ahead of real time. This is just below the default of
`log.message.timestamp.after.max.ms`.
"""
__tracebackhide__ = True  # Hides these frames in pytest's tracebacks.


class ClientLoop(LoopThread):
    """A loop thread that belongs to one test or `with` block."""

    def __init__(self) -> None:
        self._pid = real_os.getpid()
        self._is_closed = False
        super().__init__()

    def submit(self, begin: Callable[[], Awaitable[T]]) -> Future[T]:
        """Await `begin()` in a task on this event loop, and return a future for the result.

        Raises RuntimeError if the loop is closed or was started by the parent of a forked process.
        """

        async def run() -> T:
            WALL_TIME_NS.set(_limit_clock_skew(WALL_TIME_NS.get()))
            return await begin()

        if self._is_closed:
            raise RuntimeError("this client is closed because its test or `with` block has ended")
        if real_os.getpid() != self._pid:
            raise RuntimeError(
                "this client was opened before a fork; open a new one in this process"
            )
        return super().submit(run)

    def close(self) -> None:
        """Cancel the remaining tasks and wait until the event loop is closed."""
        self._is_closed = True
        super().close()


def _limit_clock_skew(time_ns: Callable[[], int]) -> Callable[[], int]:
    """Wrap the clock that a producer uses to timestamp records, so that brokers accept the
    timestamps.

    The wrapper returns real time if the test has set its clock 3,500 seconds or more into the
    future.
    """

    def now_ns() -> int:
        seen_ns, real_ns = time_ns(), real_time_ns()
        return seen_ns if seen_ns - real_ns < _AHEAD_MAX_NS else real_ns

    return now_ns

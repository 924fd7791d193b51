"""Runs an event loop in a background thread, and lets other threads wait for its results."""

from __future__ import annotations

import asyncio
import socket
import threading
from collections.abc import Awaitable, Callable
from concurrent.futures import Future
from functools import partial
from typing import Any, Final, TypeVar

from minikafka.runtime.clock import WALL_TIME_NS
from minikafka.runtime.event_loop import SelectorLoop
from minikafka.runtime.unpatched import monotonic_s, real_os, real_time_ns, wait_until_done
from minikafka.testing.other_tools import has_green_threads, start_thread_beside_gevent

T = TypeVar("T")

_AHEAD_MAX_NS: Final = 3500 * 10**9
"""How far a record's timestamp may be ahead of real time. This is just below the default of
`log.message.timestamp.after.max.ms`.
"""
__tracebackhide__ = True  # Hides these frames in pytest's tracebacks.


class _RealTimeLoop(SelectorLoop):
    """An event loop whose timers use real time, even if the test has patched `time.monotonic`."""

    def time(self) -> float:
        return monotonic_s()

    async def getaddrinfo(self, host: Any, port: Any, **options: Any) -> Any:
        """Resolve a host name in the event loop's own thread.

        Under gevent, the executor's greenlets may fail to wake the loop (gevent/gevent#2213).
        """
        return socket.getaddrinfo(host, port, **options)


class ClientLoop:
    """An event loop that runs in a background thread until `close` is called.

    The thread is a real operating system thread, even under gevent.
    """

    def __init__(self) -> None:
        self._pid = real_os.getpid()
        self._is_closed = False
        self._ended: Future[None] = Future()
        started: Future[asyncio.AbstractEventLoop] = Future()
        self._thread = None
        if has_green_threads():
            start_thread_beside_gevent(partial(self._run, started))
        else:
            self._thread = threading.Thread(
                target=self._run, args=(started,), name="minikafka-client", daemon=True
            )
            self._thread.start()
        self._loop = result_of(started)

    @property
    def is_current(self) -> bool:
        """Whether the caller is running on this event loop, as a client's callbacks do."""
        return asyncio._get_running_loop() is self._loop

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
        return asyncio.run_coroutine_threadsafe(run(), self._loop)

    def close(self) -> None:
        """Cancel the remaining tasks and wait until the event loop is closed."""
        self._is_closed = True
        self._loop.call_soon_threadsafe(self._loop.stop)
        result_of(self._ended)
        if self._thread is not None and asyncio._get_running_loop() is None:
            self._thread.join()

    def _run(self, started: Future[asyncio.AbstractEventLoop]) -> None:
        try:
            # The loop is created here because gevent binds sockets and selectors to the thread that
            # creates them.
            with asyncio.Runner(loop_factory=_RealTimeLoop) as runner:
                started.set_result(runner.get_loop())
                runner.get_loop().run_forever()
        except OSError as error:  # The process has run out of file descriptors.
            if started.done():
                raise
            started.set_exception(error)
        finally:
            self._ended.set_result(None)


def result_of(future: Future[T]) -> T:
    """Block until the future is done, and return its result.

    Under gevent, other greenlets keep running during the wait. The wait does not trigger the
    blockbuster library, which forbids blocking calls in an event loop. That matters because a
    `ClientProxy` waits briefly for each call to start, even inside an event loop.
    """
    if not future.done():
        wait_until_done(future)
    return future.result()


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

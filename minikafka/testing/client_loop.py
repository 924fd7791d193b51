"""An event loop in a thread of its own, and waiting for it from other threads."""

from __future__ import annotations

import asyncio
import selectors
import socket
import threading
from collections.abc import Awaitable, Callable
from concurrent.futures import Future
from functools import partial
from typing import Any, Final, TypeVar

from minikafka.runtime.clock import WALL_TIME_NS
from minikafka.testing.other_tools import (
    has_green_threads,
    real_os,
    real_time_ns,
    start_thread_beside_gevent,
)
from minikafka.testing.timing import monotonic_s

T = TypeVar("T")

_AHEAD_MAX_NS: Final = 3500 * 10**9
"""Just below the default of `log.message.timestamp.after.max.ms`."""
__tracebackhide__ = True  # for pytest


class _RealTimeLoop(asyncio.SelectorEventLoop):
    """Its timers go by real time, whatever the test has done to `time.monotonic`."""

    def time(self) -> float:
        return monotonic_s()

    async def getaddrinfo(self, host: Any, port: Any, **options: Any) -> Any:
        """Without the executor, whose greenlets may not wake the loop (gevent/gevent#2213)."""
        return socket.getaddrinfo(host, port, **options)


class ClientLoop:
    """Owns the thread, which is one of the system even under gevent, from now until `close`."""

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
        """Whether the caller runs on this loop, as a hook of the client does."""
        return asyncio._get_running_loop() is self._loop

    def submit(self, begin: Callable[[], Awaitable[T]]) -> Future[T]:
        """Await `begin()` in a task. Raises RuntimeError if the loop would never get to it."""

        async def run() -> T:
            WALL_TIME_NS.set(_within_reach(WALL_TIME_NS.get()))
            return await begin()

        if self._is_closed:
            raise RuntimeError("this client is closed: its test, or its `with` block, has ended")
        if real_os.getpid() != self._pid:
            raise RuntimeError("this client belongs to the parent process: connect another")
        return asyncio.run_coroutine_threadsafe(run(), self._loop)

    def close(self) -> None:
        """Cancel what is left, and return when the loop is closed."""
        self._is_closed = True
        self._loop.call_soon_threadsafe(self._loop.stop)
        result_of(self._ended)
        if self._thread is not None and asyncio._get_running_loop() is None:
            self._thread.join()

    def _run(self, started: Future[asyncio.AbstractEventLoop]) -> None:
        try:
            # Made here: gevent's sockets and selectors belong to the thread that has made them.
            with asyncio.Runner(loop_factory=_RealTimeLoop) as runner:
                started.set_result(runner.get_loop())
                runner.get_loop().run_forever()
        except OSError as error:  # no file descriptors are left
            if started.done():
                raise
            started.set_exception(error)
        finally:
            self._ended.set_result(None)


def result_of(future: Future[T]) -> T:
    """Block until the future is done. Under gevent the other greenlets go on meanwhile.

    The wait is for a pipe, not a lock: gevent's locks serve threads badly, and blockbuster forbids
    waiting for one in an event loop, where a proxy must wait briefly for each call to begin.
    """
    if not future.done():
        readable, writable = real_os.pipe()

        def wake(_: object) -> None:
            real_os.write(writable, b".")  # a forked child may hold it open
            real_os.close(writable)
            real_os.close(readable)

        # A copy of our own, since `wake` may come before the wait, or long after it.
        own = real_os.dup(readable)
        try:
            future.add_done_callback(wake)
            with selectors.DefaultSelector() as selector:
                selector.register(own, selectors.EVENT_READ)
                while not selector.select():
                    continue
        finally:
            real_os.close(own)
    return future.result()


def _within_reach(time_ns: Callable[[], int]) -> Callable[[], int]:
    """A clock for timestamps: real time where the test's is so far ahead that brokers refuse it."""

    def now_ns() -> int:
        seen_ns, real_ns = time_ns(), real_time_ns()
        return seen_ns if seen_ns - real_ns < _AHEAD_MAX_NS else real_ns

    return now_ns

"""Runs an event loop in a background thread, and lets other threads wait for calls on it.

The SDK's blocking clients and the test kit are both built on this module
(docs/design/sdk.md#blocking-clients).
"""

import asyncio
import logging
import threading
from collections.abc import Awaitable, Callable, Coroutine
from concurrent.futures import Future
from contextlib import suppress
from functools import partial
from typing import Any

from minikafka.runtime.event_loop import SelectorLoop
from minikafka.runtime.threads import SimpleQueue, ThreadFuture, Waiter, result_of, start_thread
from minikafka.runtime.unpatched import monotonic_s

__tracebackhide__ = True  # Hides these frames in pytest's tracebacks.


class _BackgroundLoop(SelectorLoop):
    """An event loop that works with patched clocks, under gevent, and while Python is exiting."""

    def __init__(self) -> None:
        # asyncio logs its selector. A handler that writes to Kafka would wait for this very loop.
        def is_from_elsewhere(_: logging.LogRecord) -> bool:
            return threading.get_ident() != creator

        creator, logger = threading.get_ident(), logging.getLogger("asyncio")
        logger.addFilter(is_from_elsewhere)
        try:
            super().__init__()
        finally:
            logger.removeFilter(is_from_elsewhere)

    def time(self) -> float:
        return monotonic_s()

    def run_in_executor[*Ts, T](
        self, executor: Any, func: Callable[[*Ts], T], *args: *Ts
    ) -> asyncio.Future[T]:
        """Replace the default executor with one thread per call.

        That executor refuses work once the main thread has ended, and under gevent its greenlets
        may fail to wake the loop (gevent/gevent#2213).
        """
        if executor is not None:
            return super().run_in_executor(executor, func, *args)
        future: ThreadFuture[Any] = ThreadFuture()

        def work() -> None:
            if future.set_running_or_notify_cancel():
                future.complete_with(partial(func, *args))

        try:
            start_thread(work, "minikafka-call")
        except RuntimeError:  # The process has reached its limit of threads.
            work()
        return asyncio.wrap_future(future, loop=self)


class LoopThread:
    """An event loop that runs in a daemon thread until `close` is called."""

    def __init__(self) -> None:
        self._tasks: set[asyncio.Task[Any]] = set()
        self._ended: Future[None] = ThreadFuture()
        started: SimpleQueue[asyncio.AbstractEventLoop | OSError] = SimpleQueue()
        self._thread = start_thread(partial(self._run, started), "minikafka-client")
        if isinstance(loop := started.get(), OSError):
            raise loop
        self.loop = loop

    @property
    def is_current(self) -> bool:
        """Whether the caller is running on this event loop, as a client's callbacks do."""
        return asyncio._get_running_loop() is self.loop

    def submit[T](self, begin: Callable[[], Awaitable[T]]) -> Future[T]:
        """Await `begin()` in a new task, and return a future that can also cancel the task."""
        future: ThreadFuture[T] = self.new_future()

        async def run() -> T:
            return await begin()

        def finish(task: asyncio.Task[T]) -> None:
            if task.cancelled():
                future.cancel()
            else:
                future.complete_with(task.result)

        def start() -> None:
            task = self.spawn(run())
            task.add_done_callback(finish)
            self.on_cancel(future, task.cancel)

        self.loop.call_soon_threadsafe(start)
        return future

    def call[T](self, begin: Callable[[], Awaitable[T]]) -> T:
        """Await `begin()` in a new task, and block until it has finished."""
        return finish_call(self.submit(begin))

    def new_future(self) -> ThreadFuture[Any]:
        """Return a future that this loop will complete."""
        return ThreadFuture(self.new_waiter)

    def new_waiter(self) -> Waiter:
        return Waiter()

    def spawn[T](self, work: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
        """Start a task and keep it alive. This method must be called on the loop."""
        task = self.loop.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    def on_cancel(self, future: Future[Any], callback: Callable[[], object]) -> None:
        """Call `callback` on the loop if `future` is cancelled."""

        def check(done: Future[Any]) -> None:
            if done.cancelled() and not self.loop.is_closed():
                self.loop.call_soon_threadsafe(callback)

        future.add_done_callback(check)

    def close(self) -> None:
        """Cancel the remaining tasks and wait until the event loop is closed."""
        self.loop.call_soon_threadsafe(self.loop.stop)
        result_of(self._ended)
        if self._thread is not None and asyncio._get_running_loop() is None:
            self._thread.join()

    def _run(self, started: SimpleQueue[asyncio.AbstractEventLoop | OSError]) -> None:
        # The loop is created here because gevent binds sockets and selectors to the thread that
        # creates them.
        try:
            loop = _BackgroundLoop()
        except OSError as error:  # The process has run out of file descriptors.
            started.put(error)
            return
        try:
            with asyncio.Runner(loop_factory=lambda: loop):
                loop.call_soon(started.put, loop)
                _run_until_stopped(loop)
        finally:
            self._ended.set_result(None)


def _run_until_stopped(loop: asyncio.AbstractEventLoop) -> None:
    while True:
        try:
            return loop.run_forever()
        except (SystemExit, KeyboardInterrupt) as error:
            # If the thread ended, every caller would wait forever.
            message = "a callback cannot exit the program from the clients' background thread"
            loop.call_exception_handler({"message": message, "exception": error})


def finish_call[T](future: Future[T]) -> T:
    """Wait for a call's result. Cancel the call if Ctrl-C or a timeout interrupts the wait."""
    try:
        return result_of(future)
    finally:
        future.cancel()


class CallerTask:
    """One long-lived task that runs a thread's calls in order.

    The asyncio clients attribute open transactions and unfinished records to the calling task, so
    a thread must appear to them as the same task in every call.
    """

    def __init__(self, thread: LoopThread) -> None:
        self._thread = thread
        self._calls: asyncio.Queue[Callable[[], Awaitable[None]] | None] = asyncio.Queue()
        self._running: Future[Any] | None = None
        self._task: asyncio.Task[None] | None = None

    def call[T](
        self, begin: Callable[[], Awaitable[T]], wait: Callable[[Future[T]], T] = result_of
    ) -> T:
        """Await `begin()` after the earlier calls, and block in `wait` until it has finished.

        An interrupt at any point cancels the call, which could otherwise delay all later ones.
        """
        future = self._thread.new_future()
        try:
            self._thread.loop.call_soon_threadsafe(self._put, partial(self._perform, begin, future))
            return wait(future)
        finally:
            future.cancel()

    def end(self) -> None:
        """Let the task return when it has no more calls. A later call starts another task."""
        if not self._thread.loop.is_closed():
            self._thread.loop.call_soon_threadsafe(self._put, None)

    def _put(self, call: Callable[[], Awaitable[None]] | None) -> None:
        self._calls.put_nowait(call)
        if self._task is None or self._task.done():
            self._task = self._thread.spawn(self._serve())

    async def _serve(self) -> None:
        is_ending = False
        while not (is_ending and self._calls.empty()):
            if (call := await self._calls.get()) is None:
                is_ending = True
            else:
                await call()
            del call  # It may refer to an iterator whose end is detected by its finalizer.

    async def _perform[T](self, begin: Callable[[], Awaitable[T]], future: ThreadFuture[T]) -> None:
        assert self._task is not None, "calls must run in the task"
        if future.cancelled():
            return
        self._running = future
        self._thread.on_cancel(future, self._interrupt)
        with suppress(asyncio.CancelledError):
            await future.complete_from(begin)
        self._running = None
        future.cancel()
        self._task.uncancel()

    def _interrupt(self) -> None:
        if self._task is not None and self._running is not None and self._running.cancelled():
            self._task.cancel()

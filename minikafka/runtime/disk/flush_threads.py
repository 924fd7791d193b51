"""The threads that flush the files of logs side by side.

Flushes that wait at the same time share the file system's commit and the device's cache flush. A
*round* is a set of flushes whose end wakes the event loop once. Each round gets threads of its own,
so it never queues behind another round. See docs/design/log.md#flushing.
"""

import asyncio
import weakref
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from itertools import count
from queue import SimpleQueue
from threading import Lock, Thread
from time import monotonic
from typing import Any, Final

from minikafka.runtime.disk.hints import Hints

THREADS_PER_ROUND: Final = 16
_WAIT_PER_THREAD_S: Final = 0.004
"""A round gets a thread for each such amount of waiting. On a fast disk, more only cost time."""

Outcomes = list[Exception | None]


class _Flush:
    """A flush in progress. `running` is locked until it ends."""

    __slots__ = ("fd", "has_succeeded", "number", "running")

    def __init__(self, fd: int | None, number: int) -> None:
        self.fd = fd
        self.number = number
        self.has_succeeded = False
        self.running = Lock()
        self.running.acquire()


class FlushTurns:
    """Lets only one thread at a time flush a file.

    The kernel reports a failed write only once, so one of two overlapping flushes could succeed
    before the other's error is known.
    """

    __slots__ = ("_flushes", "_numbers")

    def __init__(self) -> None:
        self._flushes: dict[str, _Flush] = {}
        self._numbers = count()

    def run(
        self, path: str, fd: int | None, flush: Callable[..., None], *arguments: object
    ) -> None:
        """Call `flush` as soon as no other thread is flushing `path`. `fd` is the descriptor that
        it flushes, or None if it opens the path.

        Omit the call if another has begun and succeeded in the meantime. Many new logs share the
        flushes of their parent directory in this way. A flush of another descriptor does not count,
        because it may belong to a deleted file that had the same path.
        """
        own = _Flush(fd, asked := next(self._numbers))
        while (other := self._flushes.setdefault(path, own)) is not own:
            with other.running:
                if other.has_succeeded and other.number > asked and other.fd in (None, fd):
                    return
        try:
            own.number = next(self._numbers)
            flush(*arguments)
            own.has_succeeded = True
        finally:
            del self._flushes[path]
            own.running.release()


class _Round:
    """Calls `flush` for each of `targets`, in all the threads that call `work`.

    They first call `prepare` for the targets that must wait for a thread.
    """

    __slots__ = (
        "_flush",
        "_left",
        "_on_end",
        "_prepare",
        "_waiting",
        "_working",
        "busy_s",
        "outcomes",
    )

    def __init__(
        self,
        prepare: Callable[[Any], None],
        flush: Callable[[Any], None],
        targets: Sequence[Any],
        thread_count: int,
        on_end: Callable[[], object],
    ) -> None:
        self._prepare = prepare
        self._flush = flush
        # The threads share these iterators, which give each item to only one of them.
        self._waiting = iter(targets[thread_count:])
        self._left = iter(list(enumerate(targets)))
        self._working = iter(list(range(thread_count - 1, -1, -1)))
        self._on_end = on_end
        self.outcomes: Outcomes = [None] * len(targets)
        self.busy_s = 0.0

    def work(self) -> None:
        began_s = monotonic()
        for target in self._waiting:
            try:
                self._prepare(target)
            except Exception:  # noqa: BLE001  # This only saves time. The flush reports a failure.
                break
        for index, target in self._left:
            try:
                self._flush(target)
            except Exception as error:  # noqa: BLE001  # The caller receives it.
                self.outcomes[index] = error
        self.busy_s += monotonic() - began_s
        if not next(self._working):
            with suppress(RuntimeError):  # The event loop has been closed.
                self._on_end()


class FlushThreads:
    """Runs rounds of flushes. The threads start when they are needed, and are then reused.

    If the process cannot start a thread, rounds share the existing ones. Without any, the caller
    does the work itself.
    """

    def __init__(self, name: str, hints: Hints) -> None:
        self._name = name
        self._hints = hints
        self._queue: SimpleQueue[_Round | None] = SimpleQueue()
        self._threads: list[Thread] = []
        self._busy_count = 0
        self._flush_s = _WAIT_PER_THREAD_S  # This is a moving average.
        # For each running round, these are the futures of `wait_for_rounds`.
        self._waiting: dict[object, list[asyncio.Future[Outcomes]]] = {}
        weakref.finalize(self, _stop, self._queue, self._threads)

    def start(
        self,
        prepare: Callable[[Any], None],
        flush: Callable[[Any], None],
        targets: Sequence[Any],
        release: Callable[[], None],
    ) -> asyncio.Future[Outcomes]:
        """Start a round that calls `flush` for each target, and return a future with each call's
        exception or None. `release` runs on the loop at the end, even if the future is cancelled.

        `prepare` is called ahead of `flush` if a target has to wait for a thread.
        """
        loop = asyncio.get_running_loop()
        size = len(targets)
        width = min(size, 1 + int(size * self._flush_s / _WAIT_PER_THREAD_S), THREADS_PER_ROUND)
        if len(self._threads) < self._busy_count + width:
            self._grow(self._busy_count + width)
        ended: asyncio.Future[Outcomes] = loop.create_future()

        def end() -> None:
            self._busy_count -= width
            self._flush_s += (started.busy_s / size - self._flush_s) / 4
            for each in (ended, *self._waiting.pop(ended)):
                if not each.done():
                    each.set_result(started.outcomes)
            release()

        started = _Round(prepare, flush, targets, width, partial(loop.call_soon_threadsafe, end))
        self._waiting[ended] = []
        self._busy_count += width
        for _ in range(width):
            if self._threads:
                self._queue.put(started)
            else:
                started.work()
        return ended

    async def wait_for_rounds(self) -> None:
        """Wait until the rounds that have already started have ended."""
        for ended in list(self._waiting):
            if (waiting := self._waiting.get(ended)) is not None:
                waiting.append(asyncio.get_running_loop().create_future())
                await waiting[-1]

    def _grow(self, thread_count: int) -> None:
        try:
            while len(self._threads) < thread_count:
                thread = Thread(target=_serve, args=(self._queue,), name=self._name, daemon=True)
                thread.start()
                self._threads.append(thread)
        except RuntimeError as error:
            self._hints.failed(f"the thread {self._name}", error)

    def close(self) -> None:
        """Block until all flushes have ended, and stop the threads."""
        _stop(self._queue, self._threads)
        while self._threads:
            self._threads.pop().join()


def _serve(queue: SimpleQueue[_Round | None]) -> None:
    while (started := queue.get()) is not None:
        started.work()
        del started  # An idle thread must not keep its disk from being collected.


def _stop(queue: SimpleQueue[_Round | None], threads: Sequence[Thread]) -> None:
    for _ in threads:
        queue.put(None)

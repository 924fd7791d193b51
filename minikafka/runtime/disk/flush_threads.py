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
from queue import Empty, SimpleQueue
from threading import Lock, Thread, current_thread
from typing import Any, Final

from minikafka.runtime.disk.hints import Hints

THREADS_PER_ROUND: Final = 16
IDLE_S: Final = 60.0
"""A thread ends when it has had no work for this long."""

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
    """Calls `flush` for each of `targets`, in all the threads that call `work`."""

    __slots__ = ("_flush", "_left", "_on_end", "_working", "outcomes")

    def __init__(
        self,
        flush: Callable[[Any], None],
        targets: Sequence[Any],
        thread_count: int,
        on_end: Callable[[], object],
    ) -> None:
        self._flush = flush
        # The threads share these iterators, which give each item to only one of them.
        self._left = iter(list(enumerate(targets)))
        self._working = iter(list(range(thread_count - 1, -1, -1)))
        self._on_end = on_end
        self.outcomes: Outcomes = [None] * len(targets)

    def work(self) -> None:
        for index, target in self._left:
            try:
                self._flush(target)
            except Exception as error:  # noqa: BLE001  # The caller receives it.
                self.outcomes[index] = error
        if not next(self._working):
            with suppress(RuntimeError):  # The event loop has been closed.
                self._on_end()


class _Pool:
    """What the threads share with their owner, which they must not keep from being collected.

    `lock` guards `threads`, and each increase of `busy_count`, the number of threads that the
    running rounds need.
    """

    __slots__ = ("busy_count", "lock", "queue", "threads")

    def __init__(self) -> None:
        self.queue: SimpleQueue[_Round | None] = SimpleQueue()
        self.threads: list[Thread] = []
        self.busy_count = 0
        self.lock = Lock()

    def serve(self) -> None:
        while True:
            try:
                if (started := self.queue.get(timeout=IDLE_S)) is None:
                    return
            except Empty:
                with self.lock:
                    if len(self.threads) > self.busy_count and current_thread() in self.threads:
                        self.threads.remove(current_thread())
                        return
            else:
                started.work()
                del started  # It refers to the owner.


class FlushThreads:
    """Runs rounds of flushes. The threads start when they are needed, and end when they are idle.

    With `is_serial`, there is at most one, so the rounds run in the order of their starts. If the
    process cannot start a thread, rounds share the existing ones. Without any, the caller does the
    work itself.
    """

    def __init__(self, name: str, hints: Hints, *, is_serial: bool = False) -> None:
        self._name = name
        self._hints = hints
        self._is_serial = is_serial
        self._pool = _Pool()
        # For each running round, these are the futures of `wait_for_rounds`.
        self._waiting: dict[object, list[asyncio.Future[Outcomes]]] = {}
        weakref.finalize(self, _abandon, self._pool)

    def start(
        self,
        flush: Callable[[Any], None],
        targets: Sequence[Any],
        release: Callable[[], None] = lambda: None,
    ) -> asyncio.Future[Outcomes]:
        """Start a round that calls `flush` for each target, and return a future with each call's
        exception or None. `release` runs on the loop at the end, even if the future is cancelled.
        """
        loop, pool = asyncio.get_running_loop(), self._pool
        width = min(len(targets), THREADS_PER_ROUND)
        with pool.lock:
            pool.busy_count += width
            self._grow(1 if self._is_serial else pool.busy_count)
        ended: asyncio.Future[Outcomes] = loop.create_future()

        def end() -> None:
            pool.busy_count -= width
            for each in (ended, *self._waiting.pop(ended)):
                if not each.done():
                    each.set_result(started.outcomes)
            release()

        started = _Round(flush, targets, width, partial(loop.call_soon_threadsafe, end))
        self._waiting[ended] = []
        for _ in range(width):
            if pool.threads:
                pool.queue.put(started)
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
            while len(self._pool.threads) < thread_count:
                thread = Thread(target=self._pool.serve, name=self._name, daemon=True)
                thread.start()
                self._pool.threads.append(thread)
        except RuntimeError as error:
            self._hints.failed(f"the thread {self._name}", error)

    def close(self) -> None:
        """Block until all flushes have ended, and stop the threads."""
        with self._pool.lock:
            threads, self._pool.threads = self._pool.threads, []
        for _ in threads:
            self._pool.queue.put(None)
        for thread in threads:
            thread.join()


def _abandon(pool: _Pool) -> None:
    """Let the threads of a collected owner end. This may interrupt one that holds the lock."""
    for _ in list(pool.threads):
        pool.queue.put(None)

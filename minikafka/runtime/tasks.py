"""Supervised asyncio tasks. Every task has an owner, and every failure is reported to it."""

import asyncio
from collections.abc import Awaitable, Callable, Coroutine
from contextlib import suppress
from contextvars import Context
from typing import Any

from minikafka.runtime.retries import RetryDelay

_LONGEST_RETRY_S = 2.0


async def yield_to_loop() -> None:
    """Let all other ready callbacks and tasks run once. Call this between steps of long work."""
    loop = asyncio.get_running_loop()
    turned: asyncio.Future[None] = loop.create_future()
    loop.call_soon(_complete, turned)
    await turned


async def let_loop_poll() -> None:
    """Yield for one event loop iteration, at half the cost of `yield_to_loop`.

    Callbacks that other tasks schedule in the meantime may run after the caller resumes.
    """
    await asyncio.sleep(0)


def _complete(turned: asyncio.Future[None]) -> None:
    if not turned.done():
        turned.set_result(None)


def call_in_loop(loop: asyncio.AbstractEventLoop, callback: Callable[[], object]) -> None:
    """Call `callback` now, or schedule it on `loop` if that loop is running in another thread."""
    if loop.is_running() and asyncio._get_running_loop() is not loop:
        loop.call_soon_threadsafe(callback)
    else:
        callback()


def _close(awaitable: object) -> None:
    if isinstance(awaitable, Coroutine):
        awaitable.close()


class Scope:
    """Owns the tasks of one component, reports their failures, and cancels them on close.

    The scope holds strong references to its tasks. When a task raises an exception other than its
    own cancellation, the event loop calls `on_failure(name, exception)`. The other tasks keep
    running, and the owner decides how to react. Each task starts with a copy of `context`, or by
    default a copy of the spawning code's context.

    A failure that the owner cannot survive goes to `on_fatal`, which defaults to `on_failure`.
    """

    __slots__ = ("_closed", "_on_failure", "_tasks", "context", "name", "on_fatal")

    def __init__(
        self,
        name: str,
        on_failure: Callable[[str, BaseException], None],
        context: Context | None = None,
    ) -> None:
        self.name = name
        self.context = context
        self._on_failure = self.on_fatal = on_failure
        # Use a dict for a deterministic order. Tasks hash by identity, so a set's order would vary.
        self._tasks: dict[asyncio.Task[Any], object] = {}
        self._closed = False

    def __len__(self) -> int:
        return len(self._tasks)

    def spawn(
        self, coroutine: Coroutine[Any, Any, Any], name: str, *, awaits: object = None
    ) -> asyncio.Task[Any]:
        """Start `coroutine` as a supervised task, and return the task.

        `name` appears in failure reports. The task starts running only after this call returns,
        even with an eager task factory, so the caller can record it first. `awaits` is an optional
        inner coroutine that `coroutine` would await. It is closed if the task never starts. Raises
        `RuntimeError` after `close` has been called.
        """
        if self._closed:
            coroutine.close()
            _close(awaits)
            raise RuntimeError(f"scope {self.name} is closed, so task {name} cannot start")
        loop, name = asyncio.get_running_loop(), f"{self.name}/{name}"
        work = (
            coroutine
            if loop.get_task_factory() is None
            else self._start_after_registration(coroutine)
        )
        context = None if self.context is None else self.context.copy()
        task = loop.create_task(work, name=name, context=context)
        self._tasks[task] = awaits
        if work is not coroutine:
            # The coroutine may never have started.
            task.add_done_callback(lambda _: coroutine.close())
        task.add_done_callback(self._ended)
        return task

    def spawn_vital(self, coroutine: Coroutine[Any, Any, Any], name: str) -> asyncio.Task[Any]:
        """Like `spawn`, but report an exception to `on_fatal`."""

        async def run() -> None:
            try:
                await coroutine
            except Exception as error:  # noqa: BLE001  # The owner stops.
                self.on_fatal(f"{self.name}/{name}", error)

        return self.spawn(run(), name, awaits=coroutine)

    def keep_running(self, work: Callable[[], Awaitable[object]], name: str) -> asyncio.Task[Any]:
        """Await `work()` in a new task until it returns. After an exception, which is reported to
        `on_failure`, call it again with backoff.
        """

        async def run() -> None:
            delay = RetryDelay(_LONGEST_RETRY_S)
            while True:
                try:
                    await work()
                    return
                except Exception as error:  # noqa: BLE001  # The work must go on.
                    # Even the report can fail while memory is short.
                    with suppress(MemoryError):
                        self._on_failure(f"{self.name}/{name}", error)
                if self._closed:
                    return
                await asyncio.sleep(delay.next_s())

        return self.spawn(run(), name)

    async def _start_after_registration(self, coroutine: Coroutine[Any, Any, Any]) -> Any:
        if asyncio.current_task() not in self._tasks:
            await let_loop_poll()
        return await coroutine

    async def close(self) -> None:
        """Cancel all supervised tasks except the calling task, and wait for them to finish.

        Exceptions from the tasks are passed to the `on_failure` callback.
        """
        self._closed = True
        tasks = [task for task in self._tasks if task is not asyncio.current_task()]
        for task in tasks:
            task.cancel()
        if tasks:
            await asyncio.wait(tasks)

    def _ended(self, task: asyncio.Task[Any]) -> None:
        awaits = self._tasks.pop(task, None)
        if task.cancelled():
            _close(awaits)
        else:
            failure = task.exception()
            if failure is not None:
                self._on_failure(task.get_name(), failure)

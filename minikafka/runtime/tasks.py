"""Supervised tasks: no task without an owner, no failure without a report."""

import asyncio
from collections.abc import Callable, Coroutine
from contextvars import Context
from typing import Any


async def yield_to_loop() -> None:
    """Let everything else that is ready run once; long work does so between its slices."""
    loop = asyncio.get_running_loop()
    turned: asyncio.Future[None] = loop.create_future()
    loop.call_soon(_complete, turned)
    await turned


async def let_loop_poll() -> None:
    """The same at half the price: what the others schedule meanwhile may come after the caller."""
    await asyncio.sleep(0)


def _complete(turned: "asyncio.Future[None]") -> None:
    if not turned.done():
        turned.set_result(None)


def call_in_loop(loop: asyncio.AbstractEventLoop, callback: Callable[[], object]) -> None:
    """Call it now, or soon if the loop is running in another thread."""
    if loop.is_running() and asyncio._get_running_loop() is not loop:
        loop.call_soon_threadsafe(callback)
    else:
        callback()


def _close(awaitable: object) -> None:
    if isinstance(awaitable, Coroutine):
        awaitable.close()


async def fail_with(error: Exception) -> None:
    """Raise `error`. As a task, it reports to the owner of its scope what failed outside of one."""
    raise error


class Scope:
    """Owns the tasks of one host: strong references, failures told at once, an end that waits.

    `on_failure(name, exception)` is called from the loop when a task ends with an exception other
    than its own cancellation. The scope itself goes on: what a failure means is the owner's matter.
    Each task begins with a copy of `context`, or without one with that of whoever spawns it.
    """

    __slots__ = ("_closed", "_on_failure", "_tasks", "context", "name")

    def __init__(
        self,
        name: str,
        on_failure: Callable[[str, BaseException], None],
        context: Context | None = None,
    ) -> None:
        self.name = name
        self.context = context
        self._on_failure = on_failure
        # A dict: tasks hash by identity, and an order that differs each run is no order.
        self._tasks: dict[asyncio.Task[Any], object] = {}
        self._closed = False

    def __len__(self) -> int:
        return len(self._tasks)

    def spawn(
        self, coroutine: Coroutine[Any, Any, Any], name: str, *, awaits: object = None
    ) -> asyncio.Task[Any]:
        """Start a task; `name` appears in reports. RuntimeError once the scope is closed.

        It begins after this call, also under an eager task factory: the caller can note it first.
        `awaits` is what `coroutine` was handed to await: it is closed if the task never begins.
        """
        if self._closed:
            coroutine.close()
            _close(awaits)
            raise RuntimeError(f"scope {self.name} is closed, {name} cannot start")
        loop, name = asyncio.get_running_loop(), f"{self.name}/{name}"
        work = coroutine if loop.get_task_factory() is None else self._once_noted(coroutine)
        if self.context is None:
            task = loop.create_task(work, name=name)
        else:  # not `context=`, which older task factories do not take
            task = self.context.copy().run(loop.create_task, work, name=name)
        self._tasks[task] = awaits
        if work is not coroutine:
            task.add_done_callback(lambda _: coroutine.close())  # it may never have begun
        task.add_done_callback(self._ended)
        return task

    async def _once_noted(self, coroutine: Coroutine[Any, Any, Any]) -> Any:
        if asyncio.current_task() not in self._tasks:
            await let_loop_poll()
        return await coroutine

    async def close(self) -> None:
        """Cancel every task and wait until all have ended; failures on the way are reported."""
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

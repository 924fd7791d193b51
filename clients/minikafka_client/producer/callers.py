"""Tells the methods that act on a transaction which task has called them.

Python 3.11's `asyncio.wait_for` runs each call in a new task, so the running task does not show
that a commit repeats one that has timed out.
"""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine
from contextvars import ContextVar
from typing import Any, Final, cast
from weakref import ref

from minikafka_client.method_proxy import M, MethodProxy

Caller = asyncio.Task[Any] | None

CALLER: Final[ContextVar[Caller]] = ContextVar("caller", default=None)
CALLERS_IN_CONTEXT: Final[ContextVar[frozenset[ref[Caller]]]] = ContextVar(
    "callers", default=frozenset()
)
"""The running task and those that have started it, as far as they had called `note_caller`."""


def note_caller() -> Caller:
    """Return the running task, and make it known to the tasks that it starts from now on."""
    task = asyncio.current_task() if asyncio._get_running_loop() else None
    if task is not None and ref(task) not in (known := CALLERS_IN_CONTEXT.get()):
        CALLERS_IN_CONTEXT.set(frozenset([ref(task), *(each for each in known if each())]))
    return task


def sets_caller(method: M) -> M:
    """Set `CALLER` to the task that has called an async method, while that method runs."""
    return cast("M", _SetsCaller(method))


class _SetsCaller(MethodProxy):
    def __call__(self, /, *arguments: Any, **keywords: Any) -> Coroutine[Any, Any, Any]:
        self._method(*arguments, **keywords).close()  # This checks the arguments.
        caller = note_caller()

        async def run() -> Any:
            CALLER.set(caller or asyncio.current_task())
            try:
                return await self._method(*arguments, **keywords)
            finally:
                CALLER.set(None)

        run.__qualname__ = self._method.__qualname__  # The "never awaited" warning shows this name.
        return run()

"""Turns the test kit's blocking calls into coroutines, for asyncio and for trio (under anyio)."""

import sys
import threading
from collections.abc import Callable, Coroutine
from contextvars import ContextVar, copy_context
from functools import partial
from typing import Any, Concatenate

_ABANDONED: ContextVar[threading.Event] = ContextVar("abandoned")
__tracebackhide__ = True  # Hides these frames in pytest's tracebacks.


def running_library() -> str | None:
    """Return "asyncio" or "trio" if that library's event loop runs in this thread, or else None.

    This function does not import either library.
    """
    probes = (("asyncio", "asyncio", "get_running_loop"), ("trio", "trio.lowlevel", "current_task"))
    for library, module, function in probes:
        try:
            getattr(sys.modules[module], function)()
        except KeyError, RuntimeError:
            continue
        return library
    return None


async def in_thread[T](call: Callable[[], T]) -> T:
    """Run a blocking call in a worker thread, so that the caller's event loop keeps running."""
    abandoned, context = threading.Event(), copy_context()
    context.run(_ABANDONED.set, abandoned)
    if running_library() == "trio":
        running = sys.modules["trio"].to_thread.run_sync(context.run, call, abandon_on_cancel=True)
    else:
        running = sys.modules["asyncio"].to_thread(context.run, call)
    try:
        result: T = await running
    finally:
        abandoned.set()
    return result


def is_abandoned() -> bool:
    """Return whether the current code runs in a worker thread on behalf of an async task that has
    been cancelled and no longer waits for the result.
    """
    abandoned = _ABANDONED.get(None)
    return abandoned is not None and abandoned.is_set()


def awaitable[**P, T](
    method: Callable[Concatenate[Any, P], T],
) -> Callable[Concatenate[Any, P], Coroutine[Any, Any, T]]:
    """Wrap a blocking method as a coroutine method of a wrapper class. The coroutine runs `method`
    in a worker thread, on the object in the wrapper's `blocking` attribute.
    """

    async def call(self: Any, /, *arguments: P.args, **options: P.kwargs) -> T:
        return await in_thread(partial(method, self.blocking, *arguments, **options))

    call.__name__, call.__doc__ = method.__name__, method.__doc__
    return call

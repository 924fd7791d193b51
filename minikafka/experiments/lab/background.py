"""Runs a coroutine beside its caller, or protects it from the caller's cancellation."""

import asyncio
from collections.abc import AsyncIterator, Coroutine
from contextlib import asynccontextmanager
from typing import Any

from minikafka.runtime.tasks import Scope


@asynccontextmanager
async def in_background(work: Coroutine[Any, Any, object]) -> AsyncIterator[asyncio.Task[object]]:
    """Run `work` during the block and cancel it afterwards. If it has failed, raise its error."""
    failures: list[BaseException] = []
    scope = Scope("experiment", lambda _name, error: failures.append(error))
    try:
        yield scope.spawn(work, "background")
    finally:
        await scope.close()
    if failures:
        raise failures[0]


async def uninterrupted(work: Coroutine[Any, Any, object], grace_s: float) -> None:
    """Run `work`, and delay any cancellation of the caller until it has finished.

    Raises TimeoutError if `work` is still running `grace_s` after the caller was first cancelled.
    If the caller was cancelled before the call, the time counts from the call.
    """
    caller = asyncio.current_task()
    assert caller is not None, "this coroutine must run in an asyncio task"
    cancellation, timer = None, None
    async with in_background(work) as task:
        while not task.done():
            if caller.cancelling() and timer is None:
                timer = task.get_loop().call_later(grace_s, task.cancel)
            try:
                await asyncio.wait([task])
            except asyncio.CancelledError as error:
                cancellation = error
    if task.cancelled():
        raise TimeoutError(f"there was no response within {grace_s:g} s of the interruption")
    if cancellation is not None:
        raise cancellation

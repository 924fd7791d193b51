"""Runs a client's background tasks and cancels them when the client is closed."""

import asyncio
import logging
from collections.abc import Callable, Coroutine
from contextvars import copy_context
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from minikafka.runtime.tasks import Scope
from minikafka_client.errors import ClientError, Closed, NotConnected
from minikafka_client.options.calls import ExplainsMethods

logger = logging.getLogger("minikafka_client")

_RESTART_AFTER_S: Final = 0.1
"""The delay before a cancelled task restarts. If the program is exiting, its loop stops first."""


class Lifetime:
    """Holds a client's background tasks, and records whether the client has been closed.

    Background tasks serve all callers, so they do not inherit any caller's context variables.
    """

    def __init__(self) -> None:
        self.closed = False
        self.scope = Scope("minikafka-client", _task_failed, copy_context())

    def spawn[T](self, coroutine: Coroutine[Any, Any, T], name: str) -> asyncio.Task[T]:
        """Start a background task. Raise Closed if the client is closed."""
        if self.closed:
            coroutine.close()
            raise Closed("the client is closed")
        return self.scope.spawn(coroutine, name)

    def spawn_restartable(self, work: Callable[[], Coroutine[Any, Any, None]], name: str) -> None:
        """Run `work()` in the background, and again if the application cancels all tasks.

        Do nothing if the client is closed.
        """
        if not self.closed:
            start = partial(self.spawn_restartable, work, name)
            spawn_essential(self.scope, lambda _: self.restart_later(start), work(), name)

    def restart_later(self, start: Callable[[], None]) -> None:
        """Schedule `start`, which replaces a cancelled task, unless the client is closed."""
        if not self.closed:
            asyncio.get_running_loop().call_later(_RESTART_AFTER_S, start)

    async def shared_result[T](self, task: asyncio.Task[T]) -> T:
        """Wait like `shared_result`, but let the caller retry if the client is still open."""
        try:
            return await shared_result(task)
        except Closed:
            if self.closed:
                raise
            raise NotConnected(f"the task {task.get_name()} was cancelled") from None


def spawn_essential(
    scope: Scope, on_cancelled: Callable[[str], None], work: Coroutine[Any, Any, None], name: str
) -> asyncio.Task[None]:
    """Start a background task that the client cannot work without.

    If the task is cancelled, `on_cancelled` is called with the task's name. The client can then
    fail instead of hanging when the application cancels all tasks.
    """

    def on_done(task: asyncio.Task[None]) -> None:
        if task.cancelled():
            on_cancelled(name)

    task = scope.spawn(work, name)
    task.add_done_callback(on_done)
    return task


def check_loop(loop: asyncio.AbstractEventLoop) -> None:
    """Raise ClientError if a client that was started on `loop` is used from another loop or thread.

    Such a call would hang, or after a fork would write to sockets shared with the parent process.
    """
    running = asyncio._get_running_loop()
    if running is not loop and (running is not None or loop.is_running() or loop.is_closed()):
        raise ClientError(
            "the client belongs to the event loop that started it: from threads, use the clients "
            "in minikafka_client.blocking, or make the call inside an async function that you pass "
            "to asyncio.run_coroutine_threadsafe; for another loop or after a fork, create a new "
            "client"
        )


class AsyncContext(ExplainsMethods):
    """Explains the mistake of using `with`. Type checkers still report it, too."""

    if not TYPE_CHECKING:

        def __enter__(self):
            raise _needs_async("with")

        def __exit__(self, *_):
            raise _needs_async("with")


class AsyncIteration:
    """Explains the mistake of using `for`."""

    if not TYPE_CHECKING:
        # `for` falls back to this method. With `__iter__`, frameworks that accept both kinds of
        # iterable could take the object for a synchronous one.
        def __getitem__(self, _):
            raise _needs_async("for")


def _needs_async(statement: str) -> TypeError:
    return TypeError(
        f"this client is for asyncio and needs `async {statement}`: in synchronous code, import "
        "the client from minikafka_client.blocking"
    )


async def shared_result[T](task: asyncio.Task[T]) -> T:
    """Wait for a task that several callers share, and return its result.

    Cancelling one caller does not cancel the task. Raise the task's exception, or Closed if the
    task itself was cancelled.
    """
    await asyncio.wait([task])
    if task.cancelled():
        raise Closed("the client was closed")
    return task.result()


def _task_failed(name: str, failure: BaseException) -> None:
    # A ClientError needs no log line, because it is raised in the callers that await the task.
    if not isinstance(failure, ClientError):
        logger.error("%s failed", name, exc_info=failure)

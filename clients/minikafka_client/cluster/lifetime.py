"""The background tasks of a client, which all end when it is closed."""

import asyncio
import logging
from collections.abc import Coroutine
from contextvars import copy_context
from typing import Any, TypeVar

from minikafka.runtime.tasks import Scope
from minikafka_client.errors import ClientError, Closed

T = TypeVar("T")

logger = logging.getLogger("minikafka_client")


class Lifetime:
    """Owns the client's task scope, and knows whether the client is closed.

    Its tasks serve all callers, so they get the context variables of none of them.
    """

    def __init__(self) -> None:
        self.closed = False
        self.scope = Scope("minikafka-client", _task_failed, copy_context())

    def spawn(self, coroutine: Coroutine[Any, Any, T], name: str) -> asyncio.Task[T]:
        """Start a task. Raises Closed."""
        if self.closed:
            coroutine.close()
            raise Closed("the client is closed")
        return self.scope.spawn(coroutine, name)


def check_loop(loop: asyncio.AbstractEventLoop) -> None:
    """Raises ClientError unless the caller may touch a client that was started on this loop.

    Elsewhere it would wait for ever, or write into sockets that it shares with its parent process.
    """
    running = asyncio._get_running_loop()
    if running is not loop and (running is not None or loop.is_running() or loop.is_closed()):
        raise ClientError(
            "the client belongs to the event loop that started it: from another thread go through "
            "asyncio.run_coroutine_threadsafe; for another loop or after a fork make a new client"
        )


async def shared_result(task: asyncio.Task[T]) -> T:
    """Await a task without passing a cancellation on to it. Raises what it raised, or Closed."""
    await asyncio.wait([task])
    if task.cancelled():
        raise Closed("the client was closed")
    return task.result()


def _task_failed(name: str, failure: BaseException) -> None:
    # A ClientError is raised in whoever awaits the task.
    if not isinstance(failure, ClientError):
        logger.error("%s failed", name, exc_info=failure)

"""Runs a service in a background task for the duration of an `async with` block."""

import asyncio
import contextlib
import sys
from collections.abc import Callable, Coroutine
from typing import Any

from minikafka.runtime.tasks import Scope


class Lifespan:
    """Runs a service in a background task, and makes sure that the task ends with the service's
    `async with` block.

    `serve` is the coroutine that runs the service. It returns after `stop` is called, or raises an
    exception if the service fails.
    """

    def __init__(self, serve: Coroutine[Any, Any, None], stop: Callable[[], None]) -> None:
        self._stop = stop
        # The scope need not report a failure, because `close` raises it.
        self._scope = Scope("minikafka-service", lambda *_: None)
        self._task = self._scope.spawn(serve, "lifespan")

    async def wait_until(self, started: asyncio.Future[None]) -> None:
        """Wait until the service has started, or raise the error that prevented it from starting.

        If the calling task is cancelled, shut the service down before propagating the cancellation.
        """
        try:
            await asyncio.wait([started, self._task], return_when=asyncio.FIRST_COMPLETED)
        except asyncio.CancelledError:
            await self.close()
            raise
        if not started.done():
            await self.close()

    async def close(self) -> None:
        """Shut the service down gracefully. If the service has failed, raise its error.

        If the calling task is cancelled, the cancellation is postponed until the shutdown is
        complete. The service's shutdown timeouts limit how long that takes.
        """
        self._stop()
        cancellation = None
        with _anyio_shield():
            while not self._task.done():
                try:
                    await asyncio.wait([self._task])
                except asyncio.CancelledError as error:
                    cancellation = error
        if not self._task.cancelled():
            self._task.result()
        if cancellation is not None:
            raise cancellation


def _anyio_shield() -> contextlib.AbstractContextManager[object]:
    """Return a context manager that shields a block from anyio's cancel scopes, if anyio is in use.

    A cancelled scope cancels its task again in every iteration of the event loop. Without the
    shield, a task that waits inside such a scope would keep a CPU core busy.
    """
    anyio = sys.modules.get("anyio")
    return contextlib.nullcontext() if anyio is None else anyio.CancelScope(shield=True)

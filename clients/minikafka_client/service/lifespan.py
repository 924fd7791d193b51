"""Runs a service in a background task for the duration of an `async with` block."""

from __future__ import annotations

import asyncio
import contextlib
import sys
from collections.abc import Callable, Coroutine
from typing import Any

from minikafka.runtime.tasks import Scope


class Lifespan:
    """Owns the task that runs a service, and makes sure that the task does not outlive the block.

    `serve` runs the service until `stop` is called, and raises the error that has ended it, if any.
    """

    def __init__(self, serve: Coroutine[Any, Any, None], stop: Callable[[], None]) -> None:
        self._stop = stop
        # The scope need not report a failure, because `close` raises it.
        self._scope = Scope("minikafka-service", lambda *_: None)
        self._task = self._scope.spawn(serve, "lifespan")

    async def wait_until(self, started: asyncio.Future[None]) -> None:
        """Wait until the service has started, or raise the error that prevented it from starting.

        If the caller is cancelled, stop the service first.
        """
        try:
            await asyncio.wait([started, self._task], return_when=asyncio.FIRST_COMPLETED)
        except asyncio.CancelledError:
            await self.close()
            raise
        if not started.done():
            await self.close()

    async def close(self) -> None:
        """Shut the service down gracefully, and raise the error that has ended it, if any.

        A cancellation of the caller is postponed until the shutdown is complete. The service's own
        timeouts limit that wait.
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

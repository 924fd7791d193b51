"""Runs the application's rebalance hooks, which may raise, hang, commit or close the consumer."""

import asyncio
from collections.abc import Awaitable, Callable
from contextvars import ContextVar
from typing import Final

from minikafka.runtime.tasks import Scope
from minikafka_client.callbacks import call_hook
from minikafka_client.errors import ClientError, Timeout
from minikafka_client.fetched import TopicPartition

RebalanceHook = Callable[[list[TopicPartition]], Awaitable[object] | None]
"""The type of `on_assigned`, `on_revoked` and `on_lost`: a plain or async function that takes a
list of partitions.
"""

# This is a context variable so that the tasks that a hook starts inherit it.
_CALL: Final[ContextVar[object]] = ContextVar("rebalance_hook_call", default=None)
_UNWIND_S: Final = 0.05


class HookTimeout(Timeout):
    """A rebalance hook was cancelled because it exceeded its time limit."""

    retriable = False


class QueuedHook:
    """A hook that waits for a busy thread. Its time limit begins when it sets `started`."""

    def __init__(self, hook: RebalanceHook) -> None:
        self._hook = hook
        self.started = asyncio.Event()
        self.was_interrupted = False
        """Whether an exception such as KeyboardInterrupt ended the latest call."""

    def __call__(self, partitions: list[TopicPartition]) -> Awaitable[object] | None:
        return self._hook(partitions)


class HookRunner:
    """Runs the application's rebalance hooks one at a time, each in a separate task."""

    def __init__(self) -> None:
        # This scope is never closed, so that a hook that ignores cancellation cannot block the
        # consumer's `close`. Failures need no callback, because `run` returns them.
        self._scope = Scope("minikafka-consumer", lambda name, failure: None)
        self._running: object = None

    @property
    def is_caller(self) -> bool:
        """Whether the calling code is part of the running rebalance hook or of a task that it
        started.
        """
        return self._running is not None and _CALL.get() is self._running

    async def run(
        self,
        name: str,
        hook: RebalanceHook | None,
        partitions: list[TopicPartition],
        timeout_s: float,
    ) -> BaseException | None:
        """Run a rebalance hook, and return the exception that it raised, or None if it succeeded.

        If the hook takes longer than `timeout_s`, cancel it and return a HookTimeout error.
        """
        if hook is None:
            return None
        self._running = object()
        task = self._scope.spawn(self._call(hook, list(partitions)), name)
        try:
            if isinstance(hook, QueuedHook):
                hook.started.clear()
                await hook.started.wait()
            in_time, _ = await asyncio.wait([task], timeout=timeout_s)
        finally:
            if task.cancel():
                await asyncio.wait([task], timeout=_UNWIND_S)
            self._running = None
        if not in_time:
            return HookTimeout(
                f"{name} was cancelled after {timeout_s:.3g} s: shorten it, or raise "
                "rebalance_timeout_ms (close_timeout_ms if the consumer was closing)"
            )
        return ClientError(f"{name} was cancelled") if task.cancelled() else task.exception()

    async def _call(self, hook: RebalanceHook, partitions: list[TopicPartition]) -> None:
        _CALL.set(self._running)
        await call_hook(hook, partitions)

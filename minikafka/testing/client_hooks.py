"""Runs the plain hooks of a synchronous test's consumer outside its event loop.

As in the SDK's blocking consumer, a hook runs in the thread that reads or closes the consumer, and
its calls of any client block until they are done. A test must not hold up its group while it does
something else, so a hook that no such thread takes promptly runs in a thread of its own.
"""

import inspect
from collections.abc import Awaitable, Callable
from concurrent.futures import Future
from functools import partial
from typing import Any, Final

from minikafka.runtime.loop_thread import LoopThread
from minikafka.runtime.threads import start_thread
from minikafka_client import Consumer
from minikafka_client.blocking.consumer_driver import HOOKS
from minikafka_client.blocking.relay import Job, Relay

_WAIT_FOR_READER_S: Final = 0.25
__tracebackhide__ = True  # Hides these frames in pytest's tracebacks.


class HookThreads:
    """Passes a consumer's hooks from its loop thread to threads that may block."""

    def __init__(self, thread: LoopThread) -> None:
        self._thread = thread
        self._relay = Relay()

    def adopt(self, consumer: Consumer[Any, Any]) -> None:
        """Take over the plain hooks of a consumer that has not been started."""
        relayed: dict[str, Any] = {
            name: partial(self._call, hook)
            for name in HOOKS
            if (hook := getattr(consumer._settings, name)) is not None
            if not inspect.iscoroutinefunction(hook)
        }
        consumer._settings = consumer._settings._replace(**relayed)

    def run_during[T](self, begin: Callable[[], Awaitable[T]]) -> T:
        """Await `begin()` in the loop thread, and run hooks in the calling thread meanwhile."""
        call = self._thread.submit(begin)
        try:
            return self._serve(call)
        finally:
            call.cancel()

    def _serve[T](self, call: Future[T]) -> T:
        return self._relay.serve(call, self._thread.new_waiter(), _run_as_hook)

    async def _call(self, hook: Callable[[Any], object], argument: object) -> None:
        ended = self._thread.new_future()
        timer = self._thread.loop.call_later(
            _WAIT_FOR_READER_S, start_thread, partial(self._serve, ended), "minikafka-hook"
        )
        try:
            await self._relay.call(partial(hook, argument))
        finally:
            timer.cancel()
            ended.set_result(None)


def _run_as_hook(job: Job) -> None:
    # The asyncio consumer recognizes the calls of a hook by their context variables.
    job.run(job.context.run)

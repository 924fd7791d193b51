"""Runs the application's callbacks in a thread that is waiting for a blocking call."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable
from concurrent.futures import Future
from contextvars import Context, copy_context
from typing import NamedTuple, TypeVar

from minikafka.runtime.threads import ThreadFuture, Waiter
from minikafka_client.callbacks import complete_call
from minikafka_client.errors import ClientError

T = TypeVar("T")


class Job(NamedTuple):
    """A call of the application's code that a task in the loop thread is waiting for."""

    function: Callable[[], object]
    context: Context
    future: ThreadFuture[object]

    def run(self) -> None:
        """Call the function unless the job was cancelled, and pass its outcome to the task."""
        if not self.future.set_running_or_notify_cancel():
            return
        try:
            self.future.set_result(self.function())
        except StopIteration as error:  # An asyncio future cannot hold this exception.
            self.future.set_exception(RuntimeError(f"the callback raised {error!r}"))
        except Exception as error:  # noqa: BLE001  # The waiting task raises it.
            self.future.set_exception(error)
        except BaseException as error:
            self.future.set_exception(ClientError(f"the callback was interrupted by {error!r}"))
            raise


class Relay:
    """A queue of jobs from the loop thread to the threads that are in `serve`."""

    def __init__(self) -> None:
        self._jobs: deque[Job] = deque()
        self._waiters: list[Waiter] = []

    async def call(self, function: Callable[[], object]) -> None:
        """Have a serving thread call `function`. If it returns an awaitable, await that here."""
        job = Job(function, copy_context(), ThreadFuture())
        self._jobs.append(job)
        for waiter in [*self._waiters]:
            waiter.wake()
        await complete_call(await asyncio.wrap_future(job.future))

    def serve(self, call: Future[T], waiter: Waiter, run: Callable[[Job], None]) -> T:
        """Pass jobs to `run` until `call` is done, and return its result."""
        self._waiters.append(waiter)
        try:
            call.add_done_callback(waiter.wake)
            while (job := self._take()) is not None or not call.done():
                if job is None:
                    waiter.wait()
                else:
                    run(job)
            return call.result()
        finally:
            self._waiters.remove(waiter)

    def _take(self) -> Job | None:
        try:
            return self._jobs.popleft()
        except IndexError:
            return None

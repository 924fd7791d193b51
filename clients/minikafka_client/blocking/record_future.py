"""The future that the blocking `submit` returns."""

import asyncio
from collections import deque
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress
from functools import partial
from weakref import ref

from minikafka.runtime.threads import ThreadFuture, Waiter
from minikafka_client.producer import Delivery, RecordMetadata


class RecordFuture(ThreadFuture[RecordMetadata]):
    """Tells the producer when the application asks for the outcome of a record that fails."""

    def __init__(self, new_waiter: Callable[[], Waiter], early: deque[Callable[[], None]]) -> None:
        super().__init__(new_waiter)
        self._watch = FutureWatch(self, early)

    def result(self, timeout: float | None = None) -> RecordMetadata:
        self._watch.examine()
        return super().result(timeout)

    def exception(self, timeout: float | None = None) -> BaseException | None:
        self._watch.examine()
        return super().exception(timeout)

    def add_done_callback(self, fn: Callable[[Future[RecordMetadata]], object]) -> None:
        self._watch.examine()
        super().add_done_callback(fn)


class FutureWatch:
    """Completes a future, and counts its failed record as posted if the future is gone.

    The application's thread and the loop thread each set their attribute before they read the
    other's, so that one of them sees both. `early` receives what the outbox must call at its next
    `synchronize`.
    """

    def __init__(self, future: RecordFuture, early: deque[Callable[[], None]]) -> None:
        self.is_returned = False
        """Whether `submit` has ended. Until then, it holds the future itself."""
        self._future: RecordFuture | None = future
        """The future until its record has an outcome, because it may have callbacks."""
        self._early = early
        self._is_examined = False
        self._claim_soon: Callable[[], object] | None = None

    def examine(self) -> None:
        self._is_examined = True
        if self._claim_soon is not None:
            with suppress(RuntimeError):  # The loop of a test's client ends with that client.
                self._claim_soon()

    def follow(self, delivery: Delivery, sender: object, _: object = None) -> None:
        """Complete the future with the record's outcome. This runs in the loop thread."""
        if not delivery.done:
            delivery.batch.wait().add_done_callback(partial(self.follow, delivery, sender))
            return
        future, self._future = self._future, None
        assert future is not None, "a record has only one outcome"
        if (failure := delivery.batch.failure) is None:
            future.set_result(delivery.batch.metadata(delivery.index))
            return
        claim = partial(delivery.batch.note_examined, delivery.index)
        self._claim_soon = partial(asyncio.get_running_loop().call_soon_threadsafe, claim)
        if self._is_examined:
            claim()
        future.set_exception(failure.with_traceback(None))
        held = ref(future)
        del future
        self._judge(held, delivery, sender)

    def _judge(self, held: ref[RecordFuture], delivery: Delivery, sender: object) -> None:
        if not self.is_returned:
            self._early.append(partial(self._judge, held, delivery, sender))
        elif held() is None and not self._is_examined:
            delivery.batch.note_posted(delivery.index, sender)

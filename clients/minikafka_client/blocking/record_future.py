"""The future that the blocking `submit` returns."""

import asyncio
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress
from functools import partial

from minikafka.runtime.threads import ThreadFuture
from minikafka_client.producer import Delivery, RecordMetadata


class RecordFuture(ThreadFuture[RecordMetadata]):
    """Tells the producer when the application asks for the outcome of a record that fails.

    The application's thread and the loop thread each set their attribute before they read the
    other's, so that one of them sees both.
    """

    _is_examined = False
    _claim_soon: Callable[[], object] | None = None

    def result(self, timeout: float | None = None) -> RecordMetadata:
        self._examine()
        return super().result(timeout)

    def exception(self, timeout: float | None = None) -> BaseException | None:
        self._examine()
        return super().exception(timeout)

    def add_done_callback(self, fn: Callable[[Future[RecordMetadata]], object]) -> None:
        self._examine()
        super().add_done_callback(fn)

    def _examine(self) -> None:
        self._is_examined = True
        if self._claim_soon is not None:
            with suppress(RuntimeError):  # The loop of a test's client ends with that client.
                self._claim_soon()

    def _follow(self, delivery: Delivery, _: object = None) -> None:
        """Complete this future with the record's outcome. This runs in the loop thread."""
        if not delivery.done:
            delivery.batch.wait().add_done_callback(partial(self._follow, delivery))
        elif (failure := delivery.batch.failure) is None:
            self.set_result(delivery.batch.metadata(delivery.index))
        else:
            claim = partial(delivery.batch.claim, delivery.index, is_posted=False)
            self._claim_soon = partial(asyncio.get_running_loop().call_soon_threadsafe, claim)
            if self._is_examined:
                claim()
            self.set_exception(failure.with_traceback(None))

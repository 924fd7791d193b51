"""Logs the failures of background tasks and queues them for the application's next read."""

import logging
from collections.abc import Callable
from types import TracebackType
from typing import Final

from minikafka_client.errors import ClientError

logger = logging.getLogger(__name__)

_PENDING_AT_MOST: Final = 32


class ErrorQueue:
    """A queue of background errors, which are raised when the application reads from the consumer.

    A recoverable error is raised once. A fatal error is raised by every later read.
    """

    def __init__(self, wake_readers: Callable[[], None]) -> None:
        self.fatal: BaseException | None = None
        self._fatal_traceback: TracebackType | None = None
        self._pending: dict[str, BaseException] = {}
        self._wake_readers = wake_readers

    def report(self, what: str, error: BaseException) -> None:
        """Log a recoverable background error, and queue it to be raised by a later read of records.

        `what` names the operation that failed. An error that is already queued is ignored. If the
        queue is full, the error is only logged.
        """
        key = repr(error)
        if key in self._pending:
            return
        logger.warning("%s failed: %s", what, error, exc_info=_traceback_to_log(error))
        if len(self._pending) < _PENDING_AT_MOST:
            self._pending[key] = error
            self._wake_readers()

    def fail(self, what: str, error: BaseException) -> None:
        """Log a fatal error and stop the consumer. `what` names the operation that failed."""
        logger.error(
            "%s failed, the consumer has stopped: %s",
            what,
            error,
            exc_info=_traceback_to_log(error),
        )
        if isinstance(error, GeneratorExit):  # It would close the task that makes a thread's reads.
            error = ClientError(f"{what} has raised GeneratorExit")
        self._stop(error)

    def cancelled(self, task_name: str) -> None:
        """Stop the consumer because the application has cancelled one of its background tasks.

        Nothing is logged, because `asyncio.run` cancels all tasks when it exits.
        """
        text = f"the consumer has stopped: the application has cancelled its task {task_name!r}"
        self._stop(ClientError(text))

    def _stop(self, error: BaseException) -> None:
        if self.fatal is None:
            self.fatal, self._fatal_traceback = error, error.__traceback__
            self._wake_readers()

    @property
    def is_empty(self) -> bool:
        return self.fatal is None and not self._pending

    def take(self) -> BaseException | None:
        """Return the background error to raise when the application next reads records, or None.

        Recoverable errors come first and are removed from the queue. A fatal error is never
        removed.
        """
        if self._pending:
            return self._pending.pop(next(iter(self._pending)))
        # Restore the original traceback, which would otherwise grow with every raise.
        return None if self.fatal is None else self.fatal.with_traceback(self._fatal_traceback)


def _traceback_to_log(error: BaseException) -> BaseException | None:
    return None if isinstance(error, ClientError) else error

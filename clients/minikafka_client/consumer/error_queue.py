"""How a failure in the background reaches the application: it is logged, and a read raises it."""

from __future__ import annotations

import logging
from collections.abc import Callable
from types import TracebackType
from typing import Final

from minikafka_client.errors import ClientError

logger = logging.getLogger(__name__)

_PENDING_AT_MOST: Final = 32


class ErrorQueue:
    """An error that the consumer outlives is raised once; a fatal one by every read."""

    def __init__(self, wake_readers: Callable[[], None]) -> None:
        self.fatal: BaseException | None = None
        self._fatal_traceback: TracebackType | None = None
        self._pending: dict[str, BaseException] = {}
        self._wake_readers = wake_readers

    def report(self, what: str, error: BaseException) -> None:
        """`what` has failed, and the consumer goes on. Repetitions before a read count as one."""
        key = repr(error)
        if key in self._pending:
            return
        logger.warning("%s failed: %s", what, error, exc_info=_unless_expected(error))
        if len(self._pending) < _PENDING_AT_MOST:
            self._pending[key] = error
            self._wake_readers()

    def fail(self, what: str, error: BaseException) -> None:
        """`what` has failed, and the consumer cannot go on."""
        logger.error(
            "%s failed, the consumer has stopped: %s", what, error, exc_info=_unless_expected(error)
        )
        self._stop(error)

    def cancelled(self, task_name: str) -> None:
        """The same without a log line, because `asyncio.run` cancels all tasks at its end."""
        text = f"the consumer has stopped: the application has cancelled its task {task_name!r}"
        self._stop(ClientError(text))

    def _stop(self, error: BaseException) -> None:
        if self.fatal is None:
            self.fatal, self._fatal_traceback = error, error.__traceback__
            self._wake_readers()

    def take(self) -> BaseException | None:
        """What the next read has to raise, if anything."""
        if self._pending:
            return self._pending.pop(next(iter(self._pending)))
        # Each raise would otherwise lengthen the traceback.
        return None if self.fatal is None else self.fatal.with_traceback(self._fatal_traceback)


def _unless_expected(error: BaseException) -> BaseException | None:
    """The client's own errors say all in their message; others need their traceback."""
    return None if isinstance(error, ClientError) else error

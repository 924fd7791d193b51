"""The time limit of a closing producer, which progress can extend.

The rules are in docs/reference/api/producer.md#closing.
"""

from __future__ import annotations

import asyncio
import logging
import sys
import threading
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import Any, cast

from minikafka_client.method_proxy import M, MethodProxy

logger = logging.getLogger(__name__)


class CloseLimit:
    """Expires `limit_s` after its creation or after `progress_at()`, whichever is later."""

    def __init__(
        self, limit_s: float, progress_at: Callable[[], float | None] = lambda: None
    ) -> None:
        self._loop = asyncio.get_running_loop()
        self._limit_s = limit_s
        self._progress_at = progress_at
        self.deadline = self._loop.time() + limit_s

    @property
    def remaining_s(self) -> float:
        return max(0, self.deadline - self._loop.time())

    @asynccontextmanager
    async def enforced(self, *, warns: bool) -> AsyncIterator[None]:
        """Work like `asyncio.timeout`. With `warns`, log the first extension."""
        timer: asyncio.TimerHandle

        def expire_or_extend(warns: bool) -> None:
            nonlocal timer
            progress_at = self._progress_at()
            if progress_at is None or progress_at + self._limit_s <= self.deadline:
                timeout.reschedule(self._loop.time())
                return
            self.deadline = progress_at + self._limit_s
            timer = self._loop.call_at(self.deadline, expire_or_extend, False)
            if warns:
                logger.warning(
                    "the producer is still delivering records %g s after it began to close, and "
                    "waits as long as it makes progress: set close_timeout_ms for a fixed limit",
                    self._limit_s,
                )

        async with asyncio.timeout(None) as timeout:
            timer = self._loop.call_at(self.deadline, expire_or_extend, warns)
            try:
                yield
            finally:
                timer.cancel()


def is_failure(error: object) -> bool:
    """Return whether `error` is an exception other than a successful SystemExit."""
    return error.code not in (None, 0) if isinstance(error, SystemExit) else error is not None


def caller_can_wait() -> bool:
    """Return whether the calling code is neither handling a failure nor an exit handler."""
    main = threading.main_thread()  # Python marks it as ended before it runs the exit handlers.
    is_exiting = threading.get_ident() == main.ident and not main.is_alive()
    return not (is_exiting or is_failure(sys.exception()))


def chooses_limit_at_call(close: M) -> M:
    """Make `Producer.close` choose its time limit when it is called, and not when it is awaited.

    `asyncio.shield` and `gather` await it in a new task, which cannot see the caller's exception.
    """
    return cast("M", _ChoosesLimit(close))


class _ChoosesLimit(MethodProxy):
    def __call__(self, producer: Any, /, timeout_ms: float | None = None, **others: Any) -> Any:
        return self._method(producer, producer._fixed_close_limit_ms(timeout_ms), **others)

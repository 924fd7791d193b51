"""What the iterators of `Consumer` and `ShareConsumer` share: idle timeouts and cancellation.

The iterators are not async generators, because cancelling one read would end a generator.
"""

import asyncio
import logging
import weakref
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Final

from minikafka.runtime.tasks import call_in_loop
from minikafka_client.cluster.lifetime import AsyncIteration

logger = logging.getLogger(__name__)


_JOIN_CHECK_MS: Final = 100


class JoinWatch:
    """Keeps a group member that has no partitions yet from mistaking its topics for empty."""

    def __init__(
        self,
        group: str | None,
        is_joining: Callable[[], bool],
        lacks_partitions: Callable[[], bool],
        deadline: float,
    ) -> None:
        self._group = group
        self._is_joining = is_joining
        self._lacks_partitions = lacks_partitions
        self._deadline = deadline
        self._is_stopped = self._has_missed = self._has_warned = False

    def suspends_timeouts(self, now: float) -> bool:
        return now < self._deadline and not self._is_stopped and self._is_joining()

    def extend(self, deadline: float) -> None:
        self._deadline = deadline

    def stop(self) -> None:
        self._is_stopped = True

    def note_read(self, *, has_timed_out: bool) -> None:
        self._has_missed = has_timed_out and self._lacks_partitions()

    def warn(self) -> None:
        """Log one warning if the latest read timed out while the member had no partitions."""
        if self._has_missed and not (self._has_warned or self._is_stopped):
            self._has_warned = True
            logger.warning(
                "group %s: a read timed out before the group had assigned partitions to this "
                "consumer, so its topics may have unread records; use a longer timeout",
                self._group,
            )


class ReadIterator[T](AsyncIteration, AsyncIterator[T]):
    """An iterator that ends when it has waited for `timeout_ms` without receiving anything.

    It remains usable after a read was cancelled or has raised an error.
    """

    def __init__(self, joining: JoinWatch, timeout_ms: float | None) -> None:
        self._joining = joining
        self._timeout_ms = timeout_ms
        self._waited_ms = 0.0
        self._has_ended = self._is_waiting = False
        self._on_exit: list[Callable[[], None]] = []
        """What to do about the current item if the application leaves its loop."""
        self._finalizer: Callable[[], object] | None = None

    async def aclose(self) -> None:
        """End the iteration without finishing the current item."""
        self._has_ended = True
        while self._on_exit:
            self._on_exit.pop()()

    async def _wait_for[R](self, read: Callable[[float | None], Awaitable[R | None]]) -> R:
        """Return the result of `read(timeout_ms)`, or raise StopAsyncIteration if it is None."""
        if self._has_ended:
            raise StopAsyncIteration
        if self._is_waiting:
            raise RuntimeError("another task is reading from this iterator: give each task its own")
        if self._finalizer is None:
            # The only sign of a `break` is that the loop drops its iterator.
            loop = asyncio.get_running_loop()
            self._finalizer = weakref.finalize(self, _dropped, weakref.ref(loop), self._on_exit)
        self._on_exit.clear()
        self._is_waiting = True
        try:
            limit_ms = self._timeout_ms
            result = await (self._read_until_idle(read, limit_ms) if limit_ms else read(limit_ms))
        finally:
            self._is_waiting = False
        if result is None:
            self._has_ended = True
            self._joining.warn()
            raise StopAsyncIteration
        self._waited_ms = 0.0
        return result

    async def _read_until_idle[R](
        self, read: Callable[[float], Awaitable[R | None]], timeout_ms: float
    ) -> R | None:
        now = asyncio.get_running_loop().time
        while self._joining.suspends_timeouts(began := now()):
            if (result := await read(_JOIN_CHECK_MS)) is not None:
                return result
        try:
            return await read(max(0.0, timeout_ms - self._waited_ms))
        except asyncio.CancelledError:
            self._waited_ms += 1000 * (now() - began)
            raise


def _dropped(
    loop: Callable[[], asyncio.AbstractEventLoop | None], on_exit: list[Callable[[], None]]
) -> None:
    if on_exit and (running := loop()) is not None:
        call_in_loop(running, on_exit.pop())

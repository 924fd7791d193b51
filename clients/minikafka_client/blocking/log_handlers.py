"""Lets the application's logging handlers write to Kafka through a blocking producer.

Such a handler holds its lock while it waits for the loop thread, so the loop thread must never wait
for that lock. The handler also needs its producer until `logging.shutdown` has flushed it.

The loop thread postpones its own log lines instead of waiting. If it is already stuck at the
handler's first use of a client, the handler is unlocked briefly.
"""

import asyncio
import logging
import threading
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from typing import Any, Final

from minikafka.runtime.threads import ThreadFuture

_HANDLERS: Final[list[Callable[[], Any]]] = getattr(logging, "_handlerList", [])
"""Weak references to the handlers that `logging.shutdown` closes, from the last to the first.

Neither this list nor a lock's `_is_owned` has a public equivalent. If Python drops them, only the
handlers that write to Kafka are affected, and their tests fail.
"""
_LOOP_LOGGERS: Final = (logging.root, *map(logging.getLogger, ("asyncio", "minikafka_client")))
_RETRY_S: Final = 0.005
_STUCK_AFTER_S: Final = 1.0
_UNLOCKED_AT_MOST_S: Final = 2.0
_POSTPONED_AT_MOST: Final = 10_000


def guard_calling_handlers(loop: asyncio.AbstractEventLoop) -> None:
    """Keep `loop` from ever waiting for the handlers whose locks the calling thread holds."""
    handlers = [reference() for reference in _HANDLERS.copy()]
    # `dictConfig` empties that list, even of the handlers that it leaves in use.
    for logger in _LOOP_LOGGERS:
        handlers += logger.handlers
    guards = {_guard_of(handler, loop) for handler in handlers if _is_held(handler)}
    for guard in guards:
        guard.let_earlier_line_pass()


def _is_held(handler: object) -> bool:
    is_owned = getattr(getattr(handler, "lock", None), "_is_owned", None)
    return is_owned is not None and bool(is_owned())


def _guard_of(handler: Any, loop: asyncio.AbstractEventLoop) -> _Guard:
    for each in handler.filters:
        if isinstance(each, _Guard) and each.loop is loop:
            return each
    handler.addFilter(guard := _Guard(handler, loop))
    loop.call_soon_threadsafe(guard.in_effect.set_result, None)
    return guard


class _Guard:
    """A handler's filter that postpones the loop thread's lines while the handler is locked."""

    def __init__(self, handler: Any, loop: asyncio.AbstractEventLoop) -> None:
        self.loop = loop
        self.in_effect: ThreadFuture[None] = ThreadFuture()
        """Done when the loop has finished the callback during which this filter was added."""
        self._handler = handler
        self._postponed: deque[logging.LogRecord] = deque(maxlen=_POSTPONED_AT_MOST)

    def let_earlier_line_pass(self) -> None:
        """End the deadlock with a line that reached the handler's lock before this filter existed.

        Other threads can then enter the handler too, so it is unlocked only if the loop is stuck.
        """
        if not self.loop.is_running():
            return
        with suppress(TimeoutError):
            self.in_effect.result(_STUCK_AFTER_S)
        for _ in range(round(_UNLOCKED_AT_MOST_S / _RETRY_S)):
            if self.in_effect.done():
                return
            # Unlike `release`, this also unlocks a lock that was acquired several times.
            threading.Condition(self._handler.lock).wait(_RETRY_S)

    def filter(self, record: logging.LogRecord) -> bool:
        if asyncio._get_running_loop() is not self.loop or self._handler.lock._is_owned():
            return True
        self._postponed.append(record)
        if len(self._postponed) == 1:
            self._emit_postponed()
        return False

    def _emit_postponed(self) -> None:
        handler = self._handler
        if not handler.lock.acquire(blocking=False):
            self.loop.call_later(_RETRY_S, self._emit_postponed)
            return
        try:
            while self._postponed:
                record = self._postponed.popleft()
                try:
                    handler.handle(record)
                except Exception:  # noqa: BLE001  # It must not fail the client code that logged.
                    handler.handleError(record)
        finally:
            handler.lock.release()


class AfterLoggingShutdown(logging.NullHandler):
    """Calls a function when `logging.shutdown` has closed all other handlers.

    `atexit` cannot do this, because `logging` has registered first and therefore runs last.
    """

    def __init__(self, function: Callable[[], None]) -> None:
        super().__init__()
        self._function = function
        _HANDLERS[:] = sorted(_HANDLERS, key=lambda reference: reference() is not self)

    def close(self) -> None:
        super().close()
        self._function()

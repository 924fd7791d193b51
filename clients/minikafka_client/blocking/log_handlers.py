"""Lets the application's logging handlers write to Kafka through a blocking producer.

Such a handler holds its lock while it waits for the loop thread, so the loop thread must never wait
for that lock. The handler also needs its producer until `logging.shutdown` has flushed it.
"""

from __future__ import annotations

import asyncio
import logging
from collections import deque
from collections.abc import Callable
from typing import Any, Final

_HANDLERS: Final[list[Callable[[], Any]]] = getattr(logging, "_handlerList", [])
"""Weak references to the handlers that `logging.shutdown` closes, from the last to the first.

Neither this list nor a lock's `_is_owned` has a public equivalent. If Python drops them, only the
handlers that write to Kafka are affected, and their tests fail.
"""
_LOOP_LOGGERS: Final = (logging.root, *map(logging.getLogger, ("asyncio", "minikafka_client")))
_RETRY_S: Final = 0.005
_POSTPONED_AT_MOST: Final = 10_000


def guard_calling_handlers(loop: asyncio.AbstractEventLoop) -> None:
    """Keep `loop` from ever waiting for the handlers whose locks the calling thread holds."""
    handlers = [reference() for reference in _HANDLERS.copy()]
    # `dictConfig` empties that list, even of the handlers that it leaves in use.
    for logger in _LOOP_LOGGERS:
        handlers += logger.handlers
    for handler in handlers:
        is_owned = getattr(getattr(handler, "lock", None), "_is_owned", None)
        if is_owned is None or not is_owned():
            continue
        if not any(isinstance(each, _Guard) and each.loop is loop for each in handler.filters):
            handler.addFilter(_Guard(handler, loop))


class _Guard:
    """A handler's filter that postpones the loop thread's lines while the handler is locked."""

    def __init__(self, handler: Any, loop: asyncio.AbstractEventLoop) -> None:
        self.loop = loop
        self._handler = handler
        self._postponed: deque[logging.LogRecord] = deque(maxlen=_POSTPONED_AT_MOST)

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

"""Ends a command at a signal or at its time limit, without interrupting its cleanup."""

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Final

_MOMENT_S: Final = 0.1
_CURRENT: Final[ContextVar[Interrupts | None]] = ContextVar("interrupts", default=None)


class Interrupts:
    """Cancels the current task once. Only a second signal cancels it again."""

    def __init__(self) -> None:
        task = asyncio.current_task()
        assert task is not None, "a command must run in an asyncio task"
        self.task, self._loop = task, task.get_loop()
        self.signal: int | None = None
        self.is_cleaning_up = self.has_cancelled = False
        self._signalled_at = 0.0
        _CURRENT.set(self)

    def on_signal(self, number: int) -> None:
        if self.signal is None:
            self.signal, self._signalled_at = number, self._loop.time()
            if not (self.is_cleaning_up or self.has_cancelled):
                self._cancel()
        # The program `timeout` sends its signal twice: to its child, and to its process group.
        elif self._loop.time() - self._signalled_at > _MOMENT_S:
            self._cancel()

    def on_time_limit(self) -> None:
        if self.is_cleaning_up:  # The command may be about to end with its own result.
            self._loop.call_later(_MOMENT_S, self.on_time_limit)
        elif not self.has_cancelled:
            self._cancel()

    def _cancel(self) -> None:
        self.has_cancelled = True
        self.task.cancel()


@contextmanager
def cleaning_up() -> Iterator[None]:
    """Delay the effect of a first signal until the end of the block.

    After Ctrl-C in a pipeline, a command often notices the closed pipe before its own signal.
    """
    interrupts = _CURRENT.get()
    if interrupts is None or interrupts.task is not asyncio.current_task():
        yield
        return
    interrupts.is_cleaning_up = True
    try:
        yield
    finally:
        interrupts.is_cleaning_up = False
    if interrupts.signal is not None and not interrupts.has_cancelled:
        interrupts.has_cancelled = True
        raise asyncio.CancelledError


async def is_interrupted() -> bool:
    """Return whether a signal has arrived, or arrives in a moment. Call this in `cleaning_up`."""
    await asyncio.sleep(_MOMENT_S)
    return is_signalled()


def is_signalled() -> bool:
    return (interrupts := _CURRENT.get()) is not None and interrupts.signal is not None

"""Turns process signals into event loop callbacks, for any number of concurrent services."""

from __future__ import annotations

import asyncio
import os
import signal
import threading
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager


class _Handler:
    """One of a chain of handlers for a signal. `loop.add_signal_handler` would keep only one."""

    def __init__(self, number: signal.Signals, callback: Callable[[], None]) -> None:
        self.active = True
        self._callback = callback
        self._loop = asyncio.get_running_loop()
        self._pid = os.getpid()
        self.previous = signal.getsignal(number)
        signal.signal(number, self)

    def __call__(self, number: int, frame: object) -> None:
        # In a forked child, restore the previous handler so that `terminate()` still works.
        if os.getpid() != self._pid:
            signal.signal(number, self.previous or signal.SIG_DFL)
            signal.raise_signal(number)
            return
        if self.active:
            self._loop.call_soon_threadsafe(self._callback)
        if isinstance(self.previous, _Handler):
            self.previous(number, frame)


@contextmanager
def on_signals(numbers: Iterable[signal.Signals], callback: Callable[[], None]) -> Iterator[None]:
    """Call `callback` on the event loop for each of these signals while the block runs.

    This does nothing outside the main thread, where Python cannot handle signals.
    """
    is_main = threading.current_thread() is threading.main_thread()
    handlers = {number: _Handler(number, callback) for number in numbers if is_main}
    try:
        yield
    finally:
        for number, handler in handlers.items():
            handler.active = False
            while isinstance(current := signal.getsignal(number), _Handler) and not current.active:
                signal.signal(number, current.previous or signal.SIG_DFL)

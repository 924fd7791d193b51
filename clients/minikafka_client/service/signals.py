"""Turns process signals into a call on the event loop, for any number of services at once."""

from __future__ import annotations

import asyncio
import os
import signal
import threading
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager


class _Handler:
    """A link in the chain of one signal. `loop.add_signal_handler` would keep only the last."""

    def __init__(self, number: signal.Signals, callback: Callable[[], None]) -> None:
        self.active = True
        self._callback = callback
        self._loop = asyncio.get_running_loop()
        self._pid = os.getpid()
        self.previous = signal.getsignal(number)
        signal.signal(number, self)

    def __call__(self, number: int, frame: object) -> None:
        if os.getpid() != self._pid:  # a forked worker, which `terminate()` must still end
            signal.signal(number, self.previous or signal.SIG_DFL)
            signal.raise_signal(number)
            return
        if self.active:
            self._loop.call_soon_threadsafe(self._callback)
        if isinstance(self.previous, _Handler):
            self.previous(number, frame)


@contextmanager
def on_signals(numbers: Iterable[signal.Signals], callback: Callable[[], None]) -> Iterator[None]:
    """Handle the signals within the block. Does nothing off the main thread, which gets none."""
    is_main = threading.current_thread() is threading.main_thread()
    handlers = {number: _Handler(number, callback) for number in numbers if is_main}
    try:
        yield
    finally:
        for number, handler in handlers.items():
            handler.active = False
            while isinstance(current := signal.getsignal(number), _Handler) and not current.active:
                signal.signal(number, current.previous or signal.SIG_DFL)

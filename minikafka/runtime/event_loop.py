"""Chooses the event loop of a process.

Every loop from this module supports `add_signal_handler`, and `add_reader` for sockets, on every
operating system. asyncio's default loop on Windows supports neither
(docs/design/platforms.md#event-loop).
"""

import asyncio
import sys
from collections.abc import Callable, Coroutine
from contextlib import suppress
from typing import Any

if sys.platform == "win32":
    from minikafka.runtime.system.windows_loop import WindowsLoop

    SelectorLoop = WindowsLoop
else:
    SelectorLoop = asyncio.SelectorEventLoop


def run_in_new_loop[T](work: Coroutine[Any, Any, T], *, prefers_uvloop: bool = False) -> T:
    """Run a coroutine in a new event loop, as `asyncio.run` does. The loop is uvloop if
    `prefers_uvloop` is true and uvloop is installed.
    """
    factory: Callable[[], asyncio.AbstractEventLoop] = SelectorLoop
    if prefers_uvloop:
        with suppress(ImportError):
            import uvloop  # noqa: PLC0415  # Some platforms lack it.

            factory = uvloop.new_event_loop
    with asyncio.Runner(loop_factory=factory) as runner:
        return runner.run(work)

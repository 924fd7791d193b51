"""Workarounds for tools that patch the standard library in the test's process.

freezegun and `mock.patch` replace functions of `time`, and time-machine replaces their
implementations. gevent turns threads into greenlets. pyfakefs replaces `os` and `open` in every
module. blockbuster makes calls to `os` and to blocking sockets fail inside an event loop. This
module does not import any of these tools.
"""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from importlib import import_module
from typing import TYPE_CHECKING, Any

from minikafka.testing.errors import ClusterError

if TYPE_CHECKING:
    import posix as real_os
else:
    real_os = import_module(os.name)
"""The low-level module behind `os`, which pyfakefs and blockbuster do not patch."""

__all__ = [
    "has_green_threads",
    "real_files",
    "real_import",
    "real_os",
    "real_time_ns",
    "start_thread_beside_gevent",
    "without_gevent",
]


def has_green_threads() -> bool:
    """Return whether gevent has patched `threading`, so that all threads would share one event
    loop.
    """
    monkey = sys.modules.get("gevent.monkey")
    return monkey is not None and monkey.is_module_patched("threading")


def without_gevent(module: str, name: str) -> Any:
    """Return the original version of a standard library function that gevent may have patched."""
    monkey = sys.modules.get("gevent.monkey")
    return monkey.get_original(module, name) if monkey else getattr(import_module(module), name)


def start_thread_beside_gevent(work: Callable[[], None]) -> None:
    """Call `work` in a real operating system thread, even under gevent. When `work` returns,
    destroy that thread's gevent hub.
    """

    def run() -> None:
        try:
            work()
        finally:
            sys.modules["gevent"].get_hub().destroy(destroy_loop=True)

    without_gevent("_thread", "start_new_thread")(run, ())


def real_time_ns() -> int:
    """Return the real time in nanoseconds since the epoch, even under time-machine or freezegun."""
    hatch = getattr(sys.modules.get("time_machine"), "escape_hatch", None)
    clocks = hatch.time if hatch is not None and hatch.is_travelling() else time
    return int(clocks.clock_gettime_ns(time.CLOCK_REALTIME))


@contextmanager
def real_files() -> Iterator[None]:
    """Pause pyfakefs for all threads while the block starts a process or imports modules.

    A module that is imported under pyfakefs keeps the fake `os`, and is imported a second time
    after the test.

    Raises ClusterError if blockbuster rejects a blocking call inside the block.
    """
    module = sys.modules.get("pyfakefs.fake_filesystem_unittest")
    patcher = module and module.Patcher.PATCHER
    with ExitStack() as stack:
        if patcher and patcher.is_patching:
            patcher.pause()
            stack.callback(patcher.resume)
        try:
            yield
        except getattr(sys.modules.get("blockbuster"), "BlockingError", ()) as error:
            raise ClusterError(
                "blockbuster forbids starting a process inside an event loop; "
                "use `async with Cluster()` or a fixture"
            ) from error


def real_import(name: str) -> Any:
    """Import and return a module. If it is not loaded yet, pyfakefs is paused during the import."""
    if name in sys.modules:
        return import_module(name)
    with real_files():
        return import_module(name)

"""What the kit does about tools that patch the standard library in the test's process.

freezegun and `mock.patch` replace functions of `time`, time-machine their implementations. gevent
turns threads into greenlets. pyfakefs replaces `os` and `open` in every module, and blockbuster
makes calls of `os` and of blocking sockets fail in an event loop. None of them is imported here.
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
"""The system calls behind `os`, which pyfakefs and blockbuster leave alone."""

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
    """Whether `threading` makes greenlets, which would share one running event loop."""
    monkey = sys.modules.get("gevent.monkey")
    return monkey is not None and monkey.is_module_patched("threading")


def without_gevent(module: str, name: str) -> Any:
    """A function of the standard library as it was before gevent has patched it."""
    monkey = sys.modules.get("gevent.monkey")
    return monkey.get_original(module, name) if monkey else getattr(import_module(module), name)


def start_thread_beside_gevent(work: Callable[[], None]) -> None:
    """Call `work` in a thread of the system, and then release the hub that gevent has given it."""

    def run() -> None:
        try:
            work()
        finally:
            sys.modules["gevent"].get_hub().destroy(destroy_loop=True)

    without_gevent("_thread", "start_new_thread")(run, ())


def real_time_ns() -> int:
    """The time since 1970, also during a travel of time-machine. freezegun spares this call."""
    hatch = getattr(sys.modules.get("time_machine"), "escape_hatch", None)
    clocks = hatch.time if hatch is not None and hatch.is_travelling() else time
    return int(clocks.clock_gettime_ns(time.CLOCK_REALTIME))


@contextmanager
def real_files() -> Iterator[None]:
    """Pause pyfakefs, for all threads, to start a process or to import modules: one that is
    imported under pyfakefs keeps the fake `os`, and is imported a second time after the test.

    Raises ClusterError if blockbuster refuses the block.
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
                "blockbuster does not let an event loop start a process: "
                "use `async with Cluster()` or a fixture"
            ) from error


def real_import(name: str) -> Any:
    """A module, which is imported with `real_files` if it has not been yet."""
    if name in sys.modules:
        return import_module(name)
    with real_files():
        return import_module(name)

"""Workarounds for tools that patch the standard library in the test's process.

freezegun and `mock.patch` replace functions of `time`, and time-machine replaces their
implementations. gevent turns threads into greenlets. pyfakefs replaces `os` and `open` in every
module. blockbuster makes calls to `os` and to blocking sockets fail inside an event loop. This
module does not import any of these tools. The clocks, waits and file operations that they leave
alone are in `minikafka.runtime.unpatched`.
"""

import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from importlib import import_module  # noqa: TID251  # It bypasses the other tools' patches.
from typing import Any

from minikafka.testing.errors import ClusterError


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

"""Runs `long_runs.cluster_kills` under Wine, and never kills a node in a call of `select`.

Wine 8 leaks the sockets of a process that is killed just as `select` returns, so the node could
never listen on its ports again. Each node therefore holds a mutex during that call, and is killed
while this process holds the mutex. A kill can still interrupt any request or write.
"""

import ctypes
import os
import runpy
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from typing import Any

assert sys.platform == "win32", "this program is only for Windows"

_KERNEL32 = ctypes.WinDLL("kernel32")
_IDLE_AFTER_MS = 5000  # A node that has waited this long is idle, and can be killed safely.


@cache
def _mutex(pid: int) -> Any:
    return _KERNEL32.CreateMutexW(None, False, f"minikafka-select-{pid}")


@contextmanager
def _holding_mutex_of(pid: int) -> Iterator[None]:
    _KERNEL32.WaitForSingleObject(_mutex(pid), _IDLE_AFTER_MS)
    try:
        yield
    finally:
        _KERNEL32.ReleaseMutex(_mutex(pid))


def _run_node() -> None:
    from minikafka.runtime.system.windows_loop import _LargeSelector

    _LargeSelector._select = _holding_mutex_of(os.getpid())(_LargeSelector._select)
    runpy.run_module("minikafka.broker", run_name="__main__")


def _run_cluster() -> int:
    from harness.brokers.cluster_node import Node

    from long_runs.cluster_kills.__main__ import main

    def kill(process: subprocess.Popen[bytes]) -> None:
        with _holding_mutex_of(process.pid):
            process.terminate()
            process.wait()

    subprocess.Popen.kill = kill
    Node._command = lambda node: [sys.executable, "-P", __file__, str(node.properties_file)]
    return main()


if __name__ == "__main__":
    sys.exit(_run_node() if sys.argv[-1].endswith(".properties") else _run_cluster())

"""Sets the parameters of PyPy's memory management, which it reads only when a process starts.

The JIT compiler keeps its defaults, because a `trace_limit` of 20,000 was slower after a warm-up.
"""

import os
import sys
from typing import Final

from minikafka.runtime.early_signals import hold_stop_signals
from minikafka.runtime.pypy import IS_PYPY

ENVIRONMENT: Final = {
    # The default depends on the processor's cache, and can be hundreds of megabytes.
    "PYPY_GC_NURSERY": "4MB",
    # With the default, each step of a major collection blocks the event loop for 20 ms.
    "PYPY_GC_INCREMENT_STEP": "1MB",
    # Large strings are freed several at a time. By default, glibc would return their memory to
    # the kernel, and the next large request would pay for the page faults.
    "MALLOC_MMAP_THRESHOLD_": str(4 << 20),
    "MALLOC_TRIM_THRESHOLD_": str(32 << 20),
}


def restart_with_tuning() -> None:
    """Run this process's command again with the variables of `ENVIRONMENT` that are not set.

    The process id stays the same. The function returns on CPython, or if all of them are set.
    """
    if IS_PYPY and not ENVIRONMENT.keys() <= os.environ.keys():
        hold_stop_signals()
        os.execve(sys.executable, [sys.executable, *sys.orig_argv[1:]], ENVIRONMENT | os.environ)

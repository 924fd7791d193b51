"""Clocks, waits and file operations that keep working when a test has patched the standard library.

The test kit uses them in the test's process, where tools such as freezegun, gevent or pyfakefs may
be active (see `minikafka.testing.other_tools`). The implementations differ by operating system,
because those tools patch different calls on each.
"""

import os
import select
import sys
import time
from importlib import import_module
from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    real_os = os
else:
    real_os = import_module(os.name)
"""The low-level module behind `os`, which pyfakefs and blockbuster do not patch."""


def without_gevent(module: str, name: str) -> Any:
    """Return the original version of a standard library function that gevent may have patched."""
    monkey = sys.modules.get("gevent.monkey")
    return monkey.get_original(module, name) if monkey else getattr(import_module(module), name)


if sys.platform != "win32":
    _CLOCK_GETTIME: Final = time.clock_gettime
    _MONOTONIC: Final = time.CLOCK_MONOTONIC

    def monotonic_s() -> float:
        """Read a monotonic clock that all processes share."""
        return _CLOCK_GETTIME(_MONOTONIC)

    def real_time_ns() -> int:
        """Return the real time in nanoseconds since the epoch."""
        hatch = getattr(sys.modules.get("time_machine"), "escape_hatch", None)
        clocks = hatch.time if hatch is not None and hatch.is_travelling() else time
        return int(clocks.clock_gettime_ns(time.CLOCK_REALTIME))

    def block(duration_s: float) -> None:
        """Block the calling thread or greenlet, as `time.sleep` would."""
        select.select((), (), (), duration_s)

    def wait_for_socket(fd: int, timeout_s: float, *, is_writing: bool) -> bool:
        """Wait up to `timeout_s` for a socket to become readable or writable, and return whether it
        did.

        This blocks the whole thread, even under gevent.
        """
        poll = without_gevent("select", "poll")()
        poll.register(fd, select.POLLOUT if is_writing else select.POLLIN)
        return bool(poll.poll(timeout_s * 1000))

else:
    import ctypes
    import math

    _KERNEL32: Final = ctypes.WinDLL("kernel32")
    _TICKS_FROM_1601_TO_1970: Final = 116_444_736 * 10**9

    def _read_int64(function: Any) -> int:
        value = ctypes.c_int64()
        function(ctypes.byref(value))
        return value.value

    _COUNTS_PER_S: Final = _read_int64(_KERNEL32.QueryPerformanceFrequency)

    def monotonic_s() -> float:
        return _read_int64(_KERNEL32.QueryPerformanceCounter) / _COUNTS_PER_S

    def real_time_ns() -> int:
        return (_read_int64(_KERNEL32.GetSystemTimeAsFileTime) - _TICKS_FROM_1601_TO_1970) * 100

    def block(duration_s: float) -> None:
        if _is_cooperative():
            sys.modules["gevent"].sleep(duration_s)
        else:
            _KERNEL32.Sleep(math.ceil(duration_s * 1000))

    def wait_for_socket(fd: int, timeout_s: float, *, is_writing: bool) -> bool:
        sets = ((), (fd,)) if is_writing else ((fd,), ())
        return any(without_gevent("select", "select")(*sets, (), timeout_s))

    def _is_cooperative() -> bool:
        monkey = sys.modules.get("gevent.monkey")
        return monkey is not None and monkey.is_module_patched("select")

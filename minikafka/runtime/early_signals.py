"""Lets a container stop while its program is still being imported.

A container's first process loses the signals that it neither handles nor blocks. This module
imports almost nothing, so that it can be used first.
"""

import os
import signal
import sys

_STOP_SIGNALS = (signal.SIGTERM, signal.SIGINT)


def hold_stop_signals() -> None:
    """Block SIGTERM and SIGINT. Unlike a handler, the block survives an exec."""
    if sys.platform == "linux" and os.getpid() == 1:
        signal.pthread_sigmask(signal.SIG_BLOCK, _STOP_SIGNALS)


def exit_on_stop_signal() -> None:
    """Exit at once on SIGTERM or SIGINT, even a held one, until other handlers are installed."""
    if sys.platform == "linux" and os.getpid() == 1:
        for number in _STOP_SIGNALS:
            # Python would discard an exception that is raised while a finalizer runs.
            signal.signal(number, lambda *_: os._exit(0))
        signal.pthread_sigmask(signal.SIG_UNBLOCK, _STOP_SIGNALS)

"""Lets a container stop while its program is still being imported.

A container's first process loses the signals that it neither handles nor blocks. This module
imports almost nothing, so that it can be used first.
"""

import os
import signal
import sys


def hold_sigterm() -> None:
    """Block SIGTERM. Unlike a handler, a blocked signal survives the exec of another program."""
    if sys.platform == "linux" and os.getpid() == 1:
        signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM})


def exit_on_sigterm() -> None:
    """Exit at once on SIGTERM, also on one that was held, until another handler is installed."""
    if sys.platform == "linux" and os.getpid() == 1:
        signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
        signal.pthread_sigmask(signal.SIG_UNBLOCK, {signal.SIGTERM})

"""Lets a container stop while its program is still being imported.

A container's first process loses the signals that it neither handles nor blocks. This module
imports almost nothing, so that it can be used first.
"""

import os
import signal
import sys

_STOP_SIGNALS = (signal.SIGTERM, signal.SIGINT)


def exit_on_stop_signal(*, is_failure: bool = False) -> None:
    """Exit at once on SIGTERM or SIGINT, until other handlers are installed.

    This also unblocks those signals, which the image's start script blocks while Python starts. The
    exit status is 0, or with `is_failure`, 128 plus the signal's number.
    """
    if sys.platform == "linux" and os.getpid() == 1:
        for number in _STOP_SIGNALS:
            # Python would discard an exception that is raised while a finalizer runs.
            signal.signal(number, lambda got, _: os._exit(128 + got if is_failure else 0))
        signal.pthread_sigmask(signal.SIG_UNBLOCK, _STOP_SIGNALS)

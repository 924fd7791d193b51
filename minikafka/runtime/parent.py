"""Helps a process shut down on a signal, or when its parent process exits or is killed."""

import asyncio
import os
import signal
import stat
from collections.abc import Callable
from typing import Final

_CHECK_INTERVAL_S: Final = 0.2


def stop_signals() -> list[signal.Signals]:
    """Return the signals that request a graceful shutdown.

    SIGHUP is not included if the process was started with `nohup`.
    """
    is_nohup = signal.getsignal(signal.SIGHUP) is signal.SIG_IGN
    return [signal.SIGTERM, signal.SIGINT, *([] if is_nohup else [signal.SIGHUP])]


def is_detached() -> bool:
    """Return whether this process was started to outlive its parent, with `&`, nohup or setsid.

    Call this before installing signal handlers. A script's `&` makes the process ignore SIGINT, and
    nohup makes it ignore SIGHUP. An interactive shell and setsid both make it a process group
    leader.
    """
    handlers = (signal.getsignal(signal.SIGINT), signal.getsignal(signal.SIGHUP))
    return signal.SIG_IGN in handlers or os.getpgrp() == os.getpid()


def parent_to_follow(asked: bool | None, *, is_temporary: bool, has_any_port: bool) -> int | None:
    """Return the parent's pid if this process should exit with its parent, and None otherwise.

    `asked` is the user's explicit choice. If it is None, the process exits with its parent only if
    its data is temporary and one of these conditions holds:

    * The process was not started in the background, with nohup or with setsid.
    * Its port was chosen automatically and its standard output is a pipe, so only the reader of the
      pipe knows the port.
    """
    if asked is None:
        asked = is_temporary and (not is_detached() or (has_any_port and _writes_to_pipe()))
    return os.getppid() if asked else None


def _writes_to_pipe() -> bool:
    try:
        mode = os.fstat(1).st_mode
    except OSError:
        return False
    return stat.S_ISFIFO(mode) or stat.S_ISSOCK(mode)


def call_when_orphaned(parent: int | None, callback: Callable[[], object]) -> None:
    """Run `callback` on the event loop when the process with the pid `parent` exits.

    If `parent` is None, do nothing.

    This function polls. The parent death signal on Linux fires when the parent thread exits, not
    the process, and macOS has no such signal.
    """
    if parent == os.getppid():
        loop = asyncio.get_running_loop()
        loop.call_later(_CHECK_INTERVAL_S, call_when_orphaned, parent, callback)
    elif parent is not None:
        callback()

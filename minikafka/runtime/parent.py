"""Ending on a signal, or with the process that has started this one even if that is killed."""

import asyncio
import os
import signal
import stat
from collections.abc import Callable
from typing import Final

_CHECK_INTERVAL_S: Final = 0.2


def stop_signals() -> list[signal.Signals]:
    """Those that ask for an orderly stop: SIGHUP too, unless nohup has had it ignored."""
    is_nohup = signal.getsignal(signal.SIGHUP) is signal.SIG_IGN
    return [signal.SIGTERM, signal.SIGINT, *([] if is_nohup else [signal.SIGHUP])]


def is_detached() -> bool:
    """Whether this process was started to outlive its parent: by `&`, nohup or setsid.

    To be called before signal handlers are installed. A script's `&` makes it ignore SIGINT, nohup
    SIGHUP; an interactive shell and setsid give it a process group of its own.
    """
    handlers = (signal.getsignal(signal.SIGINT), signal.getsignal(signal.SIGHUP))
    return signal.SIG_IGN in handlers or os.getpgrp() == os.getpid()


def parent_to_follow(asked: bool | None, *, is_temporary: bool, has_any_port: bool) -> int | None:
    """The pid with whose end this process ends; None if it lives on.

    Unless `asked` decides, a process with temporary data follows its parent if it is not detached,
    or if only the reader of its standard output can know its port.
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
    """Have the running loop call back once `parent` has ended; never for None.

    It polls: Linux's parent death signal comes when the starting *thread* ends, and macOS has none.
    """
    if parent == os.getppid():
        loop = asyncio.get_running_loop()
        loop.call_later(_CHECK_INTERVAL_S, call_when_orphaned, parent, callback)
    elif parent is not None:
        callback()

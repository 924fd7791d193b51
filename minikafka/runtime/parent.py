"""Helps a process shut down on a signal, or when its parent process exits or is killed."""

import asyncio
import os
import signal
import stat
from collections.abc import Callable
from functools import partial
from typing import Final

from minikafka.runtime.system import HANGUP, INTERRUPT_SIGNALS, is_detached, parent_exit_check
lazy from minikafka.runtime.pipes import PipeWatch

_CHECK_INTERVAL_S: Final = 0.2

Parent = Callable[[Callable[[], object]], object]
"""A function that arranges for a callback to run on the event loop when the parent is gone."""


def stop_signals() -> list[signal.Signals]:
    """Return the signals that request a graceful shutdown.

    SIGHUP is not included if the process was started with `nohup`.
    """
    is_nohup = signal.getsignal(HANGUP) is signal.SIG_IGN
    return [*INTERRUPT_SIGNALS, *([] if is_nohup else [HANGUP])]


def parent_to_follow(
    asked: bool | None, *, is_temporary: bool, has_any_port: bool
) -> Parent | None:
    """Return a function that watches the parent process if this process should exit with its
    parent, and None otherwise.

    `asked` is the user's explicit choice. If it is None, the process exits with its parent only if
    its data is temporary and one of these conditions holds:

    * The process was not detached with `&`, nohup or setsid.
    * Its port was chosen automatically and its standard output is a pipe, so only the reader of the
      pipe knows the port.
    """
    if asked is None:
        asked = is_temporary and (not is_detached() or (has_any_port and is_pipe(1)))
    return partial(_poll, parent_exit_check()) if asked else None


def follow_stdin(callback: Callable[[], object]) -> None:
    """Run `callback` when the parent process closes the pipe on this process's stdin.

    The parent can close the pipe to request a graceful shutdown, which no signal can do on Windows.
    The pipe also closes if the parent is killed. This function can be passed to
    `call_when_orphaned` as `parent`.
    """
    PipeWatch(0, callback)


def is_pipe(fd: int) -> bool:
    try:
        mode = os.fstat(fd).st_mode
    except OSError:
        return False
    return stat.S_ISFIFO(mode) or stat.S_ISSOCK(mode)


def call_when_orphaned(parent: Parent | None, callback: Callable[[], object]) -> None:
    """Run `callback` on the event loop when the parent process has exited.

    `parent` is the function that watches the parent process. If `parent` is None, do nothing.
    """
    if parent is not None:
        parent(callback)


def _poll(has_exited: Callable[[], bool], callback: Callable[[], object]) -> None:
    """Check periodically whether the parent process has exited, and run `callback` once it has.

    Linux's parent death signal is not used, because it fires when the parent's thread exits rather
    than its process. Other systems have no such signal.
    """
    if has_exited():
        callback()
    else:
        asyncio.get_running_loop().call_later(_CHECK_INTERVAL_S, _poll, has_exited, callback)

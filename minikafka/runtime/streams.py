"""Handles standard streams that are closed or cannot be written."""

import atexit
import os
import sys
from io import BufferedWriter, FileIO, TextIOWrapper
from typing import Any, Literal, TextIO

from minikafka.runtime.system import is_broken_stdout


def replace_closed_streams(*, needs_output: bool = True) -> None:
    """Guard stderr, and replace the streams that are None because they were closed, as by `>&-`.

    Reading the new stdin raises OSError, because missing input is not empty input. If
    `needs_output` is true, writing to the new stdout raises it too, so that a consumer does not
    commit records that nobody has received. Any other output is discarded.
    """
    guard_stderr()
    # In this order, each stream gets its usual descriptor, which a socket could otherwise take.
    sys.stdin = sys.stdin or _null_stream(os.O_WRONLY, "r")
    sys.stdout = sys.stdout or _null_stream(os.O_RDONLY if needs_output else os.O_WRONLY, "w")
    sys.stderr = sys.stderr or _null_stream(os.O_WRONLY, "w")


def _null_stream(access: int, mode: Literal["r", "w"]) -> TextIO:
    return open(
        os.open(os.devnull, access), mode, encoding="utf-8", errors="replace", closefd=False
    )


def discard_stdout() -> None:
    """Discard all further output after a write has failed.

    The interpreter flushes stdout again at exit, and would otherwise report the same error.
    """
    os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())


def guard_stderr(*, stops_with_stdout: bool = False) -> None:
    """Make `sys.stderr` discard the text that it cannot write, as Java's `System.err` does.

    With `stops_with_stdout`, the broken pipe of `2>&1 | head` still raises its error.
    """
    if (old := sys.__stderr__) is None or old is not sys.stderr:
        return  # It is closed, is already guarded, or belongs to the calling program.
    if isinstance(getattr(old.buffer, "raw", old.buffer), FileIO):  # A Windows console is not.
        file = _GuardedFile(2, "w", closefd=False)
        file.stops = stops_with_stdout and bool(sys.__stdout__) and os.path.sameopenfile(1, 2)
        atexit.register(setattr, file, "stops", False)  # A failed flush at exit gives status 120.
        buffer = BufferedWriter(file)
        sys.stderr = TextIOWrapper(buffer, old.encoding, old.errors, "\n", line_buffering=True)


class _GuardedFile(FileIO):
    stops = False

    def write(self, data: Any, /) -> int:
        try:
            return os.write(self.fileno(), data)
        except OSError as error:
            if self.stops and is_broken_stdout(error):
                raise  # Every write raises it, because a caller such as `logging` may ignore one.
            return len(data)


def finish_stdout() -> list[OSError]:
    """Flush a command's last output. Return any error, unless the reader has merely exited."""
    try:
        if sys.stdout is not None:
            sys.stdout.flush()
    except OSError as error:
        is_broken = is_broken_stdout(error)
        discard_stdout()
        return [] if is_broken else [error]
    return []

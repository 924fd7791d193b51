"""Handles standard streams that are closed or cannot be written."""

import os
import sys
from typing import Literal, TextIO

from minikafka.runtime.system import is_broken_stdout


def replace_closed_streams(*, needs_output: bool = True) -> None:
    """Replace the streams that Python has set to None because they were closed, as by `>&-`.

    Reading the new stdin raises OSError, because missing input is not empty input. If
    `needs_output` is true, writing to the new stdout raises it too, so that a consumer does not
    commit records that nobody has received. Any other output is discarded.
    """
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
    _discard(sys.stdout)


def _discard(stream: TextIO) -> None:
    os.dup2(os.open(os.devnull, os.O_WRONLY), stream.fileno())


def write_stderr(text: str) -> None:
    """Write a message. If that fails, discard it and all later ones, as `2>&-` would.

    Raises the error only if stderr is stdout's broken pipe, so that `2>&1 | head` stops a command.
    """
    try:
        sys.stderr.write(text)
    except OSError as error:
        fd = sys.stderr.fileno()
        is_output_broken = is_broken_stdout(error) and os.path.sameopenfile(fd, sys.stdout.fileno())
        _discard(sys.stderr)
        if is_output_broken:
            raise


def finish_stderr() -> None:
    """Discard what argparse or logging could not write, or else Python exits with status 120."""
    try:
        if sys.stderr is not None:
            sys.stderr.flush()
    except OSError:
        _discard(sys.stderr)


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

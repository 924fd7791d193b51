"""Gives each line its priority if an output stream leads to systemd's journal.

journald takes a line's priority from a prefix such as `<4>`, and removes that prefix. See
sd-daemon(3), and `$JOURNAL_STREAM` in systemd.exec(5).
"""

from __future__ import annotations

import io
import os
import sys
import warnings
from typing import TYPE_CHECKING, Final, TextIO

if TYPE_CHECKING:
    from collections.abc import Iterator

    from _typeshed import ReadableBuffer

CRITICAL: Final = 2
ERROR: Final = 3
WARNING: Final = 4
INFO: Final = 6
DEBUG: Final = 7

LINE_BYTES_MAX: Final = 48 * 1024 - 8
"""The longest text that fits, with its prefix and line break, into journald's default `LineMax`."""


def is_journal(descriptor: int) -> bool:
    """Return whether a descriptor leads to the journal.

    The variable alone proves nothing, because a process with redirected output inherits it too.
    """
    try:
        status = os.fstat(descriptor)
    except OSError:
        return False
    return os.environ.get("JOURNAL_STREAM") == f"{status.st_dev}:{status.st_ino}"


def with_priority(priority: int, text: bytes) -> bytes:
    """Return whole lines that each start with the priority.

    journald also starts a new entry after a NUL and within an overlong line. The text is broken at
    those places too, so that none of it can be taken for a priority.
    """
    lines = text.replace(b"\0", b"\n").splitlines()
    return b"".join(b"<%d>%b\n" % (priority, part) for line in lines for part in _parts(line))


def _parts(line: bytes) -> Iterator[bytes]:
    while len(line) > LINE_BYTES_MAX:
        end = LINE_BYTES_MAX
        while end > LINE_BYTES_MAX - 3 and line[end] & 0xC0 == 0x80:  # Keep UTF-8 characters whole.
            end -= 1
        yield line[:end]
        line = line[end:]
    yield line


def prioritize_standard_streams() -> None:
    """Give a priority to the text that bypasses `logging`, such as an uncaught exception.

    Text on `sys.stderr` is an error, unless it is a warning of Python. A stream that does not lead
    to the journal is left alone.
    """
    if is_journal(1):
        sys.stdout = _stream(sys.stdout, INFO)
    if is_journal(2):
        of_warnings, sys.stderr = _stream(sys.stderr, WARNING), _stream(sys.stderr, ERROR)

        def show(
            message: Warning | str,
            category: type[Warning],
            filename: str,
            lineno: int,
            file: TextIO | None = None,
            line: str | None = None,
        ) -> None:
            text = warnings.formatwarning(message, category, filename, lineno, line)
            (file or of_warnings).write(text)

        warnings.showwarning = show


def _stream(original: TextIO, priority: int) -> TextIO:
    buffer = io.BufferedWriter(_PrefixingFile(original.fileno(), priority))
    return io.TextIOWrapper(buffer, original.encoding, original.errors, line_buffering=True)


class _PrefixingFile(io.FileIO):
    def __init__(self, descriptor: int, priority: int) -> None:
        super().__init__(descriptor, "w", closefd=False)
        self._priority = priority

    def write(self, data: ReadableBuffer, /) -> int:
        text = bytes(data)
        rest = with_priority(self._priority, text)
        while rest:
            rest = rest[os.write(self.fileno(), rest) :]
        return len(text)

"""Shows the end of what a user's command has printed."""

import os
import re
from typing import IO, Final

from minikafka.runtime.printable import printable

_OUTPUT_BYTES: Final = 1 << 16
_OUTPUT_LINES: Final = 15
_LINE_LENGTH: Final = 300
_TERMINAL_CODE: Final = re.compile(r"\x1b(\[[0-?]*[ -/]*[@-~]|\([0-B])")
"""A color, or another sequence that only a terminal understands."""


def last_lines(output: IO[bytes]) -> list[str]:
    """Return the end of a command's output, in a form that is safe to print."""
    output.seek(max(0, output.seek(0, os.SEEK_END) - _OUTPUT_BYTES))
    text = output.read(_OUTPUT_BYTES).decode(errors="replace")
    lines = _TERMINAL_CODE.sub("", text).expandtabs(4).splitlines()
    return [printable(line[:_LINE_LENGTH]) for line in lines[-_OUTPUT_LINES:]]

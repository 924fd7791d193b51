"""Asks for confirmation before irreversible actions. There is no prompt without a terminal."""

from __future__ import annotations

import sys

from minikafka.cli.exits import ToolError
from minikafka.cli.terminal.output import tell
from minikafka.cli.terminal.standard_input import split_input
from minikafka.runtime.printable import printable


def is_somebody_there() -> bool:
    """Return whether both stdin and stderr are terminals, so that the user can answer a prompt."""
    return sys.stdin.isatty() and sys.stderr.isatty()


async def confirm(what_happens: str, *, yes: bool) -> None:
    """Describe a destructive action and, on a terminal, ask for confirmation unless `yes` is true.

    Raises ToolError if the user declines.
    """
    tell(what_happens)
    if not yes and is_somebody_there() and not await is_agreed("Continue?"):
        raise ToolError("nothing was changed")


async def is_agreed(question: str) -> bool:
    """Ask a question and return True only if the user answers "y" or "yes"."""
    sys.stderr.write(f"{printable(question)} [y/N] ")
    sys.stderr.flush()
    async for lines in split_input(sys.stdin.fileno(), b"\n"):
        return lines[0].strip().lower() in (b"y", b"yes")
    return False

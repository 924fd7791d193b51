"""Asks the person at the terminal before something that cannot be undone. Scripts are not asked."""

from __future__ import annotations

import sys

from minikafka.cli.exits import ToolError
from minikafka.cli.terminal.output import tell
from minikafka.cli.terminal.standard_input import split_input
from minikafka.runtime.printable import printable


def is_somebody_there() -> bool:
    """Whether a person can read a question and answer it."""
    return sys.stdin.isatty() and sys.stderr.isatty()


async def confirm(what_happens: str, *, yes: bool) -> None:
    """Tell what is about to be destroyed, and ask a person unless `yes`. ToolError after a no."""
    tell(what_happens)
    if not yes and is_somebody_there() and not await is_agreed("Go on?"):
        raise ToolError("nothing was changed")


async def is_agreed(question: str) -> bool:
    """Whether the person says yes; anything else is a no."""
    sys.stderr.write(f"{printable(question)} [y/N] ")
    sys.stderr.flush()
    async for lines in split_input(sys.stdin.fileno(), b"\n"):
        return lines[0].strip().lower() in (b"y", b"yes")
    return False

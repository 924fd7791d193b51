"""Asks the user for confirmation before irreversible actions. A command that does not run on a
terminal proceeds without asking.
"""

import os
import sys

from minikafka.cli.exits import ToolError
from minikafka.cli.terminal.output import print_message
from minikafka.cli.terminal.standard_input import split_input
from minikafka.runtime.printable import printable


def is_interactive() -> bool:
    """Return whether both stdin and stderr are terminals, so that the user can answer a prompt."""
    return sys.stdin.isatty() and sys.stderr.isatty()


async def confirm(what_happens: str, *, yes: bool) -> None:
    """Describe a destructive action and, on a terminal, ask for confirmation unless `yes` is true.

    Raises ToolError if the user declines.
    """
    print_message(what_happens)
    if not yes and is_interactive() and not await ask_yes_no("Continue?"):
        raise ToolError("nothing was changed")


async def ask_yes_no(question: str) -> bool:
    """Ask a question and return True only if the user answers "y" or "yes"."""
    # Unlike `sys.stderr`, this raises an error if the question cannot be shown.
    os.write(sys.stderr.fileno(), f"{printable(question)} [y/N] ".encode())
    async for lines in split_input(sys.stdin.fileno(), b"\n"):
        return lines[0].strip().lower() in (b"y", b"yes")
    return False

"""Asks the person at the terminal before something that cannot be undone. Scripts are not asked."""

from __future__ import annotations

import sys

from minikafka.cli.terminal.standard_input import split_input


def is_somebody_there() -> bool:
    """Whether a person can read a question and answer it."""
    return sys.stdin.isatty() and sys.stderr.isatty()


async def is_agreed(question: str) -> bool:
    """Whether the person says yes; anything else is a no."""
    sys.stderr.write(f"{question} [y/N] ")
    sys.stderr.flush()
    async for lines in split_input(sys.stdin.fileno(), b"\n"):
        return lines[0].strip().lower() in (b"y", b"yes")
    return False

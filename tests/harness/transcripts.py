"""Runs transcript tests.

In a transcript, a line that starts with `> ` is a command, and the lines below it are the expected
output. Empty lines and `#` comments are preserved. `pytest tests/scenarios --record` replaces the
expected output with the actual output.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
    from pathlib import Path

is_recording = False
"""Whether pytest runs with `--record`."""


class Stage(Protocol):
    """The object that executes a transcript's commands."""

    def play(self, command: str) -> list[str]:
        """Execute a command and return its output lines."""
        ...


def played(stage: Stage, text: str) -> str:
    """Execute the commands of a transcript, and return the transcript with the actual output."""
    lines: list[str] = []
    for line in text.splitlines():
        if line.startswith("> "):
            lines += [line, *stage.play(line[2:])]
        elif not line or line.startswith("#"):
            lines.append(line)
    return "\n".join(lines) + "\n"


def assert_transcript_matches(stage: Stage, path: Path) -> None:
    """Assert that the transcript in `path` matches the actual output exactly, or record it."""
    expected = path.read_text("utf-8")
    actual = played(stage, expected)
    if not is_recording:
        assert actual == expected, "if this change is intended, run pytest with --record"
    elif actual != expected:
        path.write_text(actual, "utf-8", newline="\n")

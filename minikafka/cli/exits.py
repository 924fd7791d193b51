"""Exit statuses of the commands, and exceptions that stop a command with a message on stderr."""

from typing import Final

OK: Final = 0
FAILED: Final = 1
USAGE: Final = 2
INTERRUPTED: Final = 130
BROKEN_PIPE: Final = 141


class ToolError(Exception):
    """An error that makes a command print a one-line message and exit with `exit_code`."""

    def __init__(self, text: str, exit_code: int = FAILED) -> None:
        super().__init__(text)
        self.exit_code = exit_code


class IncompleteError(ToolError):
    """Raised after a command has printed partial results. Each item of `lines` describes
    information that is missing from those results.
    """

    def __init__(self, lines: list[str]) -> None:
        super().__init__("; ".join(lines))
        self.lines = lines


class UsageError(ToolError):
    """Raised when the command-line arguments are invalid or contradict each other."""

    def __init__(self, text: str) -> None:
        super().__init__(text, USAGE)

"""Checks the directories that a program, and not an operator, writes into `log.dirs`."""

from typing import Final

HAS_COMMA: Final = "contains a comma, which separates the directories in log.dirs"


def path_problem(path: str) -> str | None:
    """Return why `log.dirs` cannot hold `path`, as the rest of a sentence, or None if it can."""
    # Python decodes each invalid byte of a file name to a lone surrogate.
    if any("\ud800" <= letter <= "\udfff" for letter in path):
        return "is not valid UTF-8, which log.dirs must be"
    return HAS_COMMA if "," in path else None

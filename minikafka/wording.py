"""Formats counts and lists for the messages of the commands, the doctor and the console."""

from collections.abc import Sequence


def counted(count: int, noun: str) -> str:
    """Format a count with a singular or plural noun, as in "1 topic" or "1,200 topics"."""
    return f"{count:,} {noun}{'' if count == 1 else 's'}"


def some_of(names: Sequence[str], at_most: int = 50, count: int = 0) -> str:
    """Join names as in "a, b, c and 7 more". Pass the total as `count` if `names` is incomplete."""
    more = max(count, len(names)) - at_most
    return ", ".join(names[:at_most]) + (f" and {more:,} more" if more > 0 else "")

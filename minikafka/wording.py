"""Counts and lists in sentences, as the commands, the doctor and the console write them."""

from collections.abc import Sequence


def counted(count: int, noun: str) -> str:
    """`1 topic`, `1,200 topics`."""
    return f"{count:,} {noun}{'' if count == 1 else 's'}"


def some_of(names: Sequence[str], at_most: int = 50, count: int = 0) -> str:
    """`a, b, c and 7 more`; `names` may be only the first of `count`."""
    more = max(count, len(names)) - at_most
    return ", ".join(names[:at_most]) + (f" and {more:,} more" if more > 0 else "")

"""Lists and counts, as they stand in a sentence."""

from __future__ import annotations

from collections.abc import Sequence


def some_of(names: Sequence[str], at_most: int = 50) -> str:
    """`a, b, c and 7 more`."""
    more = f" and {len(names) - at_most:,} more" if len(names) > at_most else ""
    return ", ".join(names[:at_most]) + more


def counted(count: int, noun: str) -> str:
    """`1 topic`, `1,200 topics`."""
    return f"{count:,} {noun}{'' if count == 1 else 's'}"

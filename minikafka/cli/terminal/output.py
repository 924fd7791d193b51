"""What admin tools print: a table for people, one JSON document for programs."""

from __future__ import annotations

import json
import sys
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from minikafka.runtime.printable import printable

Rows = Iterable[Sequence[object]]


def print_json(document: Any) -> None:
    """One document, indented; what a terminal would not show as text is escaped."""
    for line in json.dumps(document, indent=2, ensure_ascii=False).split("\n"):
        if not line.isprintable():
            line = "".join(c if c.isprintable() else json.dumps(c)[1:-1] for c in line)
        sys.stdout.write(line + "\n")


def print_rows(columns: Mapping[str, str], rows: Rows, *, as_json: bool) -> None:
    """A table, or a list of objects; `columns` has the key in JSON of each title."""
    if as_json:
        print_json([dict(zip(columns.values(), row, strict=True)) for row in rows])
    else:
        print_table(list(columns), rows)


def tell(text: str) -> None:
    """A line for the person, on stderr, behind what was printed so far."""
    sys.stdout.flush()
    sys.stderr.write(printable(text) + "\n")


def print_table(titles: Sequence[str], rows: Rows) -> None:
    """Columns as wide as they need to be, numbers to the right. Nothing at all without rows."""
    cells = [[_text(cell) for cell in row] for row in rows]
    if not cells:
        return
    widths = [max(map(len, column)) for column in zip(titles, *cells, strict=True)]
    numeric = [all(_is_number(cell) for cell in column) for column in zip(*cells, strict=True)]
    for line in (titles, *cells):
        shown = [
            cell.rjust(width) if number else cell.ljust(width)
            for cell, width, number in zip(line, widths, numeric, strict=True)
        ]
        sys.stdout.write("  ".join(shown).rstrip() + "\n")


def joined(numbers: Iterable[int]) -> str:
    """`1,2,3`."""
    return ",".join(map(str, numbers))


def by_topic_text(places: Iterable[tuple[str, int]]) -> str | None:
    """`orders:0,1 payments:2`; None without any."""
    topics: dict[str, list[int]] = {}
    for topic, partition in sorted(places):
        topics.setdefault(topic, []).append(partition)
    return " ".join(f"{topic}:{joined(numbers)}" for topic, numbers in topics.items()) or None


def _text(cell: object) -> str:
    if cell is None:
        return "-"
    if isinstance(cell, bool):
        return "yes" if cell else "no"
    return printable(str(cell))


def _is_number(cell: str) -> bool:
    return cell == "-" or cell.removeprefix("-").isdecimal()

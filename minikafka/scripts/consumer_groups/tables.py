"""Prints the padded tables of `kafka-consumer-groups`."""

from collections.abc import Mapping, Sequence
from typing import Final

Row = Mapping[str, object]

_GROWING: Final = {
    "GROUP": 15,
    "TOPIC": 15,
    "CONSUMER-ID": 15,
    "GROUP-INSTANCE-ID": 17,
    "HOST": 15,
    "CLIENT-ID": 15,
    "COORDINATOR (ID)": 25,
    "CURRENT-ASSIGNMENT": 20,
    "TARGET-ASSIGNMENT": 20,
}
"""The least width of each column that grows with its content."""
_FIXED: Final = {
    "PARTITION": 10,
    "ASSIGNMENT-STRATEGY": 20,
    "STATE": 20,
    "TARGET-ASSIGNMENT-EPOCH": 25,
}
_DEFAULT_WIDTH: Final = 15


def print_table(titles: Sequence[str], rows: Sequence[Row], *, pad_last: bool = False) -> None:
    """Print an empty line followed by a table. A cell that is missing or None is shown as a dash.

    If the last column's title is empty, every line ends with a space. One of Kafka's tables has
    such trailing spaces, and this reproduces them.
    """
    cells = [
        [title and ("-" if row.get(title) is None else str(row[title])) for title in titles]
        for row in rows
    ]
    widths = [
        max([_GROWING[title], *(len(line[column]) for line in cells)])
        if title in _GROWING
        else _FIXED.get(title, _DEFAULT_WIDTH)
        for column, title in enumerate(titles)
    ]
    if not pad_last:
        widths[-1] = 0
    print()
    for line in (titles, *cells):
        print(*map(str.ljust, line, widths, strict=False))

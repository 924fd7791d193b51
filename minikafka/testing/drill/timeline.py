"""What has happened in a case, for the report of a failure."""

from collections.abc import Sequence
from itertools import groupby
from typing import Final, Literal, NamedTuple

Mark = Literal["outage", "settled"]
"""The start or the end of an outage, or else the end of the calm beginning or of a round."""

_LINES_MAX: Final = 16


class Entry(NamedTuple):
    """One line of a timeline."""

    line: str
    mark: Mark | None = None


def shortened(timeline: Sequence[Entry]) -> list[str]:
    """Keep the last round of a long timeline: how it began, its outages, and how it ended."""
    if len(timeline) <= _LINES_MAX:
        return [each.line for each in timeline]
    half, end = _LINES_MAX // 2, len(timeline)
    began = max((i for i in range(end - 1) if timeline[i].mark == "settled"), default=0)
    kept = {i for i in range(began, end) if timeline[i].mark == "outage"}
    kept |= {*range(began, began + half), *range(end - half, end)}
    lines = (each.line if i in kept else "  ..." for i, each in enumerate(timeline))
    return [line for line, _ in groupby(lines)]

"""Compares a group's output with its input, in which each partition has the numbers from 0 on."""

from collections import Counter
from collections.abc import Sequence
from typing import NamedTuple

Record = tuple[int, int]
"""A partition, and a number in it."""


class Audit(NamedTuple):
    missing: list[Record]
    repeated: list[Record]
    reordered: list[Record]
    """The records whose first copy follows the first copy of a later record."""
    invented: list[Record]

    def failures(self, *, may_repeat: bool) -> list[str]:
        return [
            f"{len(records)} {kind}, from (partition, number) {records[:3]} on"
            for kind, records in self._asdict().items()
            if records and not (may_repeat and kind == "repeated")
        ]


def audit(written_count: int, output: Sequence[Sequence[int]]) -> Audit:
    """`written_count` is the length of each input partition."""
    found = Audit([], [], [], [])
    for partition, numbers in enumerate(output):
        copies, highest = Counter(numbers), -1
        found.missing.extend((partition, n) for n in range(written_count) if n not in copies)
        for number, count in copies.items():
            if count > 1:
                found.repeated.append((partition, number))
            if number < highest:
                found.reordered.append((partition, number))
            if number >= written_count:
                found.invented.append((partition, number))
            highest = max(highest, number)
    return found

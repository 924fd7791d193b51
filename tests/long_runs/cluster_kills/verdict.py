"""Counts the acknowledged records that are lost, duplicated or out of order.

A writer numbers its records 0, 1, 2, ... in each partition and produces them in that order. Each
partition must therefore contain exactly that sequence for each writer.
"""

from array import array
from collections import defaultdict
from collections.abc import Mapping
from itertools import pairwise
from typing import NamedTuple

Row = tuple[str, int]  # writer and partition


class Verdict(NamedTuple):
    records: int
    lost: int
    duplicated: int
    out_of_order: int
    unknown: int
    examples: tuple[str, ...]

    @property
    def clean(self) -> bool:
        return not (self.lost or self.duplicated or self.out_of_order or self.unknown)

    def __str__(self) -> str:
        counts = f"{self.records} records: {self.lost} lost, {self.duplicated} duplicated, "
        counts += f"{self.out_of_order} out of order, {self.unknown} never acknowledged"
        return "\n".join((counts, *self.examples))


class Ledger:
    """The record numbers that were read so far, for each writer and partition."""

    def __init__(self) -> None:
        self._read: dict[Row, array[int]] = defaultdict(lambda: array("I"))

    def take(self, writer: str, partition: int, number: int) -> None:
        """Add the next record that was read from a partition."""
        self._read[writer, partition].append(number)

    def verify(self, acknowledged: Mapping[Row, int]) -> Verdict:
        """Compare the records that were read with the acknowledged count per writer
        and partition.
        """
        lost = duplicated = out_of_order = unknown = 0
        examples: list[str] = []
        for row in sorted(acknowledged.keys() | self._read.keys()):
            numbers = self._read[row]
            count = acknowledged.get(row, 0)
            found = set(numbers)
            missing = sorted(set(range(count)) - found)
            backwards = [(before, after) for before, after in pairwise(numbers) if after < before]
            lost += len(missing)
            duplicated += len(numbers) - len(found)
            out_of_order += len(backwards)
            unknown += sum(number >= count for number in found)
            if missing:
                examples.append(f"{row}: lost {_shown(missing)}")
            if len(numbers) > len(found):
                examples.append(f"{row}: {len(numbers)} records, but only {len(found)} distinct")
            if backwards:
                examples.append(f"{row}: these pairs are out of order: {_shown(backwards)}")
        total = sum(map(len, self._read.values()))
        return Verdict(total, lost, duplicated, out_of_order, unknown, tuple(examples))


def _shown(values: list[int] | list[tuple[int, int]]) -> str:
    more = f" and {len(values) - 5} more" if len(values) > 5 else ""
    return f"{values[:5]}{more}"

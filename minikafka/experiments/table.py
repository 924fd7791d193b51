"""Tables of measured values.

NaN represents a value that a run could not measure, such as the CPU time of a remote broker.
"""

import math
import statistics
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

Cell = str | float
Row = Mapping[str, Cell]


class Figure(float):
    """A number that is rounded for display when formatted, for example 12,345, 12.3 or 0.12."""

    def __format__(self, spec: str) -> str:
        if math.isnan(self):
            return "n/a"
        value = float(self)
        if spec:
            return format(value, spec)
        if abs(value) >= 100:
            return f"{value:,.0f}"
        return f"{value:.3g}" if abs(value) >= 1 else f"{round(value, 4):.2g}"


def ratio(numerator: float, denominator: float) -> Figure:
    """Return the quotient, or NaN if the denominator is zero."""
    return Figure(numerator / denominator if denominator else math.nan)


def cell_text(cell: Cell) -> str:
    return cell if isinstance(cell, str) else f"{Figure(cell)}"


class Figures:
    """A view of a row that exposes each number as an attribute named after its column."""

    def __init__(self, row: Row) -> None:
        self._row = row

    def __getattr__(self, column: str) -> Figure:
        return Figure(self._row[column])


@dataclass(frozen=True)
class Table:
    """A table of measurements.

    `columns` maps the keys of the rows to column headings, which include the unit. The columns for
    the settings that the experiment varies come before the columns for the measured values.
    """

    columns: Mapping[str, str]
    rows: Sequence[Row]

    def where(self, **cells: Cell) -> Table:
        """Return a table of the rows that have the given value in each given column."""
        return Table(self.columns, [row for row in self.rows if cells.items() <= row.items()])

    def row(self, *settings: Cell) -> Figures:
        """Return the first table row whose first columns hold the values in `settings`.

        If no row matches, return a row in which every value is NaN.
        """
        found = self.where(**dict(zip(self.columns, settings, strict=False))).rows
        return Figures(found[0] if found else dict.fromkeys(self.columns, math.nan))

    def relabeled(self, labels: Mapping[str, str]) -> Table:
        """Return a copy of the table with different texts in its cells.

        If a cell starts with a key of `labels`, that prefix is replaced by the key's value.
        """

        def relabel(cell: Cell) -> Cell:
            for stored, shown in labels.items():
                if isinstance(cell, str) and cell.startswith(stored):
                    return shown + cell.removeprefix(stored)
            return cell

        rows = [{key: relabel(cell) for key, cell in row.items()} for row in self.rows]
        return Table(self.columns, rows)

    def distinct(self, column: str) -> list[Cell]:
        """Return the distinct values of a column, in order of first appearance."""
        return list(dict.fromkeys(row[column] for row in self.rows))

    def is_numeric(self, column: str) -> bool:
        return not any(isinstance(row[column], str) for row in self.rows)

    def largest(self, column: str) -> Figure:
        """Return the largest number in a column, ignoring NaN. Return NaN if there is no other
        value.
        """
        figures = (float(row[column]) for row in self.rows)
        return Figure(max((each for each in figures if not math.isnan(each)), default=math.nan))


def text_table(rows: Sequence[Mapping[str, str]]) -> Table:
    """Build a table from rows that map each column heading to the text of a cell."""
    return Table({heading: heading for heading in rows[0]}, rows)


def median_rows(rounds: Sequence[Sequence[Row]]) -> list[Row]:
    """Merge the tables from repeated runs of a measurement, using the median of each numeric
    cell.
    """
    return [
        {
            key: cell if isinstance(cell, str) else statistics.median(float(r[key]) for r in same)
            for key, cell in same[0].items()
        }
        for same in zip(*rounds, strict=True)
    ]

"""The conclusion of an experiment: its text, its charts, and claims that the results can refute."""

import math
from collections.abc import Sequence
from dataclasses import dataclass

from minikafka.experiments.table import Figure, Table


@dataclass(frozen=True)
class Claim:
    """A statement on an experiment's report page, together with the measured value that checks the
    statement.

    `figure` is either a number that must lie within the inclusive bounds, or a boolean that must be
    true. If it is a number, `statement` contains "{}" where the measured value is shown.
    """

    statement: str
    figure: float | bool
    at_least: float = -math.inf
    at_most: float = math.inf

    @property
    def holds(self) -> bool | None:
        """Whether the measured value supports the claim, or None if the value could not be
        measured.
        """
        if isinstance(self.figure, bool):
            return self.figure
        return None if math.isnan(self.figure) else self.at_least <= self.figure <= self.at_most

    def __str__(self) -> str:
        if isinstance(self.figure, bool):
            return f"{self.statement}."
        measured = self.statement.format(Figure(self.figure))
        return f"{measured}. The expected value is {self._bounds()}."

    def _bounds(self) -> str:
        low, high = Figure(self.at_least), Figure(self.at_most)
        if math.isinf(low):
            return f"at most {high}" if high else "0"
        if math.isinf(high):
            return f"at least {low}"
        return f"{low}" if low == high else f"between {low} and {high}"


@dataclass(frozen=True)
class Bars:
    """A horizontal bar chart of the column `value`.

    Bars are grouped by the column `category` and colored by the column `series`.
    """

    title: str
    table: Table
    category: str
    value: str
    series: str | None = None
    caption: str = ""


@dataclass(frozen=True)
class Lines:
    """A line chart of the column `value` against the column `x`, with one line per `series`."""

    title: str
    table: Table
    x: str
    value: str
    series: str | None = None
    log_x: bool = False
    steps: bool = False
    caption: str = ""


@dataclass(frozen=True)
class SequenceDiagram:
    """A sequence diagram, drawn from a table with the time, sender, receiver and text of each
    message.

    The table has the columns in `TRANSCRIPT`. A row without a receiver is drawn as a note.
    """

    title: str
    table: Table
    caption: str = ""


TRANSCRIPT = {"ms": "time (ms)", "sender": "from", "receiver": "to", "message": "message"}


@dataclass(frozen=True)
class PathDiagram:
    """A diagram of the places through which data passes, with one path per method, side by side.

    Each row of the table is one move, with the columns in `MOVES`. The diagram explains a
    mechanism, and shows no measurements.
    """

    title: str
    table: Table
    caption: str = ""


MOVES = {"method": "method", "source": "from", "target": "to", "how": "moved by"}

Chart = Bars | Lines | SequenceDiagram | PathDiagram
"""A picture on a report page. The page sets its `caption`, which is drawn into the picture."""


@dataclass(frozen=True)
class Answer:
    """The conclusion of an experiment: the texts, charts and checked claims of its report page.

    The texts may contain `code` in backticks. A blank line in `finding` or `advice` starts a new
    paragraph. Other line breaks and indentation are ignored.
    """

    summary: str
    finding: str
    """The paragraphs of the report page that describe the measured results."""
    advice: str
    """The conclusions and recommendations, which follow `finding` on the page."""
    charts: Sequence[Chart]
    claims: Sequence[Claim]
    example: str = ""
    """Python source code that the report page shows as an example, below the text and the
    charts.
    """

    @property
    def refuted(self) -> list[Claim]:
        """The claims that the measurements contradict."""
        return [claim for claim in self.claims if claim.holds is False]

"""Builds the content of a report page, independent of its output format.

A page shows the answer first, followed by the measurements that support it.
"""

import math
import shlex
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from minikafka.experiments.answer import Answer, Chart, Messages
from minikafka.experiments.experiment import Measurement, Venue
from minikafka.experiments.results import Result, Run
from minikafka.experiments.table import Figure, Table

TITLE: Final = "Questions about Kafka, answered by measurement"
_BUSY_CORES: Final = 0.3
_VERDICTS: Final = {True: "Holds", False: "DOES NOT HOLD", None: "Not measured"}


@dataclass(frozen=True)
class Heading:
    """A section heading."""

    text: str


@dataclass(frozen=True)
class Notice:
    """A highlighted warning that the results may be incomplete or unreliable."""

    text: str


@dataclass(frozen=True)
class Code:
    """A code block with a command or an example."""

    text: str
    language: str


@dataclass(frozen=True)
class Items:
    """A bulleted list."""

    texts: Sequence[str]


Block = str | Heading | Notice | Code | Items | Table | Chart


@dataclass(frozen=True)
class Page:
    """A page of a report.

    `name` is used in file names and links. A string in `blocks` is a paragraph.
    """

    name: str
    title: str
    summary: str
    blocks: Sequence[Block]


def page_of(result: Result) -> Page:
    """Build the report page for one experiment's result."""
    answer = result.answer()
    summary = _one_line(answer.summary)
    if answer.refuted:
        summary += " (Not fully borne out by this run.)"
    elif any(claim.holds is None for claim in answer.claims):
        summary += " (Only partly measured by this run.)"
    blocks = [*_answer(result, answer), *_evidence(result, answer)]
    return Page(result.experiment.name, result.experiment.question, summary, blocks)


def load_notices(other_load_cores: float | None) -> list[Notice]:
    """Return a warning if other programs used enough CPU to disturb real-time measurements."""
    if other_load_cores is None or other_load_cores < _BUSY_CORES:
        return []
    return [
        Notice(
            f"The machine was busy: other programs used {other_load_cores:.1f} cores. Throughput "
            "and latency measured in real time are unreliable."
        )
    ]


def _answer(result: Result, answer: Answer) -> Iterator[Block]:
    for claim in answer.refuted:
        yield Notice(f"This run does not bear out this part of the answer: {claim}")
    if any(each.venue is not Venue.SIMULATION for each in result.experiment.measurements):
        yield from load_notices(result.run.other_load_cores)
    if any(claim.holds is None for claim in answer.claims):
        yield Notice(
            "Figures shown as n/a could not be measured: the brokers' CPU and memory need local "
            "processes on Linux, and replication needs three brokers."
        )
    charts = [
        chart
        for chart in answer.charts
        if isinstance(chart, Messages) or not math.isnan(chart.table.largest(chart.value))
    ]
    yield from charts[:1]
    yield _one_line(answer.finding)
    yield _one_line(answer.advice)
    yield from charts[1:]
    if answer.example:
        yield Code(answer.example.strip(), "python")


def _evidence(result: Result, answer: Answer) -> Iterator[Block]:
    experiment, run = result.experiment, result.run
    yield Heading("What we expected")
    yield _one_line(experiment.expectation)
    yield Heading("Measurements")
    for measurement, table in zip(experiment.measurements, result.tables(), strict=True):
        yield _method(measurement, run)
        yield table
    yield Heading("Checks against these figures")
    yield Items([f"{_VERDICTS[claim.holds]}: {claim}" for claim in answer.claims])
    yield Heading("Repeat it")
    words = ["minikafka", "bench", "run", experiment.name]
    words += ["--full"] if run.full else []
    words += ["--bootstrap-server", run.bootstrap] if run.bootstrap else []
    yield Code(shlex.join(words), "sh")
    load = "unknown" if run.other_load_cores is None else f"{run.other_load_cores:.1f} cores"
    yield (
        f"Run of {run.date}, {Figure(run.duration_s)} s, minikafka {run.version}. {run.machine}. "
        f"Other load on the machine: {load}."
    )


def _method(measurement: Measurement, run: Run) -> str:
    venue = measurement.venue.value
    if run.bootstrap and measurement.venue is Venue.ANY_CLUSTER:
        venue = f"Measured in real time against the cluster at `{run.bootstrap}`."
    rounds = f"Medians of {measurement.round_count(run.full)} rounds." if measurement.noisy else ""
    return _one_line(f"{measurement.measure.__doc__ or ''} {venue} {rounds}")


def _one_line(text: str) -> str:
    return " ".join(text.split())

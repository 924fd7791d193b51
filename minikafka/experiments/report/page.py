"""Builds the content of an experiment's report page, independent of the output format.

A page shows the conclusion first, followed by the measurements that support it.
"""

import math
import shlex
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Final

from minikafka.experiments.answer import Answer, Bars, Chart, Lines, PathDiagram
from minikafka.experiments.experiment import Environment, Measurement
from minikafka.experiments.lab.meters import is_busy
from minikafka.experiments.results import Result, Run
from minikafka.experiments.table import Figure, Table

TITLE: Final = "Questions about Kafka, answered by measurement"
_CLAIM_STATUS: Final = {True: "Confirmed", False: "CONTRADICTED", None: "Not measured"}


@dataclass(frozen=True)
class Heading:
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
    if result.was_disturbed:
        summary += " (The machine was busy, so this run neither confirms nor contradicts this.)"
    elif answer.refuted:
        summary += " (The results of this run contradict part of this answer.)"
    elif any(claim.holds is None for claim in answer.claims):
        summary += " (This run could measure only part of what this answer claims.)"
    blocks = [*_answer(result, answer), *_evidence(result, answer)]
    return Page(result.experiment.name, result.experiment.question, summary, blocks)


def load_notices(other_load_cores: float | None) -> list[Notice]:
    """Return a warning if other programs used enough CPU to disturb real-time measurements."""
    if not is_busy(other_load_cores):
        return []
    return [
        Notice(
            f"The machine was busy: other programs used {other_load_cores:.1f} cores. Throughput, "
            "latency and CPU time measured in real time are unreliable. CPU time per record can be "
            "far too low, because delayed clients send larger batches."
        )
    ]


def caption(subject: str, busy_cores: float | None) -> str:
    """Return the text under a chart, which people copy without its page.

    `subject` says what was measured. A warning follows if `busy_cores` disturb a measurement.
    """
    if not is_busy(busy_cores):
        return subject
    return (
        f"{subject}\nThe machine was busy: other programs used {busy_cores:.1f} cores. Results "
        "that were measured in real time are unreliable."
    )


def _caption(result: Result, chart: Chart) -> str:
    if isinstance(chart, PathDiagram):
        return ""
    run, measurements = result.run, result.experiment.measurements
    sources = [each for each in measurements if each.columns == chart.table.columns]
    subjects = dict.fromkeys(_subject(each, run) for each in sources or measurements)
    return caption(
        f"The experiment {result.experiment.name} measured {', and '.join(subjects)}. {run.date}.",
        run.other_load_cores if result.was_disturbed else None,
    )


def _subject(measurement: Measurement, run: Run) -> str:
    if measurement.environment is Environment.SIMULATION:
        return f"minikafka {run.version} in its simulation"
    if measurement.environment is Environment.THIS_MACHINE:
        return f"transfers between processes on one machine: {run.machine}"
    if run.bootstrap and measurement.environment is Environment.ANY_CLUSTER:
        return (
            f"the cluster at {run.bootstrap} with the Python SDK of minikafka {run.version}, "
            f"from this machine: {run.machine}"
        )
    return f"minikafka {run.version} on one machine: {run.machine}"


def _answer(result: Result, answer: Answer) -> Iterator[Block]:
    for claim in result.refuted():
        yield Notice(f"The results of this run contradict the following claim. {claim}")
    if result.was_disturbed:
        yield from load_notices(result.run.other_load_cores)
    if any(claim.holds is None for claim in answer.claims):
        yield Notice(
            "Figures shown as n/a could not be measured. Measuring broker CPU and memory requires "
            "local brokers on Linux, and measuring replication requires three brokers."
        )
    charts = [
        replace(
            chart,
            table=chart.table.relabeled(result.experiment.labels),
            caption=_caption(result, chart),
        )
        for chart in answer.charts
        if not isinstance(chart, Bars | Lines) or not math.isnan(chart.table.largest(chart.value))
    ]
    yield from charts[:1]
    for text in (answer.finding, answer.advice):
        yield from map(_one_line, text.split("\n\n"))
    yield from charts[1:]
    if answer.example:
        yield Code(answer.example.strip(), "python")


def _evidence(result: Result, answer: Answer) -> Iterator[Block]:
    experiment, run = result.experiment, result.run
    yield Heading("Hypothesis")
    yield _one_line(experiment.expectation)
    yield Heading("Measurements")
    for measurement, table in zip(experiment.measurements, result.tables(), strict=True):
        yield _method(measurement, run)
        yield table.relabeled(experiment.labels)
    yield Heading("Claims checked against the measurements")
    status = dict.fromkeys(_CLAIM_STATUS, "Not checked") if result.was_disturbed else _CLAIM_STATUS
    yield Items([f"{status[claim.holds]}: {claim}" for claim in answer.claims])
    yield Heading("Reproducing the results")
    command = ["minikafka", "bench", "run", experiment.name]
    command += ["--full"] if run.full else []
    command += ["--bootstrap-server", run.bootstrap] if run.bootstrap else []
    yield Code(shlex.join(command), "sh")
    load = "unknown" if run.other_load_cores is None else f"{run.other_load_cores:.1f} cores"
    yield (
        f"This run was recorded on {run.date} with minikafka {run.version} and took "
        f"{Figure(run.duration_s)} s. It ran on this machine: {run.machine}. The CPU load from "
        f"other programs was {load}."
    )


def _method(measurement: Measurement, run: Run) -> str:
    environment = measurement.environment.value
    if run.bootstrap and measurement.environment is Environment.ANY_CLUSTER:
        environment = f"This was measured in real time on the cluster at `{run.bootstrap}`."
    count = measurement.round_count(run.full)
    rounds = f"Each figure is the median of {count} rounds." if measurement.noisy else ""
    return _one_line(f"{measurement.measure.__doc__ or ''} {environment} {rounds}")


def _one_line(text: str) -> str:
    return " ".join(text.split())

"""Builds the page of the HTML report that compares the brokers."""

import time
from collections.abc import Sequence
from typing import NamedTuple

from bench import price, report
from bench.comparison import Results
from bench.saturation import SATURATED, legend, machine_use
from bench.scenario import ReportedScenario
from minikafka.experiments.answer import Bars
from minikafka.experiments.lab.meters import describe_machine, is_busy
from minikafka.experiments.report.page import (
    Block,
    Code,
    Heading,
    Notice,
    Page,
    caption,
    load_notices,
)
from minikafka.experiments.table import Row, Table


class Section(NamedTuple):
    """One table of the report, with its title and introduction."""

    title: str
    introduction: str
    scenarios: Sequence[ReportedScenario]


def comparison_page(
    sections: Sequence[Section],
    results: Results,
    names: Sequence[str],
    command: str,
    other_load_cores: float | None,
    notices: Sequence[str],
    price_table: Table | None = None,
) -> Page:
    """Build the page of the HTML benchmark report that compares the Kafka implementations. It has a
    table of results and charts of broker CPU time for each section.

    `notices` are warnings about measurements that were skipped or are unreliable.
    """
    scenarios = [scenario for section in sections for scenario in section.scenarios]
    rounds = len(results[scenarios[0].name][names[0]])
    method = f"Each figure is the median of {rounds} round(s). "
    if len(names) > 1:
        method += (
            "The ratio is the first implementation's result divided by the second "
            "implementation's, computed in each round. "
        )
    blocks: list[Block] = [
        *load_notices(other_load_cores),
        *map(Notice, notices),
        f"{method}`bench/README.md` describes the scenarios.",
    ]
    if any(machine_use(results[scenario.name]) for scenario in scenarios):
        blocks.append(legend(names))
    was_busy = is_busy(other_load_cores)
    origin = (
        f"Measured on {time.strftime('%Y-%m-%d %H:%M UTC', time.gmtime())}. "
        f"Machine: {describe_machine()}."
    )
    chart_caption = caption(f"This shows {' and '.join(names)}. {origin}", other_load_cores)
    for section in sections:
        blocks += [Heading(section.title), section.introduction]
        blocks.append(report.table(section.scenarios, results, names, was_busy=was_busy))
        blocks += _cpu_charts(section.scenarios, results, chart_caption)
    if price_table is not None:
        blocks += [Heading(price.TITLE), price.INTRODUCTION, price_table]
    blocks += [Heading("Reproducing the results"), Code(command, "sh"), origin]
    if len(names) == 1:
        summary = (
            "Only one Kafka implementation was measured. If Java and Maven are installed, "
            "`make bench` compares minikafka with Apache Kafka."
        )
        return Page("comparison", f"How fast is {names[0]} on this machine?", summary, blocks)
    summary = (
        "The Kafka implementations ran the same workloads with the same clients, in alternating "
        "rounds."
    )
    return Page("comparison", f"How does {names[0]} compare with {names[1]}?", summary, blocks)


def _cpu_charts(
    scenarios: Sequence[ReportedScenario], results: Results, chart_caption: str
) -> list[Bars]:
    by_unit: dict[str, list[Row]] = {}
    for scenario in scenarios:
        states = {use.state for use in machine_use(results[scenario.name]).values()}
        label = f"{scenario.name} ({SATURATED})" if SATURATED in states else scenario.name
        for figure in scenario.figures:
            if figure.label.startswith("broker CPU"):
                by_unit.setdefault(figure.unit, []).extend(
                    {
                        "scenario": label,
                        "broker": name,
                        "cpu": report.median(rounds, figure.key),
                    }
                    for name, rounds in results[scenario.name].items()
                    if rounds and figure.key in rounds[0]
                )
    return [
        Bars(
            "Broker CPU (lower is better)",
            Table({"scenario": "scenario", "broker": "", "cpu": f"CPU ({unit})"}, rows),
            "scenario",
            "cpu",
            "broker",
            chart_caption,
        )
        for unit, rows in by_unit.items()
    ]

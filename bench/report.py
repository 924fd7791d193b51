"""Reports benchmark results as a table and as JSON, with medians, ratios, goals and bounds."""

import json
import operator
import platform
import statistics
import sys
import time
from collections.abc import Sequence
from importlib.metadata import PackageNotFoundError, version
from os import cpu_count
from pathlib import Path

from harness import apache

from bench import RESULTS
from bench.bounds import RATIO_BOUNDS
from bench.comparison import FLOOR, Results
from bench.contestants import BASELINE, NAMES
from bench.scenario import Figure, Figures, ReportedScenario
from minikafka.experiments.lab.meters import cpu_model
from minikafka.experiments.table import Table, text_table


def median(rounds: list[dict[str, float]], key: str) -> float:
    return statistics.median(figures[key] for figures in rounds)


def ratio(rounds: list[dict[str, float]], others: list[dict[str, float]], key: str) -> float | None:
    """Compare one measured quantity between two Kafka implementations. Return the median, over the
    benchmark rounds, of the value of `key` in `rounds` divided by its value in `others`.

    Dividing two medians would be less accurate, because the speed of a machine changes between
    rounds. Return None if `others` has no positive value for `key`.
    """
    pairs = zip(rounds, others, strict=False)
    ratios = [own[key] / other[key] for own, other in pairs if other.get(key, 0) > 0]
    return statistics.median(ratios) if ratios else None


def _show(value: float | None) -> str:
    if value is None:
        return "–"
    if abs(value) >= 1000:
        return f"{value:,.0f}"
    return f"{value:.3g}" if abs(value) < 100 else f"{value:.0f}"


def _goal(figure: Figure, own: float, to_other: float | None) -> str:
    """Format the performance goal of a measured quantity and whether this run met it, as in "≤ 5
    ok". Return an empty string if the quantity has no goal.
    """
    if figure.at_most is not None:
        return f"≤ {_show(figure.at_most)} {'ok' if own <= figure.at_most else 'MISSED'}"
    for sign, holds, bound in (
        ("≤", operator.le, figure.ratio_at_most),
        ("<", operator.lt, figure.ratio_below),
        ("≥", operator.ge, figure.ratio_at_least),
    ):
        if bound is not None:
            status = "?" if to_other is None else "ok" if holds(to_other, bound) else "MISSED"
            return f"{sign} {bound} × {status}"
    return ""


def _ratio_to(
    other: str, rounds: dict[str, list[Figures]], names: Sequence[str], figure: Figure
) -> float | None:
    return ratio(rounds[names[0]], rounds[other], figure.key)


def _bound(bound: float | None, to_kafka: float | None) -> str:
    if bound is None or to_kafka is None:
        return ""
    return f"≤ {bound} × {'ok' if to_kafka <= bound else 'EXCEEDED'}"


def _cells(
    scenario: str, figure: Figure, rounds: dict[str, list[Figures]], names: Sequence[str]
) -> dict[str, str]:
    medians = {name: median(rounds[name], figure.key) for name in names}
    cells = {"figure": figure.label, "unit": figure.unit}
    cells |= {name: _show(value) for name, value in medians.items()}
    ratios = [_ratio_to(name, rounds, names, figure) for name in names[1:]] or [None]
    headings = ["ratio", *(f"to {name}" for name in names[2:])]
    cells |= dict(zip(headings, map(_show, ratios), strict=True))
    floors = rounds.get(FLOOR, [])
    cells[FLOOR] = _show(median(floors, figure.key) if floors and figure.key in floors[0] else None)
    own = sorted(figures[figure.key] for figures in rounds[names[0]])
    cells["spread"] = f"{_show(own[0])}–{_show(own[-1])}"
    # Goals are relative to Apache Kafka, so they do not apply to a comparison with a baseline.
    cells["goal"] = "" if BASELINE in names[:2] else _goal(figure, medians[names[0]], ratios[0])
    to_kafka = ratios[0] if list(names[:2]) == list(NAMES.values()) else None
    cells["bound"] = _bound(RATIO_BOUNDS.get((scenario, figure.key)), to_kafka)
    return cells


def rows(
    scenarios: Sequence[ReportedScenario], results: Results, names: Sequence[str]
) -> list[dict[str, str]]:
    """Return one row per measured quantity, as a mapping from column heading to cell text.

    The "ratio" column is the first implementation's result divided by the second implementation's.
    A third implementation gets a separate ratio column. The "floor" column, which shows the results
    of a minimal server, is omitted if no scenario was run against that server.
    """
    found = [
        {"scenario": "" if index else scenario.name}
        | _cells(scenario.name, figure, results[scenario.name], names)
        for scenario in scenarios
        for index, figure in enumerate(scenario.figures)
    ]
    if not any(results[scenario.name].get(FLOOR) for scenario in scenarios):
        for row in found:
            del row[FLOOR]
    if not any(row["bound"] for row in found):
        for row in found:
            del row["bound"]
    return found


def table(scenarios: Sequence[ReportedScenario], results: Results, names: Sequence[str]) -> Table:
    """Return the benchmark results as a table with one row per measured quantity. `scenarios` must
    not be empty.
    """
    return text_table(rows(scenarios, results, names))


def closing_line(rounds: int, path: Path) -> str:
    return f"Each figure is the median of {rounds} round(s). All rounds are saved in {path}"


def missed(scenarios: Sequence[ReportedScenario], results: Results, names: Sequence[str]) -> int:
    return sum("MISSED" in row["goal"] for row in rows(scenarios, results, names))


def why_check_fails(
    scenarios: Sequence[ReportedScenario], results: Results, names: Sequence[str]
) -> str | None:
    """Return why a run does not show that minikafka is within its bounds, or None if it does."""
    checked = [row["bound"] for row in rows(scenarios, results, names) if row.get("bound")]
    if not checked:
        return "No bound was checked: --check needs Apache Kafka and a scenario that has a bound."
    exceeded = sum("EXCEEDED" in cell for cell in checked)
    return f"{exceeded} of {len(checked)} bounds were exceeded." if exceeded else None


def _package(name: str) -> str | None:
    try:
        return version(name)
    except PackageNotFoundError:
        return None


def write_json(
    scenarios: Sequence[ReportedScenario], results: Results, names: Sequence[str], prefix: str = ""
) -> Path:
    """Write the measurements of all benchmark rounds, their medians and a description of the
    machine to a new JSON file, and return its path.
    """
    document = {
        "at": time.strftime("%Y-%m-%dT%H:%M:%S%z"),
        "machine": {"cpu": cpu_model(), "cores": cpu_count(), "system": platform.platform()},
        "versions": {
            "python": sys.version.split()[0],
            "apache kafka": apache.VERSION,
            **{name: _package(name) for name in ("minikafka", "uvloop", "crc32c")},
        },
        "contestants": list(names),
        "scenarios": {
            scenario.name: {
                "what": " ".join((type(scenario).__doc__ or "").split()),
                "figures": {
                    figure.key: {
                        "label": figure.label,
                        "unit": figure.unit,
                        "ratio_at_most": figure.ratio_at_most,
                        "ratio_below": figure.ratio_below,
                        "ratio_at_least": figure.ratio_at_least,
                        "at_most": figure.at_most,
                        "ratio_bound": RATIO_BOUNDS.get((scenario.name, figure.key)),
                        "median": {
                            name: median(results[scenario.name][name], figure.key) for name in names
                        },
                        "ratio_to": {
                            name: _ratio_to(name, results[scenario.name], names, figure)
                            for name in names[1:]
                        },
                    }
                    for figure in scenario.figures
                },
                "rounds": dict(results[scenario.name]),
            }
            for scenario in scenarios
        },
    }
    RESULTS.mkdir(parents=True, exist_ok=True)
    path = RESULTS / f"{prefix}{time.strftime('%Y%m%d-%H%M%S')}.json"
    path.write_text(json.dumps(document, indent=1) + "\n")
    return path

"""The table people read and the JSON programs read: medians of rounds, ratios, kept promises."""

import json
import platform
import statistics
import sys
import time
from collections.abc import Sequence
from importlib.metadata import PackageNotFoundError, version
from os import cpu_count
from pathlib import Path

from harness import apache

from bench.comparison import BASELINE, FLOOR, Results
from bench.scenario import Figure, Reported

NEAR_FLOOR = 1.2


def median(rounds: list[dict[str, float]], key: str) -> float:
    return statistics.median(figures[key] for figures in rounds)


def ratio(rounds: list[dict[str, float]], others: list[dict[str, float]], key: str) -> float | None:
    """The median of the ratios of each round; None if the others have no such figure above 0.

    A machine's speed changes between rounds, so two medians may be of different speeds.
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


def _promise(figure: Figure, own: float, to_other: float | None, to_floor: float | None) -> str:
    """What was promised and whether this run kept it."""
    if figure.at_most is not None:
        return f"≤ {_show(figure.at_most)} {'ok' if own <= figure.at_most else 'MISSED'}"
    if figure.ratio_at_most is not None:
        promise = f"≤ {figure.ratio_at_most} ×"
        is_kept = to_other is not None and to_other <= figure.ratio_at_most
        is_near_floor = to_floor is not None and to_floor <= NEAR_FLOOR
    elif figure.ratio_at_least is not None:
        promise = f"≥ {figure.ratio_at_least} ×"
        is_kept = to_other is not None and to_other >= figure.ratio_at_least
        is_near_floor = to_floor is not None and to_floor >= 1 / NEAR_FLOOR
    else:
        return ""
    if is_kept:
        return f"{promise} ok"
    if is_near_floor:
        return f"{promise} ok: {_show(to_floor)} × floor"
    return f"{promise} {'?' if to_other is None else 'MISSED'}"


def table(scenarios: Sequence[Reported], results: Results, names: Sequence[str]) -> str:
    """One line per figure; the ratio is of the first contestant to the second."""
    rows = [["scenario", "figure", "unit", *names, "ratio", FLOOR, "spread", "promise"]]
    for scenario in scenarios:
        label = scenario.name
        for figure in scenario.figures:
            rounds = [results[scenario.name][name] for name in names]
            values = [median(of, figure.key) for of in rounds]
            to_other = ratio(rounds[0], rounds[1], figure.key) if len(rounds) > 1 else None
            own = sorted(figures[figure.key] for figures in rounds[0])
            spread = f"{_show(own[0])}–{_show(own[-1])}"
            floors = results[scenario.name].get(FLOOR, [])
            floor = median(floors, figure.key) if floors and figure.key in floors[0] else None
            to_floor = ratio(rounds[0], floors, figure.key)
            promise = "" if BASELINE in names else _promise(figure, values[0], to_other, to_floor)
            cells = [_show(value) for value in (*values, to_other, floor)]
            rows.append([label, figure.label, figure.unit, *cells, spread, promise])
            label = ""
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    rows.insert(1, ["-" * width for width in widths])
    return "\n".join(
        "| " + " | ".join(cell.ljust(width) for cell, width in zip(row, widths, strict=True)) + " |"
        for row in rows
    )


def missed(scenarios: Sequence[Reported], results: Results, names: Sequence[str]) -> int:
    return table(scenarios, results, names).count("MISSED")


def _package(name: str) -> str | None:
    try:
        return version(name)
    except PackageNotFoundError:
        return None


def write_json(
    scenarios: Sequence[Reported],
    results: Results,
    names: Sequence[str],
    directory: Path,
    prefix: str = "",
) -> Path:
    """All rounds with their medians, and the machine they were run on."""
    cpu_model = next(
        (
            line.partition(":")[2].strip()
            for line in Path("/proc/cpuinfo").read_text().splitlines()
            if line.startswith("model name")
        ),
        platform.machine(),
    )
    document = {
        "at": time.strftime("%Y-%m-%dT%H:%M:%S%z"),
        "machine": {"cpu": cpu_model, "cores": cpu_count(), "system": platform.platform()},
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
                        "ratio_at_least": figure.ratio_at_least,
                        "at_most": figure.at_most,
                        "median": {
                            name: median(results[scenario.name][name], figure.key) for name in names
                        },
                    }
                    for figure in scenario.figures
                },
                "rounds": dict(results[scenario.name]),
            }
            for scenario in scenarios
        },
    }
    directory.mkdir(parents=True, exist_ok=True)
    path = directory / f"{prefix}{time.strftime('%Y%m%d-%H%M%S')}.json"
    path.write_text(json.dumps(document, indent=1) + "\n")
    return path

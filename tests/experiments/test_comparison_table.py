"""Tests the ratios and goals in the benchmark's table, the order of rounds, and JVM warm-up."""

from types import SimpleNamespace

import pytest

from bench import report
from bench.bounds import RATIO_BOUNDS
from bench.comparison import FLOOR, is_warm, round_order
from bench.contestants import BASELINE
from bench.main_suites import scenarios_of
from bench.scenario import Figure
from minikafka.experiments.report.markdown import table_markdown

SCENARIO = SimpleNamespace(name="load", figures=(Figure("cpu", "CPU", "s", ratio_at_most=0.5),))


@pytest.mark.parametrize(
    ("own", "other", "floor", "ratio", "goal"),
    [
        # The machine slows down during the second round, so a ratio of medians would be wrong.
        ([4, 8, 8], [10, 10, 20], [], "0.4", "ok"),
        ([6, 6, 12], [10, 20, 20], [], "0.6", "MISSED"),
        # A result close to the floor still misses its goal.
        ([11, 22, 22], [20, 40, 40], [10, 20, 20], "0.55", "MISSED"),
        ([1, 1, 1], [0, 0, 0], [], "–", "?"),
    ],
)
def test_ratio_is_the_median_of_per_round_ratios(own, other, floor, ratio, goal):
    columns = {"own": own, "other": other, FLOOR: floor}
    results = {"load": {name: [{"cpu": cpu} for cpu in of] for name, of in columns.items()}}
    lines = table_markdown(report.table([SCENARIO], results, ["own", "other"])).splitlines()
    heading, _, row = ([cell.strip() for cell in line.split("|")] for line in lines)
    shown = dict(zip(heading, row, strict=True))
    assert (shown["ratio"], shown["goal"]) == (ratio, f"≤ 0.5 × {goal}")


def test_the_subject_runs_between_floor_and_reference():
    orders = [round_order(["own", "other"], number) for number in range(2)]
    assert orders == [[FLOOR, "own", "other"], ["other", "own", FLOOR]]


def test_the_subject_runs_between_baseline_and_reference():
    assert round_order(["own", "other", BASELINE], 0) == [FLOOR, BASELINE, "own", "other"]


def test_baseline_gets_a_ratio_column_but_does_not_affect_goals():
    results = {"load": {"own": [{"cpu": 4}], "other": [{"cpu": 10}], BASELINE: [{"cpu": 5}]}}
    (row,) = report.rows([SCENARIO], results, ["own", "other", BASELINE])
    assert (row["ratio"], row["to baseline"], row["goal"]) == ("0.4", "0.8", "≤ 0.5 × ok")
    (row,) = report.rows([SCENARIO], results, ["own", BASELINE])
    assert (row["ratio"], row["goal"]) == ("0.8", "")


def test_equal_results_miss_a_goal_of_below_the_reference():
    scenario = SimpleNamespace(name="load", figures=(Figure("cpu", "CPU", "s", ratio_below=1.0),))
    results = {"load": {"own": [{"cpu": 4}], "other": [{"cpu": 4}]}}
    assert report.missed([scenario], results, ["own", "other"]) == 1


@pytest.mark.parametrize(
    ("shares", "warm"),
    [([0.01], False), ([0.4, 0.01], False), ([0.01, 0.01, 0.2], False), ([0.4, 0.03, 0.01], True)],
)
def test_jvm_is_warm_only_after_two_rounds_with_little_compilation(shares, warm):
    assert is_warm(shares) is warm


def test_bounds_name_real_figures_and_cover_every_load():
    loads = [*scenarios_of("everyday"), *scenarios_of("tls")]
    scenarios = [*loads, *scenarios_of("micro")]
    figures = {(each.name, figure.key) for each in scenarios for figure in each.figures}
    assert {(each.name, each.figures[0].key) for each in loads} <= set(RATIO_BOUNDS) <= figures


@pytest.mark.parametrize(
    ("other", "cpu", "reason"),
    [
        ("Apache Kafka", 7, ""),
        ("Apache Kafka", 9, "1 of 1 bounds were exceeded."),
        (BASELINE, 7, "No bound was checked"),
    ],
)
def test_check_ignores_missed_goals_but_not_exceeded_bounds(monkeypatch, other, cpu, reason):
    monkeypatch.setitem(RATIO_BOUNDS, ("load", "cpu"), 0.8)
    results = {"load": {"minikafka": [{"cpu": cpu}], other: [{"cpu": 10}]}}
    found = report.why_check_fails([SCENARIO], results, ["minikafka", other]) or ""
    assert found.partition(":")[0] == reason

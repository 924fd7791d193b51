"""Tests the ratios and bounds in the benchmark's table, the order of rounds, and JVM warm-up."""

from types import SimpleNamespace

import pytest

from bench import report
from bench.bounds import RATIO_BOUNDS
from bench.comparison import FLOOR, is_warm, round_order
from bench.contestants import BASELINE
from bench.main_suites import scenarios_of
from bench.scenario import Figure

SCENARIO = SimpleNamespace(name="load", figures=(Figure("cpu", "CPU", "s"),))


@pytest.mark.parametrize(
    ("own", "other", "ratio"),
    [
        # The machine slows down during the second round, so a ratio of medians would be wrong.
        ([4, 8, 8], [10, 10, 20], "0.4"),
        ([6, 6, 12], [10, 20, 20], "0.6"),
        ([1, 1, 1], [0, 0, 0], "–"),
    ],
)
def test_ratio_is_the_median_of_per_round_ratios(own, other, ratio):
    columns = {"own": own, "other": other}
    results = {"load": {name: [{"cpu": cpu} for cpu in of] for name, of in columns.items()}}
    (row,) = report.table([SCENARIO], results, ["own", "other"]).rows
    assert row["ratio"] == ratio


def test_table_without_a_reference_has_no_empty_column(monkeypatch):
    monkeypatch.setitem(RATIO_BOUNDS, ("load", "cpu"), 0.8)
    (row,) = report.table([SCENARIO], {"load": {"minikafka": [{"cpu": 4}]}}, ["minikafka"]).rows
    assert list(row) == ["scenario", "figure", "unit", "minikafka", "spread"]


def test_the_subject_runs_between_floor_and_reference():
    orders = [round_order(["own", "other"], number) for number in range(2)]
    assert orders == [[FLOOR, "own", "other"], ["other", "own", FLOOR]]


def test_the_subject_runs_between_baseline_and_reference():
    assert round_order(["own", "other", BASELINE], 0) == [FLOOR, BASELINE, "own", "other"]


def test_baseline_gets_a_ratio_column():
    results = {"load": {"own": [{"cpu": 4}], "other": [{"cpu": 10}], BASELINE: [{"cpu": 5}]}}
    (row,) = report.table([SCENARIO], results, ["own", "other", BASELINE]).rows
    assert (row["ratio"], row["to baseline"]) == ("0.4", "0.8")
    (row,) = report.table([SCENARIO], results, ["own", BASELINE]).rows
    assert row["ratio"] == "0.8"


@pytest.mark.parametrize(
    ("shares", "warm"),
    [([0.01], False), ([0.4, 0.01], False), ([0.01, 0.01, 0.2], False), ([0.4, 0.03, 0.01], True)],
)
def test_jvm_is_warm_only_after_two_rounds_with_little_compilation(shares, warm):
    assert is_warm(shares) is warm


def test_bounds_name_real_figures_and_cover_every_load():
    loads = [
        each for suite in ("everyday", "calm", "variants", "tls") for each in scenarios_of(suite)
    ]
    scenarios = [*loads, *scenarios_of("micro")]
    figures = {(each.name, figure.key) for each in scenarios for figure in each.figures}
    assert {(each.name, each.figures[0].key) for each in loads} <= set(RATIO_BOUNDS) <= figures


@pytest.mark.parametrize(
    ("other", "cpu", "passes", "message"),
    [
        ("Apache Kafka", 7, True, "None of 1 bounds was exceeded."),
        ("Apache Kafka", 9, False, "1 of 1 bounds were exceeded."),
        (BASELINE, 7, False, "1 of 1 bounds were not checked"),
    ],
)
def test_check_fails_for_an_exceeded_or_unchecked_bound(monkeypatch, other, cpu, passes, message):
    monkeypatch.setitem(RATIO_BOUNDS, ("load", "cpu"), 0.8)
    results = {"load": {"minikafka": [{"cpu": cpu}], other: [{"cpu": 10}]}}
    passed, found = report.check([SCENARIO], results, ["minikafka", other])
    assert (passed, found.partition(":")[0]) == (passes, message)


def test_check_passes_for_scenarios_without_bounds():
    passed, message = report.check([SCENARIO], {"load": {"minikafka": [{"cpu": 4}]}}, ["minikafka"])
    assert passed
    assert "no regression bounds" in message

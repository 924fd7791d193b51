"""The benchmark's table keeps a promise only where the rounds bear it out."""

from types import SimpleNamespace

import pytest

from bench import report
from bench.comparison import FLOOR, turns
from bench.scenario import Figure

SCENARIO = SimpleNamespace(name="load", figures=(Figure("cpu", "CPU", "s", ratio_at_most=0.5),))


@pytest.mark.parametrize(
    ("own", "other", "floor", "ratio", "promise"),
    [
        # The machine changes its speed within the second round, which misleads plain medians.
        ([4, 8, 8], [10, 10, 20], [], "0.4", "ok"),
        ([6, 6, 12], [10, 20, 20], [], "0.6", "MISSED"),
        ([11, 22, 22], [20, 40, 40], [10, 10, 20], "0.55", "ok: 1.1 × floor"),
        ([13, 13, 26], [20, 20, 40], [10, 20, 20], "0.65", "MISSED"),
        ([1, 1, 1], [0, 0, 0], [], "–", "?"),
    ],
)
def test_ratios_are_of_each_round(own, other, floor, ratio, promise):
    columns = {"own": own, "other": other, FLOOR: floor}
    results = {"load": {name: [{"cpu": cpu} for cpu in of] for name, of in columns.items()}}
    lines = report.table([SCENARIO], results, ["own", "other"]).splitlines()
    heading, _, row = ([cell.strip() for cell in line.split("|")] for line in lines)
    shown = dict(zip(heading, row, strict=True))
    assert (shown["ratio"], shown["promise"]) == (ratio, f"≤ 0.5 × {promise}")


def test_the_subject_runs_between_floor_and_reference():
    orders = [turns(["own", "other"], number) for number in range(2)]
    assert orders == [[FLOOR, "own", "other"], ["other", "own", FLOOR]]

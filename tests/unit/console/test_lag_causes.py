"""Tests how the console explains a group's lag."""

import pytest

from minikafka.console.views.lag_causes import Trend, lag_causes, trend_of
from minikafka.operations import GroupLag, PartitionProgress
from minikafka_client import GroupDescription, MemberDescription, TopicPartition


def group(*lags: int, owner: str | None = "m", state: str = "Stable") -> GroupLag:
    partitions = [
        PartitionProgress(TopicPartition("t", number), 0, lag, lag, owner)
        for number, lag in enumerate(lags)
    ]
    members = [] if state == "Empty" else [MemberDescription("m", None, "c", "/::1", [])]
    return GroupLag(GroupDescription("g", state, "consumer", "", members), partitions, "consumer")


@pytest.mark.parametrize(
    ("lagging", "trend", "titles"),
    [
        (group(0, 0, state="Empty"), None, []),
        (group(5, 5, state="Empty"), Trend(30, 0, 0), ["no members"]),
        (group(5, 5, owner=None, state="PreparingRebalance"), None, ["rebalancing"]),
        (group(500, 5, owner=None), None, ["unassigned partitions"]),
        (group(500, 5), None, ["mostly one partition"]),
        (group(3, 0), None, []),
        (group(50, 50), Trend(30, 0, 20), ["no progress"]),
        (group(50, 50), Trend(30, 0, 100), []),
        (group(500, 500), Trend(30, 300, 200), ["too slow"]),
        (group(500, 500), Trend(30, 300, -200), ["catching up"]),
        (group(500, 500), Trend(30, 300, 10), ["not catching up"]),
        (group(25, 25), Trend(30, 300, 50), []),
    ],
)
def test_cause_of_lag(lagging, trend, titles):
    assert [each.title for each in lag_causes(lagging, trend)] == titles


@pytest.mark.parametrize("break_off", [None, 900])
def test_trend_starts_again_after_a_gap_or_a_reset(break_off):
    commits = [(0, 0), (10_000, break_off), (20_000, 10), (30_000, 20), (40_000, 50)]
    lags = [(at_ms, at_ms / 1000) for at_ms, _ in commits]
    assert trend_of(commits, lags) == Trend(20, 40, 20)
    assert trend_of(commits[:-1], lags[:-1]) is None

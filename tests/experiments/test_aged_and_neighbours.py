"""Tests the generated logs and the meters of the suite `aged`, and what `neighbours` skips."""

import re
import sys

import pytest
from harness.brokers.broker import Software
from harness.brokers.cluster import RunningCluster

from bench.aged.observer import Observer
from bench.aged.old_logs import OldLogs
from bench.aged.reads import OldAbort
from bench.aged.scenario import AgedScenario
from bench.neighbours.__main__ import main as neighbours


def run(kind, directory):
    cluster = RunningCluster(directory, kind.node_count, dict(kind.settings), Software.MINIKAFKA)
    try:
        cluster.format()
        figures = kind(OldLogs(directory), 50_000).run(cluster)
        return figures, cluster.nodes[0].output_file.read_text()
    finally:
        cluster.kill()


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has other processes' CPU clocks")
@pytest.mark.filterwarnings("ignore:This process .* is multi-threaded:DeprecationWarning")
def test_node_serves_a_generated_log_without_repairing_it(tmp_path):
    figures, output = run(OldAbort, tmp_path)
    assert {each.key for each in OldAbort.figures} <= figures.keys()
    assert (figures["fenced"], figures["blocked_ms"] > 0) == (0, True)
    levels = set(re.findall(r"^\[.*?\] (\w+) ", output, re.MULTILINE))
    assert "INFO" in levels
    assert "ERROR" not in levels, output  # A node logs each repair as an error.


class Killing(AgedScenario):
    node_count = 2

    def observe(self, cluster: RunningCluster, observer: Observer) -> None:
        cluster.create_topic("t", 1, 2)
        with observer.healthy(*cluster.nodes):
            cluster.nodes[1].kill()
            cluster.wait_in_sync("t", count=1)


@pytest.mark.weekly
def test_observer_counts_a_fenced_node(tmp_path):
    figures, _ = run(Killing, tmp_path)
    assert figures["fenced"] == 1


def test_neighbours_names_the_scenarios_that_it_skips(tmp_path, monkeypatch, capsys):
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(SystemExit, match="there is no go on PATH"):
        neighbours([])
    lines = capsys.readouterr().out.splitlines()
    assert [line.split()[1] for line in lines] == ["replay", "import", "flood", "stall"]
    assert ["slow disk needs" in line for line in lines] == [True, True, False, True]

"""Tests which brokers the benchmark compares, on which interpreters they run, and their warm-up."""

import platform
import sys
from contextlib import nullcontext
from pathlib import Path
from types import SimpleNamespace

import pytest
from harness.brokers.broker import PROJECT, Software

from bench import comparison
from bench.__main__ import parser
from bench.cluster.comparison import ClusterComparison
from bench.cluster.scenario import ClusterScenario
from bench.comparison import BrokerComparison
from bench.contestants import BASELINE, Contestant, contestants
from bench.scenario import Scenario

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="the benchmark reads /proc")
THIS_PYTHON = f"{platform.python_implementation()} 3.{sys.version_info.minor}"


def script(path, line):
    path.write_text(f"#!/bin/sh\n{line}\n")
    path.chmod(0o755)
    return path


def test_baseline_replaces_the_default_reference():
    assert list(contestants("minikafka", None, PROJECT)) == ["minikafka", BASELINE]
    three = contestants("minikafka", "minikafka", PROJECT)
    assert list(three) == ["minikafka", "minikafka again", BASELINE]


def test_each_interpreter_gets_a_column_and_keeps_its_virtual_environment():
    options = parser().parse_args([f"--interpreter={sys.executable}"] * 2)
    chosen = contestants(None, "none", None, options.interpreter)
    assert list(chosen) == ["minikafka", THIS_PYTHON, f"{THIS_PYTHON} again"]
    assert chosen[THIS_PYTHON].interpreter == Path(sys.executable)


def test_interpreter_without_the_dependencies_is_refused(tmp_path):
    bare = script(tmp_path / "python", f'exec "{sys.executable}" -S "$@"')
    with pytest.raises(SystemExit, match=r"cannot run the broker \(ModuleNotFoundError"):
        contestants(None, "none", None, [bare])


class IsMarkedBroker(Scenario):
    name, figures, warm_up_rounds = "marked", (), 0

    def run(self, broker):
        return {"marked": b"\0-Xmarked\0" in Path(f"/proc/{broker.pid}/cmdline").read_bytes()}


class IsMarkedCluster(ClusterScenario):
    name, figures, node_count = "marked", (), 1

    def run(self, cluster):
        return IsMarkedBroker().run(cluster.nodes[0])


@pytest.mark.parametrize(
    ("kind", "scenario"), [(BrokerComparison, IsMarkedBroker), (ClusterComparison, IsMarkedCluster)]
)
def test_the_measured_process_is_the_given_interpreter(tmp_path, kind, scenario):
    python = script(tmp_path / "my python", f'exec "{sys.executable}" -Xmarked "$@"')
    compared = kind(contestants(None, "none", None, [python]), 1, tmp_path)
    compared.run([scenario()])
    results = compared.results["marked"]
    assert results == {"minikafka": [{"marked": False}], THIS_PYTHON: [{"marked": True}]}


class Idle(Scenario):
    name, figures, warm_up_rounds, warm_up_at_most_s = "idle", (), 1, 4

    def run(self, broker):
        return {}


class CountingWarmUp(BrokerComparison):
    """A comparison without brokers, in which no warm-up round shows any compilation."""

    warm_up_count = 0

    def _running(self, name, directory, scenarios):
        return nullcontext()

    def _unreported_round(self, scenario, run, brokers):
        self.warm_up_count += 1
        return 0.0


@pytest.mark.parametrize(
    ("contestant", "rounds"),
    [
        (Contestant(), 1),
        (Contestant(Software.APACHE), 2),
        (Contestant(interpreter_has_jit=True), 4 * comparison.FIRST_WARM_UP_FACTOR),
    ],
)
def test_jit_interpreter_warms_up_for_the_whole_limit(tmp_path, monkeypatch, contestant, rounds):
    compared = CountingWarmUp({"broker": contestant}, 1, tmp_path)
    second_per_round = SimpleNamespace(perf_counter=lambda: compared.warm_up_count)
    monkeypatch.setattr(comparison, "time", second_per_round)
    compared.run([Idle()])
    assert compared.warm_up_count == rounds


class Compiling(CountingWarmUp):
    """A comparison without brokers, whose warm-up rounds show the given shares of compilation."""

    def __init__(self, contestant, shares, directory):
        super().__init__({"broker": contestant}, 1, directory)
        self.shares, self.kinds = iter(shares), ""

    def _unreported_round(self, scenario, run, brokers):
        self.warm_up_count += 1
        self.kinds += "F" if run is scenario.run_faster else "o"
        return next(self.shares)


@pytest.mark.parametrize(
    ("contestant", "shares", "kinds"),
    [
        (Contestant(), [0], "o"),
        # The ordinary rounds must show by themselves that the JVM is warm.
        (Contestant(Software.APACHE), [0.5, 0.04, 0.03, 0.02, 0.2, 0.01, 0.01], "FFFoooo"),
        (Contestant(Software.APACHE), [0.5] * 12, "FFFFFFFFFFoo"),
    ],
)
def test_jvm_gets_faster_rounds_and_then_ordinary_ones(
    tmp_path, monkeypatch, contestant, shares, kinds
):
    compared = Compiling(contestant, shares, tmp_path)
    second_per_round = SimpleNamespace(perf_counter=lambda: compared.warm_up_count)
    monkeypatch.setattr(comparison, "time", second_per_round)
    scenario = Idle()
    scenario.run_faster = lambda broker: {}
    compared.run([scenario])
    assert compared.kinds == kinds
